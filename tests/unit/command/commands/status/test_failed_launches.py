"""The status's advice while AWS cannot launch instances."""

from tests.support.statuses import GROUP, printed, status
from tests.world import formed

NO_CAPACITY = GROUP | {"launch_error": "No capacity."}
REFRESH = {"status": "InProgress", "percent": 0, "since": None, "reason": ""}


def test_a_refresh_that_waits_for_capacity_is_cancelled_before_the_next_deployment(capsys):
    output = printed(capsys, status(formed()) | {"group": NO_CAPACITY | {"refresh": REFRESH}})

    assert "Before you deploy, cancel the instance refresh" in output
    assert "aws autoscaling cancel-instance-refresh --auto-scaling-group-name etcd" in output


def test_only_a_cluster_with_a_maintenance_window_has_to_pin_another_image(capsys):
    window = {"next_at": "2023-11-19T03:00:00+00:00", "last_at": "2023-11-12T03:00:00+00:00"}
    window |= {"result": "unchanged", "reason": ""}
    failing = status(formed()) | {"group": GROUP | {"launch_error": "The image does not exist."}}

    assert "#pin-the-image" not in printed(capsys, failing)
    assert "#pin-the-image" in printed(capsys, failing | {"maintenance_window": window})
