"""The limit for the size of the signer's resource policy."""

import re

import pytest

from etcd_aws_cdk.settings.model import SettingsError
from tests.support.templates import HTTPS, make_stack


def with_roles(count, path=""):
    return HTTPS | {"etcd:client_roles": ",".join(f"{path}shop-service-{n:03}-task-role:u{n}" for n in range(count))}


@pytest.mark.parametrize("path", ["", "teams/shop/"])
def test_more_roles_than_fit_into_the_signers_policy_are_refused_with_the_limit(path):
    with pytest.raises(SettingsError, match=r"etcd:client_roles: .* 20 KB\. Let applications share") as refusal:
        make_stack(with_roles(100, path))

    max_roles = int(re.search(r"at most (\d+)", str(refusal.value))[1])
    assert 55 <= max_roles <= 75
