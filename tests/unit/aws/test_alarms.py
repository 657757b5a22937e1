"""The AWS calls that only the status function makes."""

from __future__ import annotations

from datetime import UTC, datetime

from etcd_aws_cluster.aws.alarms import firing_alarms
from etcd_aws_cluster.aws.autoscaling import AutoScalingInstanceGroup
from tests.support.aws_stubs import SESSION, asg, asg_instance, scripted


def test_firing_alarms_are_filtered_by_cluster_and_have_their_runbook_names() -> None:
    client = SESSION.client("cloudwatch")
    names = {
        "shop-OrdersMonitoringQuorumLostAAAA1111-1SGE1H8DJR0AF": "orders",
        "shop-OrdersMonitoringCaExpiring0F0F0F0F-1SGE1H8DJR0AF": "orders",
        "shop-MonitoringStoreMonitoringSlowDisk0A0A0A0A-1SGE1H8DJR0AF": "orders",
        "shop-CartMonitoringNoLeaderBBBB2222-1SGE1H8DJR0AF": "cart",
        "shop-Latency": "",
    }
    alarms = [
        {"AlarmName": name, "AlarmDescription": f"Words (etcd cluster {cluster})."} for name, cluster in names.items()
    ]
    with scripted(client) as stub:
        wanted = {"AlarmNamePrefix": "shop-", "StateValue": "ALARM"}
        stub.add_response("describe_alarms", {"MetricAlarms": alarms}, wanted)
        assert firing_alarms(client, "shop", "orders") == ["QuorumLost", "CaExpiring", "SlowDisk"]


def test_suspended_processes_protection_refreshes_and_launch_errors_are_read() -> None:
    client = SESSION.client("autoscaling")
    group = AutoScalingInstanceGroup(autoscaling=client, ec2=SESSION.client("ec2"), name="etcd", hook_names={})
    began = datetime(2026, 12, 17, 3, tzinfo=UTC)
    refreshes = [
        {"Status": "InProgress", "StartTime": began, "PercentageComplete": 33, "StatusReason": "Waiting."},
        {"Status": "Successful", "StartTime": began},
    ]
    described = asg(
        asg_instance("i-1") | {"ProtectedFromScaleIn": True},
        asg_instance("i-2"),
        SuspendedProcesses=[{"ProcessName": "Launch", "SuspensionReason": "User suspended"}],
    )
    activities = [
        {
            "ActivityId": str(number),
            "AutoScalingGroupName": "etcd",
            "Cause": "At 2026-12-17T03:00:00Z an instance was started.",
            "StartTime": began,
            "Description": description,
            "StatusCode": code,
            "StatusMessage": message,
        }
        for number, (description, code, message) in enumerate(
            [
                ("Terminating EC2 instance: i-0", "Successful", "Done."),
                ("Launching a new EC2 instance", "Failed", "No capacity."),
                ("Launching a new EC2 instance: i-1", "Successful", "Done."),
            ]
        )
    ]
    with scripted(client) as stub:
        stub.add_response("describe_auto_scaling_groups", described)
        stub.add_response("describe_instance_refreshes", {"InstanceRefreshes": refreshes})
        stub.add_response("describe_scaling_activities", {"Activities": activities})
        stub.add_response("describe_auto_scaling_groups", asg(Status="Delete in progress"))
        stub.add_response("describe_instance_refreshes", {"InstanceRefreshes": refreshes[1:]})
        stub.add_response("describe_scaling_activities", {"Activities": activities[2:]})
        assert group.interventions() == {
            "suspended": ["Launch"],
            "protected": ["i-1"],
            "is_deleting": False,
            "launch_error": "No capacity.",
            "launch_failed_at": "2026-12-17T03:00:00+00:00",
            "refresh": {
                "status": "InProgress",
                "percent": 33,
                "since": "2026-12-17T03:00:00+00:00",
                "reason": "Waiting.",
            },
        }
        nothing: dict[str, object] = {"suspended": [], "protected": [], "launch_error": "", "refresh": None}
        assert group.interventions() == nothing | {"is_deleting": True}
