"""Decides what to launch and terminate: desired capacity, unhealthy ones, the warm pool, an instance refresh."""

import math
from typing import TYPE_CHECKING, Final

from .model import RESTING_IN_POOL, UNDER_WAY, Group, Instance, Refresh, State
from .ports import ApiError, TerminatedAtLaunchError

if TYPE_CHECKING:
    from collections.abc import Callable

    from .lifecycle import Lifecycle
    from .ports import Fleet, Pace, Subnet

_PERCENT: Final = 100
_STUCK_S: Final = 3600
"""AWS retries for an hour: https://docs.aws.amazon.com/autoscaling/ec2/userguide/instance-refresh-overview.html ."""


class Capacity:
    """Brings groups to their desired capacity.

    Args:
        fleet: EC2.
        lifecycle: launches and terminates.
        pace: how long a group's zones may be uneven, and a refresh takes to be cancelled.
    """

    def __init__(self, *, fleet: Fleet, lifecycle: Lifecycle, pace: Pace) -> None:
        self._fleet = fleet
        self._lifecycle = lifecycle
        self._pace = pace

    def balance(self, group: Group, now: float) -> None:
        """Replace, launch and terminate what is due now.

        While Launch is suspended, unhealthy instances are still terminated, but a refresh and rebalancing wait:
        https://docs.aws.amazon.com/autoscaling/ec2/userguide/understand-how-suspending-processes-affects-other-processes.html
        """
        if group.deleting:
            return
        if "ReplaceUnhealthy" not in group.suspended:
            self._replace_unhealthy(group, now)
        if group.refresh:
            self._refresh(group, group.refresh, now)
        if group.may_launch:
            self._rebalance(group, now)
        target = group.desired + surge(group) + group.is_rebalancing
        counted = [i for i in group.counted if i.health == "Healthy" or not group.replaces_before_terminating]
        for _ in range(target - len(counted)):
            if not self._add(group, now):
                break
        for _ in range(len(counted) - target):
            leaving = victim(group, [i for i in group.counted if not i.protected])
            if leaving is None:
                break
            self._lifecycle.terminate(group, leaving, now, "shrinking the capacity to the desired capacity")
        self._size_warm_pool(group, now)

    def _rebalance(self, group: Group, now: float) -> None:
        """Move an instance from the fullest to the emptiest zone: its replacement is launched first.

        https://docs.aws.amazon.com/autoscaling/ec2/userguide/auto-scaling-benefits.html
        """
        in_zones = [sum(i.zone == zone for i in group.counted) for zone in group.zones]
        is_steady = group.refresh is None and len(group.serving) == len(group.counted) == group.desired
        if group.is_rebalancing:
            group.is_rebalancing = group.refresh is None and len(group.serving) <= group.desired
        elif not is_steady or not in_zones or max(in_zones) - min(in_zones) <= 1:
            group.unbalanced_since = None
        else:
            group.unbalanced_since = now if group.unbalanced_since is None else group.unbalanced_since
            group.is_rebalancing = now - group.unbalanced_since >= self._pace.rebalance_s

    def _replace_unhealthy(self, group: Group, now: float) -> None:
        """Unhealthy instances go at once, or, if the maintenance policy says so, when a replacement serves."""
        for instance in [i for i in group.instances if i.state is State.IN_SERVICE and i.health != "Healthy"]:
            if group.replaces_before_terminating and len(group.serving) < group.desired:
                continue
            self._lifecycle.terminate(
                group, instance, now, "an instance was taken out of service in response to a health check"
            )

    def _add(self, group: Group, now: float) -> bool:
        if not group.may_launch:
            return False
        cause = "increasing the capacity to the desired capacity"
        resting = [i for i in group.warm if i.state in RESTING_IN_POOL]
        if resting:
            zones = [i.zone for i in group.counted]
            self._lifecycle.wake(group, min(resting, key=lambda i: (zones.count(i.zone), i.launched_at)), now, cause)
            return True
        return self._launch(group, now, group.counted, cause, pool=False)

    def _launch(self, group: Group, now: float, beside: list[Instance], cause: str, *, pool: bool) -> bool:
        """Launch into the emptiest subnet in which EC2 accepts the launch."""
        subnets = list(self._fleet.subnets(group.subnets))
        while subnets:
            subnet = emptiest(subnets, beside)
            try:
                template = self._fleet.template(launch_template(group))
                self._lifecycle.launch(group, subnet, template, now, cause=cause, pool=pool)
            except TerminatedAtLaunchError as error:
                group.launches.cancel(str(error), now)
            except ApiError as error:
                group.launches.fail(error.message, now)
            else:
                return True
            subnets.remove(subnet)
        return False

    def _size_warm_pool(self, group: Group, now: float) -> None:
        pool = group.warm_pool
        if pool is None:
            return
        prepared = group.max_size if pool.max_prepared is None else pool.max_prepared
        size = 0 if pool.deleting else max(pool.min_size, prepared - group.desired, 0)
        for _ in range(size - len(group.warm)):
            if not group.may_launch or not self._launch(group, now, group.warm, "filling the warm pool", pool=True):
                break
        for instance in group.warm[size:]:
            self._lifecycle.terminate(group, instance, now, "shrinking the warm pool")
        if pool.deleting and not any(i.state.in_warm_pool for i in group.instances):
            group.warm_pool = None

    def _refresh(self, group: Group, refresh: Refresh, now: float) -> None:
        """Replace old instances, as many at a time as the percentages allow (a rolling update)."""
        if refresh.status == "Pending":
            refresh.status = "InProgress"
            return
        here = {i.instance_id: i for i in group.instances if i.counts}
        refresh.old &= set(here)
        if refresh.status == "Cancelling":
            is_under_way = any(i.state.waiting or i.state in UNDER_WAY for i in group.instances)
            if not is_under_way or now - refresh.moved_at >= self._pace.cancel_s:
                _end(refresh, "Cancelled", now)
            return
        wait_s = self._pace.health_data_s + refresh.warmup_s
        warm = [i for i in group.serving if i.in_service_since is not None and now - i.in_service_since >= wait_s]
        new_and_ready = [i for i in warm if i.instance_id not in refresh.old]
        if not refresh.old and len(new_and_ready) >= group.desired:
            _finish(group, refresh, now)
            return
        if now - refresh.moved_at >= _STUCK_S:
            refresh.reason = "Instances that were launched do not go into service."
            _end(refresh, "Failed", now)
            return
        if not group.may_launch:
            return
        ready = [i for i in group.serving if i.instance_id in refresh.old or i in new_and_ready]
        floor = group.desired if refresh.launches_first else group.desired - batch(group, refresh)
        replaceable = [
            here[i]
            for i in refresh.old
            if here[i].state is State.IN_SERVICE and (refresh.replaces_protected or not here[i].protected)
        ]
        for _ in range(min(len(ready) - floor, len(replaceable))):
            leaving = victim(group, replaceable)
            if leaving is None:
                break
            replaceable.remove(leaving)
            refresh.old.discard(leaving.instance_id)
            refresh.moved_at = now
            if refresh.strategy == "ReplaceRootVolume":
                self._lifecycle.replace_root_volume(group, leaving, now)
            else:
                self._lifecycle.terminate(group, leaving, now, "instance refresh: the instance is replaced")


def launch_template(group: Group) -> dict[str, str]:
    """The launch template to use now: of the running refresh, if it brings one, else of the group."""
    wanted = (group.refresh.desired_configuration if group.refresh else {}).get("LaunchTemplate")
    return dict(wanted) if wanted else group.launch_template


def emptiest(subnets: list[Subnet], beside: list[Instance]) -> Subnet:
    """The subnet in the zone, and then the subnet, that has the fewest of the instances."""
    zones = [i.zone for i in beside]
    used = [i.subnet_id for i in beside]
    return min(subnets, key=lambda s: (zones.count(s.zone), used.count(s.subnet_id)))


def victim(group: Group, candidates: list[Instance]) -> Instance | None:
    """Choose an instance to terminate: in the fullest zone, and there by the termination policies."""
    if not candidates:
        return None
    zones = [i.zone for i in group.counted]
    most = max(zones.count(i.zone) for i in candidates)
    current = group.launch_template

    def template_age(instance: Instance) -> tuple[bool, int]:
        template = instance.launch_template
        same = template.get("LaunchTemplateId") == current.get("LaunchTemplateId")
        return same, int(template.get("Version") or 0) if same else 0

    ranks: dict[str, Callable[[Instance], tuple[float, ...]]] = {
        "Default": lambda i: (*template_age(i), i.launched_at),
        "OldestLaunchTemplate": template_age,
        "OldestInstance": lambda i: (i.launched_at,),
        "NewestInstance": lambda i: (-i.launched_at,),
    }
    policies = [*group.settings.get("TerminationPolicies", ()), "Default"]
    in_zone = (i for i in candidates if zones.count(i.zone) == most)
    return min(in_zone, key=lambda i: [ranks[policy](i) for policy in policies])


def batch(group: Group, refresh: Refresh) -> int:
    """How many instances the refresh replaces at a time: at least one, whatever the percentages say."""
    if refresh.launches_first:
        return max(1, math.floor(group.desired * refresh.max_healthy_percent / _PERCENT) - group.desired)
    return max(1, group.desired - math.ceil(group.desired * refresh.min_healthy_percent / _PERCENT))


def surge(group: Group) -> int:
    """How many instances more than desired an instance refresh wants at the moment."""
    refresh = group.refresh
    if refresh is None or refresh.status == "Pending" or not refresh.launches_first:
        return 0
    if refresh.status == "Cancelling":  # launches that have begun can finish
        return max(0, len(group.counted) - group.desired)
    return min(batch(group, refresh), len(refresh.old))


def _end(refresh: Refresh, status: str, now: float) -> None:
    refresh.status, refresh.ended_at = status, now


def _finish(group: Group, refresh: Refresh, now: float) -> None:
    _end(refresh, "Successful", now)
    wanted = refresh.desired_configuration.get("LaunchTemplate")
    if wanted:
        group.launch_template = dict(wanted)
