"""The cluster's Lambda functions, of which the command and the stack import ``api``, ``core`` and ``snapshot``."""
