"""AWS's documented bad habits: it is late, slow, and sometimes fails. Each module names its sources.

Unlike the faults in ``faults.py``, which a test aims at one action, habits strike any call, as a seed decides.
"""
