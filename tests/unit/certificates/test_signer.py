"""The rules by which the signer reads a proof. tests/lab/test_deployed_signer.py has the attacks on it.

Also tests lambda_src/etcd_aws_cluster/core/access/trust.py.
"""

from datetime import timedelta
from urllib.parse import parse_qs, quote

import pytest

from etcd_aws_cluster.certificates.signer import Caller, RefusedError, checked_query, role_session
from etcd_aws_cluster.core.access.trust import only_ec2_may_assume
from tests.support.signer_callers import ACCOUNT, FIELDS, NOW, TRUST_POLICIES, identity, query


def test_a_good_proof_is_sent_with_the_same_fields_and_values() -> None:
    assert parse_qs(checked_query(query(), NOW)) == {name: [value] for name, value in FIELDS.items()}


@pytest.mark.parametrize("skew", [timedelta(minutes=-5), timedelta(minutes=5)])
def test_clocks_may_differ_by_five_minutes(skew: timedelta) -> None:
    checked_query(query(), NOW + skew)
    with pytest.raises(RefusedError, match="is the caller's clock wrong"):
        checked_query(query(), NOW + skew * 1.01)


@pytest.mark.parametrize(
    ("proof", "reason"),
    [
        ("", "missing"),
        ("hello", "not the query string of a presigned"),
        (query() + "&Action=GetCallerIdentity", "not the query string of a presigned"),  # one more field
        (query({name: value for name, value in FIELDS.items() if name != "Version"}) + "&Action=x", "repeated field"),
        (query({name: value for name, value in FIELDS.items() if name != "Version"}), "missing"),
        (query().replace("Action=", "action="), "unknown"),
        (query({name: value for name, value in FIELDS.items() if "Token" not in name}), "do not belong to a role"),
        (query(Action="AssumeRole"), "not a GetCallerIdentity request"),
        (query(X_Amz_SignedHeaders="host"), "not a GetCallerIdentity request with the signed header"),
        (query(X_Amz_Date="now"), "not the query string of a presigned"),
        (query(X_Amz_Date="²0261217T090000Z"), "not the query string of a presigned"),
    ],
)
def test_any_other_request_is_refused(proof: str, reason: str) -> None:
    with pytest.raises(RefusedError, match=reason):
        checked_query(proof, NOW)


def test_a_value_cannot_inject_another_field() -> None:
    smuggled = query(X_Amz_Signature="00ff&Action=AssumeRole")
    assert f"00ff{quote('&Action=AssumeRole', safe='')}" in checked_query(smuggled, NOW)


def test_the_role_and_its_session_come_from_sts() -> None:
    found = identity(f"arn:aws-cn:sts::{ACCOUNT}:assumed-role/hosts/i-0abc")
    assert role_session(found, ACCOUNT) == Caller("hosts", "i-0abc")


@pytest.mark.parametrize(
    "found",
    [
        identity("arn:aws:sts::111122223333:assumed-role/hosts/i-0abc", "111122223333"),
        identity("arn:aws:sts::111122223333:assumed-role/hosts/i-0abc"),
        identity(f"arn:aws:sts::{ACCOUNT}:assumed-role/hosts/i-0abc", "111122223333"),
        identity(f"arn:aws:iam::{ACCOUNT}:user/hosts"),
        identity(f"arn:aws:iam::{ACCOUNT}:root"),
        identity(f"arn:aws:sts::{ACCOUNT}:federated-user/hosts"),
    ],
)
def test_only_roles_of_the_account_are_accepted(found: dict[str, str]) -> None:
    with pytest.raises(RefusedError, match="is not a role of this account"):
        role_session(found, ACCOUNT)


@pytest.mark.parametrize(("statements", "is_so"), TRUST_POLICIES)
def test_members_certificates_need_a_role_that_ec2_alone_may_assume(statements: object, *, is_so: bool) -> None:
    assert only_ec2_may_assume({"Version": "2012-10-17", "Statement": statements}) is is_so
