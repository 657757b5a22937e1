"""The entry point of the controller, the Lambda function that keeps etcd's members in step with the instances.

The Auto Scaling group's lifecycle hooks hold each instance that launches or terminates. Their events, and a schedule,
start the controller's loop in ``controller/reconcile.py``, which adds or removes the member and completes the hook.

Installed ``etcd-aws`` commands find the function by the name of this handler.
"""

from .controller.function import handle

__all__ = ["handle"]
