"""Each limit of AWS that a cluster can reach is documented, refused or announced before the deployment."""

import re

import pytest
from aws_cdk.assertions import Annotations, Match

from etcd_aws_cdk.parts.preflight import ACCOUNT_CHECK
from etcd_aws_cdk.settings.model import SettingsError
from tests.support.templates import ATTACHED, HTTPS, SOMEWHERE, make_stack, only, synthesize
from tools import quotas

EIGHT_GIB = {"etcd:quota_mib": 8192, "etcd:volume_gib": 40, "etcd:size": 9}


def with_roles(count, path=""):
    return HTTPS | {"etcd:client_roles": ",".join(f"{path}shop-service-{n:03}-task-role:u{n}" for n in range(count))}


def test_the_table_of_quotas_matches_the_template():
    assert quotas.PAGE.read_text("utf-8") == quotas.render(quotas.production_template()), "run: make reference"


@pytest.mark.parametrize("path", ["", "teams/shop/"])
def test_more_roles_than_fit_into_the_signers_policy_are_refused_with_the_limit(path):
    with pytest.raises(SettingsError, match=r"etcd:client_roles: .* 20 KB\. Let applications share") as refusal:
        make_stack(with_roles(100, path))

    max_roles = int(re.search(r"at most (\d+)", str(refusal.value))[1])
    assert 55 <= max_roles <= 75


@pytest.mark.parametrize(
    ("context", "warns"),
    [
        (EIGHT_GIB | {"etcd:continuous_backup": True}, True),
        (EIGHT_GIB | {"etcd:continuous_backup": True, "etcd:quota_mib": 4608}, False),
        (EIGHT_GIB, False),
    ],
)
def test_synthesis_warns_if_the_database_can_outgrow_the_continuous_backup(context, warns):
    annotations = Annotations.from_stack(make_stack(context))

    assert bool(annotations.find_info("*", Match.string_like_regexp("may not be restorable"))) is warns


@pytest.mark.parametrize(
    ("context", "is_checked"), [(ATTACHED, True), (ATTACHED | {"etcd:backup_interval_min": 0}, False), ({}, False)]
)
def test_the_route_to_s3_is_checked_for_backups_in_an_existing_vpc(context, is_checked):
    template = synthesize(context, env=SOMEWHERE)

    assert ("RouteToS3" in only(template, ACCOUNT_CHECK)) is is_checked
