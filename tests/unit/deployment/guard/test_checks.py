"""When a deployment is refused, with the shipped adapter and the lab's model of Auto Scaling."""

import time
from dataclasses import asdict, dataclass, field, replace
from typing import NoReturn

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import MemberStatus, Result, Transition
from etcd_aws_cluster.deployment.guard.checks import problems, refuse_taken_name
from etcd_aws_cluster.deployment.guard.facts import check_member
from etcd_aws_cluster.deployment.guard.properties import Deployment
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_group import FakeGroup
from tests.fakes.fake_store import FakeStore
from tests.support.guarded_settings import PLAIN, SECURE, member_running
from tests.world import formed

OLD = Deployment(size=3, launch_template="lt-1:1", settings=PLAIN)
NEW = replace(OLD, launch_template="lt-1:2")


@dataclass
class GuardedGroup:
    """Three members in service, of what was deployed last."""

    group: FakeGroup = field(default_factory=lambda: FakeGroup(FakeClock(), desired=3))
    store: FakeStore = field(default_factory=FakeStore)
    member_status: MemberStatus = field(default_factory=lambda: member_running("3.5.30"))
    silent: set[str] = field(default_factory=set)
    signer_error: str = ""

    def __post_init__(self) -> None:
        self.settle()

    def settle(self) -> None:
        """Let launches go on until all are in service."""
        self.group.advance()
        for each in self.group.held(Transition.LAUNCHING):
            self.group.complete(each, Transition.LAUNCHING, Result.CONTINUE)
        self.group.advance()

    def delete(self) -> None:
        """Delete the group as CloudFormation does, by way of no instances."""
        self.group.desired = 0
        self.group.advance()
        for each in self.group.held(Transition.TERMINATING):
            self.group.complete(each, Transition.TERMINATING, Result.CONTINUE)
        self.group.advance()
        self.group.api.delete_auto_scaling_group(AutoScalingGroupName=self.group.name)

    def ask(self, endpoint: str) -> MemberStatus:
        if endpoint in self.silent or (self.signer_error and endpoint.startswith("https:")):
            raise EtcdError("connection refused")
        return self.member_status

    def refuses(self, asked: Deployment, deployed: Deployment = OLD) -> str:
        return next(
            problems(asked, deployed, self.group, self.store, self.ask, signer_error=lambda: self.signer_error), ""
        )


@pytest.fixture
def cluster() -> GuardedGroup:
    return GuardedGroup()


def test_a_healthy_cluster_takes_a_new_launch_template_and_another_size(cluster: GuardedGroup) -> None:
    assert cluster.refuses(replace(NEW, size=5)) == ""


def test_a_size_that_was_set_by_hand_has_to_be_deployed_first(cluster: GuardedGroup) -> None:
    cluster.group.desired = 5
    cluster.settle()
    refusal = cluster.refuses(replace(NEW, size=5))
    assert "The group has 5 instances, but the template has 3" in refusal
    assert "set etcd:size=5" in refusal
    resized = replace(OLD, size=5)
    assert cluster.refuses(resized) == ""
    assert cluster.refuses(replace(NEW, size=5), resized) == ""


def test_a_deployment_during_a_pause_is_refused(cluster: GuardedGroup) -> None:
    cluster.store.parameters.now = time.time()
    cluster.store.parameters["pause"] = '{"until": "2999-01-01T00:00:00+00:00", "reason": "disk test"}'
    assert "end the pause with `etcd-aws resume etcd`" in cluster.refuses(NEW)
    assert cluster.refuses(OLD, NEW) == "", "a rollback"


def test_while_the_signer_is_broken_only_a_release_with_the_same_settings_is_accepted(cluster: GuardedGroup) -> None:
    cluster.signer_error = "etcd-signer-etcd failed: Unable to import module"
    old, new = (replace(each, settings=SECURE) for each in (OLD, NEW))
    release = replace(new, code="another.zip")
    assert cluster.refuses(release, old) == ""
    for asked in (new, replace(release, size=5), replace(release, settings=replace(SECURE, etcd_version="3.6.17"))):
        assert f"issues no certificate: {cluster.signer_error}. Fix that first" in cluster.refuses(asked, old)
    cluster.group.api.start_instance_refresh(AutoScalingGroupName="etcd", Preferences={})
    assert "instance refresh is in progress" in cluster.refuses(release, old)


def test_the_first_step_to_https_needs_no_signer(cluster: GuardedGroup) -> None:
    cluster.signer_error = "there is no such function"
    assert cluster.refuses(replace(NEW, settings=replace(PLAIN, tls_transition="true"))) == ""


def test_a_release_that_changes_only_the_functions_is_accepted_whatever_the_members_run(cluster: GuardedGroup) -> None:
    deployed = replace(OLD, launch_template="lt-2:1")
    assert cluster.refuses(replace(deployed, code="another.zip"), deployed) == ""


def test_a_second_instance_refresh_is_refused(cluster: GuardedGroup) -> None:
    cluster.group.api.start_instance_refresh(AutoScalingGroupName="etcd", Preferences={})
    assert "instance refresh is in progress" in cluster.refuses(NEW)


def test_an_instance_with_an_outdated_launch_template_has_to_be_replaced_first(cluster: GuardedGroup) -> None:
    on_standby = cluster.group.in_service()[0]
    cluster.group.api.enter_standby(
        AutoScalingGroupName="etcd", InstanceIds=[on_standby], ShouldDecrementDesiredCapacity=False
    )
    cluster.settle()
    assert on_standby in cluster.refuses(replace(OLD, launch_template="lt-3:1"), replace(OLD, launch_template="lt-2:1"))


def test_an_unresponsive_member_is_named(cluster: GuardedGroup) -> None:
    silent = cluster.group.in_service()[1]
    cluster.silent = {f"http://{cluster.group.instances[silent].private_ip}:2379"}
    assert f"The member on {silent} does not respond: connection refused" in cluster.refuses(NEW)


def test_each_refusal_after_maintenance_on_standby_names_the_next_command(cluster: GuardedGroup) -> None:
    one = cluster.group.in_service()[0]
    cluster.group.enter_standby(one, is_replaced=True)
    cluster.settle()
    assert cluster.refuses(NEW) == ""
    cluster.silent = {f"http://{cluster.group.instances[one].private_ip}:2379"}
    assert f"exit-standby --auto-scaling-group-name etcd --instance-ids {one}`" in cluster.refuses(NEW)
    cluster.silent = set()
    cluster.group.exit_standby(one)
    cluster.settle()
    refusal = cluster.refuses(NEW)
    assert "set-desired-capacity --auto-scaling-group-name etcd --desired-capacity 3`" in refusal
    assert "etcd:size=4" not in refusal, "the settings would refuse it"
    cluster.group.desired = 3
    cluster.group.advance()
    assert cluster.refuses(NEW) == ""


def test_new_members_are_refused_while_the_data_of_the_members_differ() -> None:
    world = formed()
    world.find_damage()

    def ask(endpoint: str) -> MemberStatus:
        check_member(world.etcd, endpoint, world.clock)
        return member_running("3.5.30")

    assert "alarm CORRUPT" in next(problems(NEW, OLD, world.group, world.store, ask))
    assert not list(problems(OLD, NEW, world.group, world.store, ask)), "a rollback passes"


def test_all_members_are_queried_while_a_zone_is_disrupted() -> None:
    world, asked = formed(), []

    def ask(endpoint: str) -> MemberStatus:
        asked.append(endpoint)
        return member_running("3.5.30")

    world.group.instances.disrupted = {"us-east-1b"}
    assert list(problems(NEW, OLD, world.group, world.store, ask)) == []
    assert sorted(asked) == [f"http://10.0.0.{n}:2379" for n in (4, 5, 6)]


def test_settings_are_checked_first_then_health_then_versions(cluster: GuardedGroup) -> None:
    assert "etcd:tls_transition=true first" in cluster.refuses(replace(NEW, settings=SECURE))
    skips = replace(NEW, settings=replace(PLAIN, etcd_version="3.7.0"))
    assert "one minor version at a time" in cluster.refuses(skips)


def test_restoring_lost_clusters_requires_volumes_that_are_deleted_on_termination(cluster: GuardedGroup) -> None:
    keeps = replace(OLD, settings=replace(PLAIN, data_volume_on_termination="keep"))
    restores = replace(NEW, settings=replace(PLAIN, restore_lost_cluster="true"))
    assert "data_volume_on_termination=delete first" in cluster.refuses(restores, keeps)
    assert not cluster.refuses(NEW, keeps)
    assert not cluster.refuses(restores)


def test_a_rollback_is_always_allowed(cluster: GuardedGroup) -> None:
    cluster.group.desired = 5
    cluster.group.api.start_instance_refresh(AutoScalingGroupName="etcd", Preferences={})
    cluster.silent = {f"http://{each.private_ip}:2379" for each in cluster.group.instances.values()}
    assert cluster.refuses(OLD, replace(NEW, size=7, settings=SECURE)) == ""


@pytest.mark.parametrize("version", [1, 2, 3])
def test_a_rollback_is_allowed_whatever_version_aws_gives_a_template_that_was_changed_in_place(
    cluster: GuardedGroup, version: int
) -> None:
    cluster.silent = {f"http://{each.private_ip}:2379" for each in cluster.group.instances.values()}
    assert cluster.refuses(replace(OLD, launch_template=f"lt-1:{version}"), NEW) == ""


def test_a_release_may_have_different_settings_than_the_previous_one() -> None:
    new = {"Size": "3", "LaunchTemplate": "lt-1:2", "Settings": asdict(SECURE) | {"of a later release": "x"}}
    old = {**new, "Settings": {name: value for name, value in asdict(PLAIN).items() if name != "pki"}}
    assert Deployment.from_properties(new, old).settings == SECURE
    assert Deployment.from_properties(old, new).settings == replace(PLAIN, pki=SECURE.pki)


def test_any_deployment_is_allowed_without_instances_in_service() -> None:
    group = FakeGroup(FakeClock(), desired=3)
    assert list(problems(NEW, OLD, group, FakeStore(), lambda _: member_running("3.5.30"))) == []


def test_ports_cannot_change_while_all_members_wait_to_terminate() -> None:
    world, moved = formed(), replace(NEW, settings=replace(PLAIN, etcd_client_port="4001"))

    def refusal(asked: Deployment, deployed: Deployment) -> str:
        return next(problems(asked, deployed, world.group, world.store, lambda _: member_running("3.5.30")), "")

    world.group.desired = 0
    world.group.advance()
    assert len(world.group.held(Transition.TERMINATING)) == 3
    assert "etcd:etcd_client_port cannot change from 2379" in refusal(moved, OLD)
    assert "etcd:tls_transition=true first" in refusal(replace(NEW, settings=SECURE), OLD)
    assert refusal(OLD, moved) == "", "a rollback"
    assert refusal(NEW, OLD) == "", "another change may be the remedy"
    world.live(minutes=2)
    assert refusal(moved, OLD) == "", "the members are gone"


def with_etcd(version: str) -> Deployment:
    return replace(OLD, launch_template=f"lt-{version}:1", settings=replace(PLAIN, etcd_version=version))


@pytest.mark.parametrize("is_lost", [False, True])
def test_an_older_etcd_is_refused_while_only_a_snapshot_has_the_data(is_lost: bool) -> None:  # noqa: FBT001 - a case
    world = formed(version="3.7.3")
    world.write()

    def refusal(asked: str, deployed: str = "3.7.3") -> str:
        deployments = replace(with_etcd(asked), launch_template="lt-newest:1"), with_etcd(deployed)
        return next(problems(*deployments, world.group, world.store, lambda _: member_running("3.7.3")), "")

    if is_lost:
        for host in world.group.in_service():
            world.group.lose(host)
    else:
        world.group.desired = 0
    world.live(minutes=5)
    assert not world.in_service()
    assert "in the format of etcd 3.7, and 3.6.17 cannot read it" in refusal("3.6.17")
    assert refusal("3.7.2") == refusal("3.8.0") == ""
    assert refusal("3.7.3", "3.8.0") == refusal("3.7.3", "3.6.17") == "", "rollbacks"
    assert refusal("3.6.17", "3.6.16") == "", "no other etcd is asked for"
    world.store.parameters.now = time.time()
    world.store.parameters["discard"] = '{"until": "2999-01-01T00:00:00+00:00"}'
    assert refusal("3.6.17") == "", "the data is not needed"


def test_any_etcd_can_be_deployed_while_the_group_is_empty_and_has_no_data() -> None:
    world = formed(version="3.7.3")
    world.backups.failures = [RuntimeError("S3 refuses")] * 9
    world.group.desired = 0
    world.live(minutes=5)
    assert not world.in_service()
    assert list(problems(with_etcd("3.6.17"), with_etcd("3.7.3"), world.group, world.store, _never_asked)) == []


def test_another_name_is_refused_because_the_old_cluster_would_be_deleted(cluster: GuardedGroup) -> None:
    orders, users = replace(OLD, cluster="orders"), replace(NEW, cluster="users")
    assert cluster.refuses(orders, users) == "", "a rollback, which finds the group of the old name"
    cluster.delete()
    assert "would delete orders with its data" in cluster.refuses(users, orders)
    assert cluster.refuses(orders, orders) == ""


def test_the_name_of_a_group_that_exists_is_refused_for_a_new_stack(cluster: GuardedGroup) -> None:
    assert "There is an Auto Scaling group of this name already" in refuse_taken_name(cluster.group)
    cluster.delete()
    assert refuse_taken_name(cluster.group) is None


def _never_asked(*_: object) -> NoReturn:
    raise AssertionError("this was not to be asked")
