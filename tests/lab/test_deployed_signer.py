"""The signer gives each caller only its own certificate. The local STS checks the signatures.

Also tests lambda_src/etcd_aws_cluster/certificates/member_role.py.
"""

import json
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import parse_qs

import boto3.session
import pytest
from botocore.utils import InstanceMetadataFetcher
from cryptography import x509

from etcd_aws_cluster.api.clients import MAX_CLIENTS, Client, clients_path, user_secret_name
from etcd_aws_cluster.certificates.ca import CaGeneration, new_key
from etcd_aws_cluster.certificates.member_role import MemberRole
from etcd_aws_cluster.certificates.signer import RefusedError, Signer, SignerSettings
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.runtime.client_tls import proof
from lab import Lab
from lab.deployment import ACCESS_KEY_ID, ACCOUNT, REGION, SECRET_ACCESS_KEY
from lab.site import METADATA_PORT
from tests.lab.waiting import SETTLE_S
from tests.support.pki import csr

OTHER_ACCOUNT = "111122223333"
CSR = csr(new_key())


class DeployedSigner:
    """An Auto Scaling group ``orders``, whose instances have a role of that name, and its signer."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.admin = boto3.session.Session(ACCESS_KEY_ID, SECRET_ACCESS_KEY, region_name=REGION)
        secret = self.admin.client("secretsmanager").create_secret(Name="ca", SecretString="a generated password")
        self.settings = SignerSettings(
            cluster="orders",
            account=ACCOUNT,
            ca_secret=secret["ARN"],
            ca_generations=[2, 1],
            member_role="orders",
            member_hours=168,
            dns_names=["orders.example.internal"],
            client_roles={"app": "app", "patroni": ""},
        )
        self.signer = Signer(self.settings, self.admin)
        self.issue(self.role("app"))  # the first request creates the CA

    def instance(self, group: str) -> tuple[str, str]:
        """Return id and address of a group's only instance."""
        (found,) = (each for each in self.lab.hosts() if each["group"] == group)
        return found["instance_id"], found["address"]

    def on_instance(self, group: str) -> boto3.session.Session:
        """Return a session with the credentials of a group's only instance."""
        url = f"http://{self.instance(group)[1]}:{METADATA_PORT}"
        fetcher = InstanceMetadataFetcher(timeout=30, num_attempts=3, base_url=url, env={})
        found = fetcher.retrieve_iam_role_credentials()
        return boto3.session.Session(found["access_key"], found["secret_key"], found["token"], REGION)

    def role(self, name: str, session: str = "somebody", *, account: str = "") -> boto3.session.Session:
        """Return a session of a role that its account's root may assume, made if it is not there."""
        owner = boto3.session.Session(account, "any", region_name=REGION) if account else self.admin
        arn = f"arn:aws:iam::{account or ACCOUNT}:role/{name}"
        iam = owner.client("iam")
        if arn not in [each["Arn"] for each in iam.list_roles()["Roles"]]:
            iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust({"AWS": f"{arn.partition(':role')[0]}:root"}))
        made = owner.client("sts").assume_role(RoleArn=arn, RoleSessionName=session)["Credentials"]
        return boto3.session.Session(made["AccessKeyId"], made["SecretAccessKey"], made["SessionToken"], REGION)

    def issue(self, caller: boto3.session.Session, **changed: str) -> tuple[x509.Certificate, list[x509.Certificate]]:
        """Return the certificate that a caller gets, and the CAs."""
        answer = self.signer.issue({"csr": CSR, "proof": proof(caller, CSR), **changed})
        cas = x509.load_pem_x509_certificates(answer["ca"].encode())
        return x509.load_pem_x509_certificate(answer["certificate"].encode()), cas


def trust(*principals: Mapping[str, str]) -> str:
    statements = [{"Effect": "Allow", "Principal": each, "Action": "sts:AssumeRole"} for each in principals]
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DeployedSigner]:
    with Lab(tmp_path_factory.mktemp("lab")) as lab, pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_ENDPOINT_URL", lab.state.aws_endpoint)
        lab.add_old_group("orders", size=1)
        orders = lab.group()
        same = {name: orders[name] for name in ("LaunchTemplate", "VPCZoneIdentifier")}
        for group in ("others", "ended"):  # their instances have the same role
            lab.autoscaling.create_auto_scaling_group(AutoScalingGroupName=group, MinSize=1, MaxSize=1, **same)
        for group in ("orders", "others", "ended"):
            lab.wait_in_service(1, SETTLE_S, group)
        yield DeployedSigner(lab)


def names(certificate: x509.Certificate) -> list[Any]:
    found = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    return [str(each.value) for each in found]


def test_an_instance_of_the_group_gets_its_members_certificate(world: DeployedSigner) -> None:
    certificate, (signing, other) = world.issue(world.on_instance("orders"))
    certificate.verify_directly_issued_by(signing)
    assert signing.subject.rfc4514_string() == "CN=orders CA 2,O=orders"
    assert other.subject.rfc4514_string() == "CN=orders CA 1,O=orders"
    instance_id, address = world.instance("orders")
    assert certificate.subject.rfc4514_string() == "CN=etcd:member,O=orders"
    assert names(certificate) == [instance_id, "localhost", "orders.example.internal", address, "127.0.0.1"]


@pytest.mark.parametrize(("role", "subject"), [("app", "CN=app,O=orders"), ("patroni", "O=orders")])
def test_a_listed_role_gets_a_clients_certificate_for_its_etcd_user(
    world: DeployedSigner, role: str, subject: str
) -> None:
    certificate, _ = world.issue(world.role(role))
    assert certificate.subject.rfc4514_string() == subject
    assert (certificate.not_valid_after_utc - certificate.not_valid_before_utc).total_seconds() == 24 * 3600 + 300


def test_attack_1_another_accounts_role_that_is_named_like_the_hosts_role(world: DeployedSigner) -> None:
    mallory = world.role("orders", world.instance("orders")[0], account=OTHER_ACCOUNT)
    with pytest.raises(RefusedError, match=f"{OTHER_ACCOUNT}:assumed-role/orders/i-.* is not a role of this account"):
        world.issue(mallory)


def test_attack_2_a_role_named_root_that_is_not_listed(world: DeployedSigner) -> None:
    with pytest.raises(RefusedError, match="the role root is not in etcd:client_roles"):
        world.issue(world.role("root"))


def test_attack_3_an_instance_with_the_hosts_role_outside_the_group(world: DeployedSigner) -> None:
    outside = world.on_instance("others")
    with pytest.raises(RefusedError, match=r"i-\w+ is not an instance of the Auto Scaling group orders"):
        world.issue(outside)
    # Nor does the hosts' role become a client if somebody lists it.
    listed = Signer(world.settings._replace(client_roles={"orders": "app"}), world.admin)
    with pytest.raises(RefusedError, match="is not an instance of the Auto Scaling group orders"):
        listed.issue({"csr": CSR, "proof": proof(outside, CSR)})


def test_attack_4_a_proof_that_was_changed_or_belongs_to_another_request(world: DeployedSigner) -> None:
    good = proof(world.role("app"), CSR)
    asked = world.lab.control.calls()["sts:GetCallerIdentity"]
    for changed, reason in (
        (f"{good}&Action=GetCallerIdentity", "not the query string of a presigned"),
        (good.replace("Version=2011-06-15", "Action=AssumeRole"), "unknown, missing or repeated field"),
        (good.replace("GetCallerIdentity", "AssumeRole"), "not a GetCallerIdentity request"),
    ):
        with pytest.raises(RefusedError, match=reason):
            world.issue(world.admin, proof=changed)
    late = Signer(world.settings, world.admin, lambda: ten_minutes_after(good))
    with pytest.raises(RefusedError, match="is the caller's clock wrong"):
        late.issue({"csr": CSR, "proof": good})
    assert world.lab.control.calls()["sts:GetCallerIdentity"] == asked
    with pytest.raises(RefusedError, match=r"STS rejected .* proof of identity: SignatureDoesNotMatch"):
        world.issue(world.admin, csr=csr(new_key()), proof=good)


@contextmanager
def opened_role(world: DeployedSigner) -> Iterator[None]:
    """Let others than EC2 assume the hosts' role."""
    iam, ec2 = world.admin.client("iam"), {"Service": "ec2.amazonaws.com"}
    everybody = trust(ec2, {"AWS": f"arn:aws:iam::{ACCOUNT}:root"})
    iam.update_assume_role_policy(RoleName="orders", PolicyDocument=everybody)
    try:
        yield
    finally:
        iam.update_assume_role_policy(RoleName="orders", PolicyDocument=trust(ec2))


def test_attack_5_a_session_of_the_hosts_role_that_is_named_like_a_member(world: DeployedSigner) -> None:
    with (
        opened_role(world),
        pytest.raises(RefusedError, match="the role orders can be assumed by principals other than EC2"),
    ):
        world.issue(world.role("orders", world.instance("orders")[0]))


@contextmanager
def failing_iam(world: DeployedSigner, code: str = "ServiceUnavailable", status: int = 503) -> Iterator[None]:
    """Have IAM refuse to say who may assume a role."""
    world.lab.control.tell("/faults", action="iam:GetRole", count=100, code=code, status=status)
    try:
        yield
    finally:
        world.lab.control.tell("/faults/clear")


def test_an_instance_gets_its_certificate_while_iam_is_unavailable(world: DeployedSigner) -> None:
    instance = world.on_instance("orders")
    world.issue(instance)
    another_environment = Signer(world.settings, world.admin)
    request = {"csr": CSR, "proof": proof(instance, CSR)}
    with failing_iam(world):
        assert "certificate" in another_environment.issue(request)
        other_role = Signer(world.settings._replace(member_role="app"), world.admin)
        with pytest.raises(AwsError, match="GetRole for app failed: ServiceUnavailable"):
            other_role.issue({"csr": CSR, "proof": proof(world.role("app", "i-0abc"), CSR)})
    for code in ("NoSuchEntity", "AccessDenied", "Throttling"):  # an answer, or what an attacker can cause
        with failing_iam(world, code, 400), pytest.raises(AwsError, match=f"GetRole for orders failed: {code}"):
            another_environment.issue(request)


def test_the_preflight_check_reports_why_members_would_get_no_certificates(world: DeployedSigner) -> None:
    with opened_role(world):
        assert "Remove those principals" in world.signer.run_preflight()[0]
    with failing_iam(world, "AccessDenied", 403):
        assert "GetRole for orders failed: AccessDenied" in world.signer.run_preflight()[0]
    assert world.signer.run_preflight() == []


def test_the_response_of_iam_is_cached_for_a_week(world: DeployedSigner) -> None:
    def role(days: int) -> MemberRole:
        iam, secrets_manager = world.admin.client("iam"), world.admin.client("secretsmanager")
        secret = world.settings.ca_secret
        return MemberRole("orders", iam, secrets_manager, secret, lambda: time.time() + days * 86400)

    assert role(0).is_only_for_ec2()
    with failing_iam(world):
        assert role(6).is_only_for_ec2()
        with pytest.raises(AwsError, match="ServiceUnavailable"):
            role(8).is_only_for_ec2()
    assert role(6).is_only_for_ec2()
    with failing_iam(world):
        assert role(12).is_only_for_ec2()


def test_attack_6_the_hosts_role_was_opened_before_iam_failed(world: DeployedSigner) -> None:
    world.issue(world.on_instance("orders"))
    mallory = world.role("orders", world.instance("orders")[0])
    with opened_role(world):
        with pytest.raises(RefusedError, match="can be assumed by principals other than EC2"):
            world.issue(mallory)
        with failing_iam(world), pytest.raises(RefusedError, match="can be assumed by principals other than EC2"):
            world.issue(mallory)


def test_a_terminated_instance_gets_no_certificate(world: DeployedSigner) -> None:
    gone = world.on_instance("ended")
    settings = world.settings._replace(cluster="ended")
    Signer(settings, world.admin).issue({"csr": CSR, "proof": proof(gone, CSR)})
    world.lab.autoscaling.update_auto_scaling_group(AutoScalingGroupName="ended", MinSize=0, DesiredCapacity=0)
    world.lab.wait_in_service(0, SETTLE_S, "ended")
    with pytest.raises(RefusedError, match="is not an instance of the Auto Scaling group ended"):
        Signer(settings, world.admin).issue({"csr": CSR, "proof": proof(gone, CSR)})


def test_the_ca_is_kept_beside_the_secrets_generated_value(world: DeployedSigner) -> None:
    _, (signing, _) = world.issue(world.role("app"))
    secrets = world.admin.client("secretsmanager")
    assert secrets.get_secret_value(SecretId="ca")["SecretString"] == "a generated password"
    kept = secrets.get_secret_value(SecretId="ca", VersionStage="generation-2")["SecretString"]
    assert CaGeneration.from_text(2, kept).certificate == signing


def ten_minutes_after(signed: str) -> float:
    """Return the time ten minutes after a proof was signed."""
    date = datetime.strptime(parse_qs(signed)["X-Amz-Date"][0], "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC)
    return (date + timedelta(minutes=10)).timestamp()


def with_clients(world, *clients, now=time.time, **settings):
    """Return a signer for these declared clients."""
    for each in clients:
        name = f"{clients_path('orders')}/{each.user}"
        world.admin.client("ssm").put_parameter(
            Name=name, Value=json.dumps(each._asdict()), Overwrite=True, Type="String"
        )
    ids = ",".join(each.user for each in clients)
    return Signer(world.settings._replace(clients=ids, **settings), world.admin, now)


def issued_by(signer, caller, **more):
    found = x509.load_pem_x509_certificate(
        signer.issue({"csr": CSR, "proof": proof(caller, CSR), **more})["certificate"].encode()
    )
    return found.subject.rfc4514_string(), (
        found.not_valid_after_utc - found.not_valid_before_utc
    ).total_seconds() - 300


def test_each_declared_client_gets_its_own_name_and_lifetime(world):
    clients = [Client(f"role{n}", f"user{n}", password=n == 1, certificate_hours=n + 1) for n in range(MAX_CLIENTS)]
    signer = with_clients(world, *clients)
    assert issued_by(signer, world.role("role34")) == ("CN=user34,O=orders", 35 * 3600)
    assert issued_by(signer, world.role("role1")) == ("O=orders", 2 * 3600)


def test_only_the_functions_get_a_certificate_for_root_and_only_for_15_minutes(world):
    administrator = Client("ops", "ops", admin=True, certificate_hours=1)
    roles = {"controller": "", "backups": "", "app": "app"}
    signer = with_clients(world, administrator, root_role="controller", client_roles=roles)
    for role in ("controller", "backups"):
        assert issued_by(signer, world.role(role), root=True) == ("CN=root,O=orders", 15 * 60)
    for role in ("app", "ops"):
        with pytest.raises(RefusedError, match="certificate for the etcd user root"):
            issued_by(signer, world.role(role), root=True)
    with pytest.raises(RefusedError, match="certificate for the etcd user root"):  # this stack manages no users
        issued_by(world.signer, world.role("patroni"), root=True)


def test_a_clients_secret_is_filled_and_renewed(world):
    secrets, name = world.admin.client("secretsmanager"), user_secret_name("orders", "bank")
    secrets.create_secret(Name=name, SecretString='{"username": "bank", "password": "kept"}')
    client, began = Client("bank", "bank", secret=True, certificate_hours=100), time.time()

    def after(hours, client=client, **settings):
        signer = with_clients(world, client, now=lambda: began + hours * 3600, endpoint="https://name:2379", **settings)
        assert signer.renew_secrets() == []
        return json.loads(secrets.get_secret_value(SecretId=name)["SecretString"])

    first = after(0)
    assert first.keys() == {"username", "password", "endpoint", "ca", "cert", "key"}
    assert after(24) == first
    renewed = after(26)
    assert [key for key in first if first[key] != renewed[key]] == ["cert", "key"]
    assert after(26, ca_generations=[2, 1, 3]) | {"ca": renewed["ca"]} == renewed
    for changed in (
        {"ca_generations": [1]},
        {"client": client._replace(certificate_hours=10)},
        {"client": client._replace(password=True)},
    ):
        before = after(26)
        assert after(26, **changed)["cert"] != before["cert"]

    secrets.put_secret_value(SecretId=name, SecretString="typed by hand")
    assert with_clients(world, client).renew_secrets() == [f"the secret {name} is not a JSON object"]
