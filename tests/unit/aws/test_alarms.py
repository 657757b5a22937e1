"""Which of the account's alarms the status reports."""

from etcd_aws_cluster.aws.alarms import firing_alarms
from tests.support.aws_stubs import SESSION, scripted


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
