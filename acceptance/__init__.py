"""Tests the product in a real AWS account. It uses only AWS, cdk and etcd-aws, and imports nothing from the lab.

``__main__`` runs the steps in ``steps``. With ``--first``, it runs ``boot_probe`` and ``account_probes`` instead.
"""
