"""What an instance's state says about etcd on it: whether it can run a member, and whether it may hold data."""

from .model import Ec2State, Instance, Lifecycle

_CAN_HAVE_DATA = frozenset(
    {
        Lifecycle.IN_SERVICE,
        Lifecycle.ENTERING_STANDBY,
        Lifecycle.STANDBY,
        Lifecycle.DETACHING,
        Lifecycle.TERMINATING_RETAINED,
        Lifecycle.UNKNOWN,
    }
)


def can_host(instance: Instance) -> bool:
    """Whether the instance can run a member: it has an address and has not stopped."""
    return instance.private_ip is not None and instance.ec2_state in {Ec2State.PENDING, Ec2State.RUNNING}


def can_have_data(instance: Instance) -> bool:
    """Whether the instance may have run a member, and is not about to terminate."""
    # The group can list a terminated instance until its replacement is in service.
    if instance.ec2_state is Ec2State.TERMINATED:
        return False
    # An instance whose member was not removed in time is "retained". The group can list such an instance for much
    # longer, even after EC2 has forgotten it.
    if instance.lifecycle is Lifecycle.TERMINATING_RETAINED and instance.ec2_state.is_terminated:
        return False
    return instance.lifecycle in _CAN_HAVE_DATA
