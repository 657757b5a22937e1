"""The local AWS: MiniStack with a simulated Auto Scaling, and with what else the stack needs.

Runs in MiniStack's own environment, as ``python -m local_aws`` from the folder ``lab``: there
the project's other packages cannot be imported, so nothing of them masks what the Lambda bundle lacks.
"""
