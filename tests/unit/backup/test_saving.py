"""Of which member the snapshot is taken that has to replace a cluster's data."""

from dataclasses import replace
from itertools import chain, repeat
from unittest.mock import DEFAULT, Mock

import pytest

from etcd_aws_cluster.api.stage import Purpose
from etcd_aws_cluster.backup.continuous.capture import capture
from etcd_aws_cluster.backup.inspection import UnusableSnapshotError
from etcd_aws_cluster.backup.saving import Saver, Storage
from etcd_aws_cluster.core.errors import AwsError, EtcdError, SnapshotError
from etcd_aws_cluster.core.facts.etcd_alarms import write_fence
from etcd_aws_cluster.core.facts.model import DataHash, EtcdAlarm, MemberId, MemberStatus
from etcd_aws_cluster.core.stored.stage import Saving
from etcd_aws_cluster.etcd.login import Login, User
from etcd_aws_cluster.etcd.wire import with_error
from etcd_aws_cluster.runtime import members
from tests.builders import SAVING, a_member, statuses_of
from tests.fakes.fake_clock import FakeClock

VOTERS = [a_member(n) for n in (1, 2, 3)]


def login_after_failed_reads(count):
    """Return a real login, because it remembers that its secret was unreadable."""
    results = chain([AwsError("throttled")] * count, repeat(User("root", "secret")))
    return Login(Mock(side_effect=results))


class Etcd:
    """Three members. Each has a checksum of its data, or None if it reports none."""

    def __init__(self, *checksums):
        statuses = [replace(each, version="3.7.4", alarms=frozenset()) for each in statuses_of(VOTERS, leader=1)]
        self.statuses = {each.endpoint: each for each in statuses}
        self.endpoints = list(self.statuses)
        self.checksums = dict(zip(self.endpoints, checksums, strict=True))
        self.behind, self.unusable, self.skipped = set(), set(), []
        self.revisions = dict.fromkeys(self.endpoints, 5)
        self.unreadable = set()
        self.unverified = []
        self.login = login_after_failed_reads(0)

    def close(self):
        self.login.close()

    def read(self, endpoint):
        return self.statuses[endpoint]

    def change(self, index, **fields):
        self.statuses[self.endpoints[index]] = replace(self.statuses[self.endpoints[index]], **fields)

    def arm_alarm(self, endpoint, alarm):
        self.login.renew(endpoint, lambda _user: "token")
        for index in set(range(len(self.endpoints))) - self.behind:
            self.change(index, alarms=frozenset({alarm}))

    def hash_data(self, endpoint):
        if self.checksums[endpoint] is None:
            raise EtcdError("no answer")
        return DataHash(self.revisions[endpoint], 0, ord(self.checksums[endpoint]))

    def take(self, member, key):
        if (index := self.endpoints.index(member.endpoint)) in self.unusable:
            raise UnusableSnapshotError("it is damaged")
        return {"key": key, "version": index, "time": "2026-01-17T03:00:07+00:00"}, self.skipped

    def take_unverified(self, member, **_):
        if (index := self.endpoints.index(member.endpoint)) in self.unreadable:
            raise EtcdError("its disk fails")
        self.unverified.append(index)
        return {"key": "replaced.db", "version": index, "time": "2026-01-17T03:00:07+00:00"}

    def final(self, purpose=Purpose.STOP):
        return Saver(
            stage=Saving(SAVING, purpose),
            record=Mock(),
            etcd=self,
            voters={endpoint: f"i-{index}" for index, endpoint in enumerate(self.endpoints)},
            storage=Storage(take_unverified=self.take_unverified, take_verified=self.take, verify=lambda _: ()),
            on_unverified=Mock(),
        ).save()


def preferred():
    """Return the index of the member whose snapshot is taken if nothing speaks against it."""
    return Etcd(*"aaa").final().version


@pytest.mark.parametrize("purpose", [Purpose.STOP, Purpose.RESTORE])
@pytest.mark.parametrize("wrong", range(3))
def test_the_final_snapshot_has_the_data_of_a_majority(wrong, purpose):
    final = Etcd(*("b" if index == wrong else "a" for index in range(3))).final(purpose)
    assert final.version != wrong
    assert [name.partition("@")[0] for name in final.variants] == ["replaced.db"]
    assert f"{final.variants[0]} (i-{wrong})" in final.skipped_checks


def test_failed_reads_of_the_password_do_not_cost_the_final_snapshot(monkeypatch):
    monkeypatch.setattr(members, "time", FakeClock())
    etcd = Etcd(*"aaa")
    etcd.login = login_after_failed_reads(5)

    def read(endpoint):
        try:
            etcd.login.renew(endpoint, lambda _user: "token")
        except EtcdError as error:
            return with_error(MemberStatus(endpoint=endpoint), error)
        return etcd.statuses[endpoint]

    etcd.read = read

    assert etcd.final(Purpose.RESTORE).is_fenced


def test_the_password_is_requested_again_if_only_the_write_fence_needs_a_login():
    etcd = Etcd(*"aaa")
    etcd.login = login_after_failed_reads(1)

    assert etcd.final(Purpose.RESTORE).is_fenced


@pytest.mark.parametrize("purpose", [Purpose.STOP, Purpose.RESTORE])
def test_a_member_at_another_revision_gets_no_snapshot_of_its_own(purpose):
    etcd = Etcd(*"aab")
    etcd.revisions[etcd.endpoints[2]] = 4
    final = etcd.final(purpose)
    assert 2 not in etcd.unverified
    assert (final.variants, final.skipped_checks) == ((), "")


@pytest.mark.parametrize("purpose", [Purpose.STOP, Purpose.RESTORE])
def test_an_unreadable_minority_does_not_cost_the_final_snapshot(purpose):
    etcd = Etcd(*"aab")
    etcd.unreadable = {2}
    final = etcd.final(purpose)
    assert final.key
    assert "The data of i-2 could not be stored" in final.skipped_checks


def test_only_a_restore_continues_if_etcd_does_not_arm_the_fence():
    etcd = Etcd(*"aaa")
    etcd.change(1, revision=99)
    etcd.arm_alarm = Mock(side_effect=EtcdError("timed out"))
    with pytest.raises(EtcdError, match="timed out"):
        etcd.final(Purpose.STOP)

    final = etcd.final(Purpose.RESTORE)
    assert (final.is_fenced, final.fence_error) == (False, "timed out")
    assert (final.version, final.revision) == (1, 99)


def test_one_failed_request_does_not_cost_a_restore_its_fence():
    etcd = Etcd(*"aaa")
    etcd.arm_alarm = Mock(wraps=etcd.arm_alarm, side_effect=[EtcdError("timed out"), DEFAULT])
    assert etcd.final(Purpose.RESTORE).is_fenced


def test_the_warning_on_many_variants_fits_into_the_record():
    etcd = Etcd(*"abc")
    endpoints = [f"http://10.0.0.{index}:2379" for index in range(9)]
    status = etcd.statuses[etcd.endpoints[0]]
    etcd.endpoints = endpoints
    etcd.statuses = {endpoint: replace(status, endpoint=endpoint) for endpoint in endpoints}
    etcd.checksums = dict(zip(endpoints, "abcdefghi", strict=True))
    etcd.revisions = dict.fromkeys(endpoints, 5)

    final = etcd.final(Purpose.RESTORE)

    assert len(final.variants) == 8
    assert final.skipped_checks.endswith("is in 8 snapshots, from replaced.db@1 (i-1) to replaced.db@8 (i-8).")


def test_without_a_majority_a_restore_stores_each_variant_under_a_name_of_its_own():
    etcd = Etcd(*"abc")
    final = etcd.final(Purpose.RESTORE)
    assert etcd.unverified == [0, 1, 2]
    # All three have the same time, so only their versions tell them apart.
    assert (final.stored_at, final.variants, final.unread) == (0, ("replaced.db@1", "replaced.db@2"), ())


@pytest.mark.parametrize("checksums", ["abc", ("a", "b", None)])
def test_without_a_majority_a_restore_reports_the_member_whose_data_it_lacks(checksums):
    etcd = Etcd(*checksums)
    etcd.unreadable = {2}
    assert etcd.final(Purpose.RESTORE).unread == ("i-2",)


@pytest.mark.parametrize("checksums", ["abc", ("a", "b", None)])
def test_without_a_majority_for_any_data_there_is_no_final_snapshot(checksums):
    with pytest.raises(SnapshotError, match="no majority of the members has the same data"):
        Etcd(*checksums).final()


@pytest.mark.parametrize("checksums", [(None, None, None), ("a", None, None)])
def test_a_comparison_that_cannot_run_is_reported_and_does_not_block_the_final_snapshot(checksums):
    etcd = Etcd(*checksums)
    etcd.skipped = ["etcd was not started."]
    final = etcd.final()
    assert final.key
    assert "were not compared" in final.skipped_checks
    assert "etcd was not started." in final.skipped_checks


def test_a_snapshot_that_fails_the_inspection_is_replaced_by_another_members():
    etcd = Etcd(*"aaa")
    etcd.unusable = {preferred()}
    assert etcd.final().version != preferred()


def test_the_minority_is_not_used_when_the_majoritys_snapshots_fail():
    etcd = Etcd(*"aab")
    etcd.unusable = {0, 1}
    with pytest.raises(UnusableSnapshotError):
        etcd.final()


def test_the_final_snapshot_is_of_a_member_that_has_applied_the_write_fence(monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.backup.saving.retry_while", lambda _is_wanted, ask: ask())
    etcd = Etcd(*"aaa")
    etcd.behind = {preferred()}
    assert etcd.final().version != preferred()


def test_the_final_snapshot_waits_for_members_that_apply_the_write_fence_late(monkeypatch):
    etcd = Etcd(*"aab")
    etcd.behind = {0, 1}
    fence = frozenset({write_fence(SAVING)})
    monkeypatch.setattr(members.time, "sleep", lambda _: [etcd.change(index, alarms=fence) for index in etcd.behind])
    assert etcd.final().version in etcd.behind


def test_only_earlier_write_fences_are_disarmed():
    etcd, earlier = Etcd(*"aaa"), write_fence(SAVING - 60)
    for index in range(3):
        etcd.change(index, alarms=frozenset({earlier, EtcdAlarm(MemberId(1), "NOSPACE"), write_fence(SAVING)}))
    etcd.arm_alarm, etcd.disarm_alarm = Mock(), Mock()
    etcd.final()
    assert [each.args[1] for each in etcd.disarm_alarm.mock_calls] == [earlier]


def test_no_changes_are_stored_while_the_members_data_differ():
    etcd, buckets = Etcd(*"aab"), Mock()
    etcd.arm_alarm("", EtcdAlarm(MemberId(0), "CORRUPT"))
    assert not capture(etcd, etcd.endpoints, (), buckets, buckets, has_nat=False)
    assert not buckets.mock_calls
