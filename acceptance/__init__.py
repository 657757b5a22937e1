"""Tests the product in a real AWS account. It uses only AWS, cdk and etcd-aws, and imports nothing from the lab.

``__main__`` runs the steps in ``steps``. With ``--first``, it runs ``boot_probe``, ``account_probes`` and
``destructive_probes`` instead.
"""
