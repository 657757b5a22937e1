"""Which changes of authentication a deployment may make."""

import pytest

from etcd_aws_cluster.core.access.users import Users
from etcd_aws_cluster.deployment.guard.auth import UserSettings, auth_problems

NOTHING = UserSettings()
DECLARED = UserSettings(manages_users=True, clients_fingerprint="a", client_users=(("shop-role", "shop"),))
OFF, ON = DECLARED._replace(auth="false"), DECLARED._replace(auth="true")
DISABLED = Users(is_enabled=False, users={"shop": frozenset()}, roles={})
ENABLED = DISABLED._replace(is_enabled=True)


def refusal(deployed, asked, found, *, changes_more=False, may_be_rollback=False):
    facts = {"changes_more": changes_more, "read_users": lambda: found, "may_be_rollback": may_be_rollback}
    return " ".join(auth_problems(asked, deployed, **facts))


@pytest.mark.parametrize("found", [DISABLED, None], ids=["running", "stopped"])
def test_enabling_takes_a_deployment_of_its_own(found):
    assert not refusal(DECLARED, ON, found)
    assert not refusal(OFF, ON, found)
    assert "of its own" in refusal(NOTHING._replace(clients_fingerprint="a"), ON, found)
    assert "of its own" in refusal(OFF, ON._replace(clients_fingerprint="b"), found)
    assert "of its own" in refusal(OFF, ON, found, changes_more=True)


def test_enabling_is_refused_while_a_client_has_no_user():
    users = (("patroni", ""), ("app", "missing"), ("shop-role", "shop"))
    assert "would lose access: patroni, app." in refusal(OFF, ON._replace(client_users=users), DISABLED)


def test_authentication_that_was_enabled_by_hand_can_be_declared_at_once():
    assert not refusal(
        UserSettings(has_operator_secret=True), ON._replace(client_users=(("patroni", ""),)), ENABLED, changes_more=True
    )


def test_the_auth_setting_must_be_false_before_it_is_removed():
    assert "first deploy etcd:auth=false" in refusal(ON, DECLARED, ENABLED)
    assert not refusal(ON, OFF, ENABLED)
    assert not refusal(OFF, NOTHING, DISABLED)
    assert not refusal(OFF, NOTHING, None)


@pytest.mark.parametrize("may_be_rollback", [False, True])
@pytest.mark.parametrize("deployed", [ON, OFF, DECLARED])
def test_the_functions_keep_a_user_while_authentication_is_enabled(deployed, may_be_rollback):
    assert "would remove the etcd user" in refusal(deployed, NOTHING, ENABLED, may_be_rollback=may_be_rollback)


def test_the_operators_own_user_is_enough_for_the_functions():
    assert not refusal(DECLARED, UserSettings(has_operator_secret=True), ENABLED)


@pytest.mark.parametrize(
    ("before", "failed", "found"),
    [
        (DECLARED, ON, ENABLED),
        (OFF, ON, ENABLED),
        (ON, OFF, DISABLED),
        (NOTHING, DECLARED, DISABLED),
        (NOTHING, OFF, None),
    ],
)
def test_the_rollback_of_each_allowed_step_passes_if_the_stacks_status_is_unknown(before, failed, found):
    assert not refusal(before, failed, found)
    assert not refusal(failed, before, found, may_be_rollback=True)


def test_the_rollback_of_a_refused_enabling_passes_if_the_stacks_status_is_unknown():
    assert refusal(NOTHING, ON, DISABLED)
    assert not refusal(ON, NOTHING, DISABLED, may_be_rollback=True)


def test_the_guard_parses_the_stacks_user_settings():
    told = {
        "Users": {"Auth": "true", "Managed": "true", "Secret": "false", "Clients": "a", "Users": ["shop-role:shop"]}
    }
    assert UserSettings.from_properties(told) == ON
    assert UserSettings.from_properties({}) == NOTHING
