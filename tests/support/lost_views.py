"""Views of a cluster whose instances are gone."""

from dataclasses import replace

from etcd_aws_cluster.core.observation.view import View
from tests.builders import SAVING, a_member, a_record, a_view, an_instance, iid, saving

THREE = (a_member(1), a_member(2), a_member(3))


def lost(*noted: int, ec2: str = "absent", recovered_at: int = 0) -> View:
    """Return the view of a cluster without instances.

    Args:
        noted: The instances whose termination the record notes.
        ec2: The state in which EC2 reports the instances now.
        recovered_at: When the cluster was last recovered automatically.
    """
    record = replace(a_record(THREE), terminated_since={iid(n): SAVING for n in noted}, recovered_at=recovered_at)
    view = a_view([], silent=[1, 2, 3], record=record, elsewhere=dict.fromkeys((1, 2, 3), ec2))
    return saving(view)


LOST_BESIDE_ANOTHER = replace(lost(1, 2, 3), group=a_view([an_instance(4)]).group)
"""The group has an instance in service that the record does not name."""
