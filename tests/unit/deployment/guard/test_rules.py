"""Which settings a running cluster can be given in one deployment, as tables."""

from dataclasses import replace

import pytest

from etcd_aws_cluster.core.facts.model import MemberStatus
from etcd_aws_cluster.deployment.guard.rules import GuardedSettings, connection_problems, version_problems
from tests.support.guarded_settings import PLAIN, SECURE, SECURE_SWITCHING, SWITCHING, member_running

TRUSTS_BOTH = replace(SECURE, ca_trusted="1,2")
SECOND_SIGNS = replace(TRUSTS_BOTH, ca_signing="2")


def problems(wanted: str, *members: MemberStatus) -> str:
    return " ".join(version_problems("orders", wanted, {f"i-0{n}": each for n, each in enumerate(members)}))


@pytest.mark.parametrize(
    ("running", "wanted"),
    [
        ("3.5.30", "3.5.35"),
        ("3.5.30", "3.5.21"),
        ("3.4.30", "3.5.21"),
        ("3.5.26", "3.6.0"),
        ("3.5.30", "3.6.0-rc.1"),
        ("3.6.11", "3.7.0"),
        ("2.3.8", "3.0.17"),
        ("2.2.5", "2.3.8"),
    ],
)
def test_any_patch_release_and_the_next_minor_version_may_be_deployed(running: str, wanted: str) -> None:
    assert problems(wanted, *[member_running(running)] * 3) == ""


@pytest.mark.parametrize(
    ("running", "wanted", "instead"),
    [
        (["3.4.30"] * 3, "3.6.0", "deploy 3.5 first"),
        (["3.5.30", "3.5.30", "3.4.30"], "3.6.0", "deploy 3.5 first"),
        (["2.3.8"] * 3, "3.1.0", "deploy 3.0 first"),
        (["3.5.30"] * 3, "4.0.0", "deploy 3.6 first"),
        (["3.6.11"] * 3, "3.5.35", "docs/patching.md#go-back-to-an-older-etcd"),
        (
            ["3.5.30", "3.5.25"],
            "3.6.0",
            (
                "3.5.26 or a later patch release (https://etcd.io/blog/2025/zombie_members_upgrade/); "
                "these do not: i-01 3.5.25."
            ),
        ),
        (["3.6.10"] * 3, "3.7.0", "3.6.11 or a later patch release"),
    ],
)
def test_a_skipped_minor_version_a_downgrade_and_an_old_patch_release_are_refused(
    running: list[str], wanted: str, instead: str
) -> None:
    lowest = min(running, key=lambda text: text.split("."))
    assert instead in problems(wanted, *[member_running(text, ".".join(lowest.split(".")[:2])) for text in running])


@pytest.mark.parametrize("wanted", ["3.5.35", "3.6.16", "3.6.17", "3.7.3"])
def test_no_instance_is_replaced_while_etcds_downgrade_is_enabled_because_none_could_join(wanted: str) -> None:
    lagging = member_running("3.6.16")
    downgrading = replace(member_running("3.6.16", "3.5"), is_downgrade_enabled=True)

    assert "`etcdctl downgrade cancel`" in problems(wanted, downgrading, downgrading, lagging)


@pytest.mark.parametrize("wanted", ["3.5.35", "3.6.17", "3.7.3"])
def test_an_unfinished_upgrade_is_refused_but_not_called_a_downgrade(wanted: str) -> None:
    problem = problems(wanted, *[member_running("3.6.16", "3.5")] * 3)

    assert "run etcd 3.6, but the cluster's version is still 3.5" in problem
    assert "`etcd-aws status orders`" in problem
    assert "downgrade" not in problem


@pytest.mark.parametrize("cluster_version", ["not_decided", "3.0.0"])
@pytest.mark.parametrize("wanted", ["3.4.30", "3.5.35", "3.6.0", "3.7.0"])
def test_a_cluster_that_has_not_decided_on_its_version_is_judged_by_its_members(cluster_version, wanted) -> None:
    undecided = member_running("3.5.30", cluster_version)
    assert problems(wanted, *[undecided] * 3) == problems(wanted, *[member_running("3.5.30")] * 3)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (PLAIN, SWITCHING),
        (SWITCHING, SECURE_SWITCHING),
        (SECURE_SWITCHING, SECURE),
        (SECURE, TRUSTS_BOTH),
        (TRUSTS_BOTH, SECOND_SIGNS),
        (SECOND_SIGNS, replace(SECOND_SIGNS, ca_trusted="2")),
        (PLAIN, replace(PLAIN, pki="own")),
    ],
)
def test_schemes_and_ca_change_in_steps_and_back(before: GuardedSettings, after: GuardedSettings) -> None:
    assert [*connection_problems(after, before), *connection_problems(before, after)] == []


@pytest.mark.parametrize(
    ("before", "after", "words"),
    [
        (PLAIN, SECURE, "Deploy etcd:tls_transition=true first"),
        (PLAIN, SECURE_SWITCHING, "Deploy etcd:tls_transition=true first"),
        (SWITCHING, SECURE, "Deploy etcd:tls_transition=true first"),
        (SECURE, replace(SECURE, pki="own"), "Go back to http first"),
        (SECURE, SECOND_SIGNS, "only one of etcd:ca_trusted and etcd:ca_signing"),
        (TRUSTS_BOTH, replace(SECOND_SIGNS, ca_trusted="2"), "only one of etcd:ca_trusted and etcd:ca_signing"),
        (PLAIN, replace(PLAIN, etcd_client_port="4001"), "etcd:etcd_client_port cannot change from 2379"),
        (PLAIN, replace(PLAIN, etcd_peer_port="7001"), "etcd:etcd_peer_port cannot change from 2380"),
    ],
)
def test_a_change_that_separates_old_and_new_members_is_refused(
    before: GuardedSettings, after: GuardedSettings, words: str
) -> None:
    assert words in " ".join(connection_problems(after, before))
    assert list(connection_problems(before, after))
