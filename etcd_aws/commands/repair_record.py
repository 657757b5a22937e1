"""Writes the controller's record again after it was deleted or damaged."""

from __future__ import annotations

from argparse import Namespace

from boto3.session import Session

from etcd_aws_cluster.api.parameters import Parameter, overwrite

from ..client.group import describe_group
from ..client.repair import RepairClient
from ..client.retries import retry_until_confirmed
from ..console import say
from ..errors import CommandError
from ..subcommand import CLUSTER, YES, command


@command(
    "repair-record",
    "write the controller's record again after it was deleted or damaged",
    CLUSTER,
    YES,
    aliases=["mend-record"],
)
def repair_record_command(session: Session, options: Namespace) -> None:
    repair_record(RepairClient(session, options.cluster, ask=not options.yes, clock=options.clock))


def repair_record(repair: RepairClient) -> None:
    """Find the newest valid version of the record, show it, and make it the current version.

    Raises:
        CommandError: There is no valid version, it describes another cluster, or the operator did not agree.
    """
    # In the report, "wrong" is the stored record's problem, and "record" is the text to write in its place.
    report = repair.steps.record()
    if not report["wrong"]:
        say(f"The record of {repair.cluster} is valid. Nothing was changed.")
        return

    say(f"The record cannot be used: {report['wrong']}")
    if not report["record"]:
        raise CommandError(
            "the record's history has no valid version that describes a formed cluster.\nIf etcd is running, "
            f"delete the parameter {Parameter.RECORD.of(repair.cluster)}, and the controller will find the "
            "cluster automatically"
        )

    group = describe_group(repair.session.client("autoscaling"), repair.cluster)
    lifecycle_states = {instance["InstanceId"]: instance["LifecycleState"] for instance in group["Instances"]}
    say("The newest valid version of the record has these members:")
    for instance_id in report["instances"]:
        state = lifecycle_states.get(instance_id or "", "not in the group")
        say(f"- {instance_id or 'an unknown instance'}: {state}")

    recorded_instances = set(report["instances"])
    if unrecorded_instances := sorted(lifecycle_states.keys() - recorded_instances):
        say(f"The controller will discover the group's other instances: {', '.join(unrecorded_instances)}")

    # An old version is usable even if all its members were replaced since, if it is from this group and the group
    # still has instances.
    has_instances = bool(lifecycle_states)
    is_same_running_group = has_instances and report["group"] == group["AutoScalingGroupARN"]
    shares_an_instance = bool(lifecycle_states.keys() & recorded_instances)
    if not is_same_running_group and not shares_an_instance:
        raise CommandError("nothing was changed, because none of the record's members is in the group")

    say(
        "That version will become the current record. No member will change, and the controller will bring the record "
        "up to date within a minute."
    )
    repair.consent.agree()
    _write(repair, report["record"])
    say("The record is written.")


def _write(repair: RepairClient, record: str) -> None:
    """Write the record, unless the stored record has changed since the operator was asked."""
    ssm = repair.session.client("ssm")
    may_be_written = False

    def check_and_write() -> None:
        nonlocal may_be_written
        report = repair.steps.record()
        if may_be_written and not report["wrong"]:
            return  # only the response was lost, and the controller may have updated the record since
        if report["record"] != record:
            raise CommandError("nothing was changed, because the record has changed meanwhile. Run this again")
        may_be_written = True
        overwrite(ssm, Parameter.RECORD.of(repair.cluster), record)

    retry_until_confirmed(check_and_write, repair.clock, repair.cluster)
