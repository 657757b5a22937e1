"""How members and clients get their certificates, from the signer or from a source of their own."""

import json
import os
import stat
from collections.abc import Iterator
from contextlib import redirect_stderr
from io import StringIO
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID

from etcd_aws_agent.errors import ExitCode
from tests.fakes.fake_host_aws import ADDRESS, INSTANCE, FakeAwsServer, Scripted
from tests.fakes.fake_signer_aws import SIGNER, PkiAws
from tests.support.agent_authority import HOUR_S, Authority, key_pem, new_key
from tests.support.agent_host import AgentHost

ARN = "arn:aws:secretsmanager:eu-west-1:123456789012:secret:etcd/{instance_id}-AbCdEf"
FILLED = ARN.replace("{instance_id}", INSTANCE)
CA = Authority()
REFUSED = Scripted(200, b'{"refused": "i-0a1b2c3d is not an instance of the Auto Scaling group etcd"}')
FAILED = Scripted(200, b'{"errorMessage": "GetSecretValue failed: AccessDenied"}')


@pytest.fixture
def aws() -> Iterator[PkiAws]:
    fake = PkiAws(ca=CA)
    server = FakeAwsServer(fake)
    yield fake
    server.close()


@pytest.fixture
def pki(host: AgentHost) -> Path:
    host.env.update(CERTIFICATE_SIGNER=SIGNER, ETCD_PKI_DIR=str(host.root / "pki"))
    return host.root / "pki"


@pytest.fixture
def own(host: AgentHost, pki: Path) -> Path:
    del host.env["CERTIFICATE_SIGNER"]
    host.env["HOST_TLS_SOURCE"] = ARN
    return pki


def texts(pki: Path) -> dict[str, str]:
    return {path.name: path.read_text() for path in sorted(pki.iterdir())} if pki.exists() else {}


def given(ca: Authority = CA, address: str = ADDRESS, **changes: object) -> dict[str, str]:
    """Return the certificates that an operator provides. By default they are valid."""
    key = new_key()
    certificate = ca.issue(key.public_key(), "host", (address,), **changes)  # type: ignore[arg-type]
    return {"ca": CA.pem, "cert": certificate, "key": key_pem(key)}


def test_a_new_member_has_its_own_key_certified_before_its_peers_file_is_written(
    host: AgentHost, aws: PkiAws, pki: Path
) -> None:
    assert host.run() == 0

    files = texts(pki)
    assert list(files) == ["ca.crt", "host.crt", "host.key"]
    assert files["ca.crt"] == CA.pem
    (csr,) = aws.csrs
    assert x509.load_pem_x509_certificate(files["host.crt"].encode()).public_key() == (
        x509.load_pem_x509_csr(csr.encode()).public_key()
    )
    assert [stat.S_IMODE((pki / name).stat().st_mode) for name in files] == [0o644, 0o644, 0o600]
    assert host.peers_variables()["ETCD_PEER_CERT_FILE"] == str(pki / "host.crt")
    assert "PRIVATE" not in "".join(body for *_, body in aws.requests)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
def test_if_a_container_does_not_know_the_user_the_files_belong_to_the_folders_owner(
    host: AgentHost, aws: PkiAws, pki: Path
) -> None:
    assert aws
    host.env["ETCD_USER"] = "only-on-the-host"
    pki.mkdir()
    os.chown(pki, 232, 233)

    assert host.run() == 0

    assert {(path.stat().st_uid, path.stat().st_gid) for path in pki.iterdir()} == {(232, 233)}


def test_valid_certificates_are_reused_without_calling_the_signer(host: AgentHost, aws: PkiAws, pki: Path) -> None:
    assert host.run() == 0
    before = texts(pki)
    assert host.run() == 0
    assert (texts(pki), len(aws.csrs)) == (before, 1)


@pytest.mark.parametrize("change", ["expired", "of another host", "damaged"])
def test_an_invalid_certificate_is_replaced_together_with_its_key(
    host: AgentHost, aws: PkiAws, pki: Path, change: str
) -> None:
    if change == "expired":
        aws.validity = {"until_s": -60.0}
    assert host.run() == 0
    aws.validity, before = {}, texts(pki)
    if change == "of another host":  # as in an image that was made of a member
        aws.document["privateIp"] = "10.0.0.99"
    elif change == "damaged":
        (pki / "host.crt").write_text("")

    host.run()

    assert texts(pki)["host.key"] != before["host.key"]


def test_a_refusal_is_logged_and_the_request_repeated(
    host: AgentHost, aws: PkiAws, pki: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    aws.failures = [REFUSED, FAILED, Scripted(503, b"{}")]
    assert host.run() == 0
    log = capsys.readouterr().err
    assert f"{SIGNER}: i-0a1b2c3d is not an instance of the Auto Scaling group etcd" in log
    assert f"{SIGNER}: GetSecretValue failed: AccessDenied" in log
    assert "PRIVATE" not in log
    assert len(texts(pki)) == 3


def test_without_a_certificate_etcd_is_not_started_and_nothing_is_written(
    host: AgentHost, aws: PkiAws, pki: Path
) -> None:
    aws.failures = [REFUSED] * 99
    assert host.run() == 20
    assert host.slept_s >= 60
    assert not host.peers_file.exists()
    assert not texts(pki)


def test_old_files_stay_until_there_are_new_ones(host: AgentHost, aws: PkiAws, pki: Path) -> None:
    """They may work again, for example when a wrong clock is right."""
    aws.validity = {"until_s": -60.0}
    assert host.run() == 0
    before = texts(pki)
    aws.failures = [REFUSED] * 99
    assert host.run() == 20
    assert texts(pki) == before


def test_renewal_keeps_the_key_so_that_one_file_changes(host: AgentHost, aws: PkiAws, pki: Path) -> None:
    assert host.run() == 0
    before = texts(pki)

    assert host.run("certificate") == 0

    after = texts(pki)
    assert {name for name in after if after[name] != before[name]} == {"host.crt"}
    aws.failures = [REFUSED]
    assert host.run("certificate") == 20
    assert texts(pki) == after


def test_a_client_gets_a_new_key_only_after_its_key_file_is_deleted(host, aws):
    folder = host.root / "client"

    def renewed_key():
        assert host.run("certificate", "--signer", SIGNER, "--directory", str(folder)) == 0
        return (folder / "client.key").read_text()

    del host.env["CLUSTER_NAME"]
    first = renewed_key()
    assert renewed_key() == first

    (folder / "client.key").unlink()
    assert renewed_key() != first


def test_a_client_gets_its_files_with_one_command(host: AgentHost, aws: PkiAws) -> None:
    folder = host.root / "a" / "client"
    del host.env["CLUSTER_NAME"]
    command = ("certificate", "--signer", SIGNER, "--directory", str(folder), "--etcd-user", "app")

    assert host.run(*command) == 0
    before = texts(folder)
    assert list(before) == ["ca.crt", "client.crt", "client.key"]
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700

    host.env.update(AWS_REGION="us-east-1", AWS_ACCESS_KEY_ID="key", AWS_SECRET_ACCESS_KEY="s", AWS_SESSION_TOKEN="t")
    aws.requests.clear()
    assert host.run(*command) == 0
    assert texts(folder)["client.key"] == before["client.key"]
    assert not [path for path in aws.paths() if "/latest/" in path]  # it may be no instance at all


def test_own_certificates_are_read_from_the_secret_and_region_of_the_arn(
    host: AgentHost, aws: PkiAws, own: Path
) -> None:
    good = given()
    aws.secrets[FILLED] = json.dumps(good)

    assert host.run() == 0

    assert texts(own) == {"ca.crt": good["ca"], "host.crt": good["cert"], "host.key": good["key"]}
    headers, body = aws.posts()[0]
    assert json.loads(body) == {"SecretId": FILLED}
    assert "/eu-west-1/secretsmanager/aws4_request" in headers["authorization"]


def test_own_certificates_may_be_in_a_parameter_and_include_intermediate_cas(
    host: AgentHost, aws: PkiAws, own: Path
) -> None:
    between = Authority("between", root=CA)
    good = given(between)
    good["cert"] += between.pem
    host.env["HOST_TLS_SOURCE"] = "ssm:/pki/{private_ip}"
    aws.parameters[f"/pki/{ADDRESS}"] = json.dumps(good)
    assert host.run() == 0
    assert texts(own)["host.crt"] == good["cert"]


@pytest.mark.parametrize("source", [ARN, "ssm:/pki"])
def test_byte_order_marks_before_the_json_and_in_its_fields_are_ignored(host, aws, own, source):
    clean = given()
    marked = {name: "\ufeff" + pem.replace("\n", "\n\ufeff") for name, pem in clean.items()}
    aws.secrets[FILLED] = aws.parameters["/pki"] = "\ufeff" + json.dumps(marked)
    host.env["HOST_TLS_SOURCE"] = source

    assert host.run() == 0

    assert texts(own) == {"ca.crt": clean["ca"], "host.crt": clean["cert"], "host.key": clean["key"]}


def test_a_proxy_renews_its_host_certificate(host: AgentHost, aws: PkiAws, own: Path) -> None:
    host.env["PROXY_ASG"] = host.env.pop("CLUSTER_NAME")
    aws.secrets[FILLED] = json.dumps(given())
    assert host.run() == 0
    before = texts(own)
    aws.secrets[FILLED] = json.dumps(given())

    assert host.run("certificate") == 0

    after = texts(own)
    assert after.keys() == before.keys()
    assert after["host.crt"] != before["host.crt"]


def encrypted_key() -> str:
    return new_key().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"x")).decode()


@pytest.mark.parametrize(
    ("source", "problem"),
    [
        ("PRIVATE", "expected a JSON object of ca, cert and key"),
        (json.dumps({"ca": "a", "cert": "b"}), "expected a JSON object of ca, cert and key"),
        (json.dumps(given() | {"key": key_pem(new_key())}), "cannot be used together"),
        (json.dumps(given() | {"key": encrypted_key()}), "cannot be used together"),
        (json.dumps(given() | {"ca": Authority("another").pem}), "unable to get local issuer certificate"),
        (json.dumps(given(address="10.0.0.5")), "IP address mismatch"),
        (json.dumps(given(until_s=-60.0)), "certificate has expired"),
        (json.dumps(given(since_s=HOUR_S)), "certificate is not yet valid"),
        (json.dumps(given(usages=(ExtendedKeyUsageOID.SERVER_AUTH,))), "unsuitable certificate purpose"),
        (json.dumps(given(usages=(ExtendedKeyUsageOID.CLIENT_AUTH,))), "unsuitable certificate purpose"),
    ],
)
def test_invalid_own_certificates_are_refused_and_the_old_files_kept(
    host: AgentHost, aws: PkiAws, own: Path, source: str, problem: str
) -> None:
    aws.secrets[FILLED] = json.dumps(given())
    assert host.run() == 0
    before = texts(own)
    aws.secrets[FILLED] = source

    with redirect_stderr(StringIO()) as output:
        assert host.run("certificate") == 22

    log = output.getvalue()
    assert FILLED in log
    assert problem in log
    assert "PRIVATE" not in log
    assert texts(own) == before


def test_a_dry_run_reports_missing_certificates_and_changes_nothing(
    host: AgentHost, aws: PkiAws, pki: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert host.run("--dry-run") == 20
    assert "key and certificate cannot be used together" in capsys.readouterr().err
    assert not pki.exists()
    assert not aws.csrs


def test_a_clients_own_certificate_need_not_be_valid_for_servers(host: AgentHost, aws: PkiAws, own: Path) -> None:
    key = new_key()
    certificate = CA.issue(key.public_key(), "app", [], usages=[ExtendedKeyUsageOID.CLIENT_AUTH])
    aws.secrets[FILLED] = json.dumps({"ca": CA.pem, "cert": certificate, "key": key_pem(key)})
    host.env["HOST_TLS_SOURCE"] = FILLED
    del host.env["CLUSTER_NAME"]

    assert host.run("certificate") == 0
    assert texts(own)["client.crt"] == certificate


def test_a_sidecar_keeps_renewing_after_a_failure(host, aws, pki, capsys):
    del host.env["CLUSTER_NAME"]
    aws.failures = [None, FAILED]
    assert host.run("certificate", "--watch", "3600", ends_after_s=4000) is None

    assert len(aws.csrs) == 2, "the second try comes after a minute"
    assert "AccessDenied" in capsys.readouterr().err
    assert len({x509.load_pem_x509_csr(each.encode()).public_key().public_numbers() for each in aws.csrs}) == 1


@pytest.mark.parametrize("seconds", ["0", "nan", "inf"])
def test_a_sidecar_needs_a_usable_interval(host, pki, seconds):
    assert host.run("certificate", "--watch", seconds, ends_after_s=1) == ExitCode.USAGE
    assert not pki.exists()


def test_a_clients_first_certificate_is_requested_again_after_a_failure(host, aws, pki):
    del host.env["CLUSTER_NAME"]
    aws.failures = [Scripted(429, b'{"__type": "TooManyRequestsException"}'), FAILED]

    assert host.run("certificate") == 0
    assert list(texts(pki)) == ["ca.crt", "client.crt", "client.key"]


def test_a_sidecar_that_gets_no_first_certificate_exits_soon(host, aws, pki):
    del host.env["CLUSTER_NAME"]
    aws.failures = [REFUSED] * 99

    assert host.run("certificate", "--watch", "3600", ends_after_s=30) == ExitCode.NO_CERTIFICATE
    assert not pki.exists()


@pytest.mark.parametrize("validity", [{}, {"until_s": -60.0}], ids=["valid", "expired"])
def test_a_client_renews_its_certificate_for_the_same_key(host, aws, pki, validity):
    del host.env["CLUSTER_NAME"]
    aws.validity = validity
    assert host.run("certificate") == 0
    before = texts(pki)

    assert host.run("certificate") == 0

    assert [name for name, pem in texts(pki).items() if pem != before[name]] == ["client.crt"]


@pytest.mark.parametrize(("address", "exit_code"), [(ADDRESS, 0), ("10.0.0.5", ExitCode.CERTIFICATES_UNUSABLE)])
def test_a_dry_run_of_a_renewal_checks_the_new_certificates_and_keeps_the_old_files(host, aws, own, address, exit_code):
    aws.secrets[FILLED] = json.dumps(given())
    assert host.run() == 0
    before = host.contents()
    aws.secrets[FILLED] = json.dumps(given(address=address))

    assert host.run("certificate", "--dry-run") == exit_code
    assert host.contents() == before


def test_a_dry_run_on_a_new_client_creates_no_file(host, pki, capsys):
    del host.env["CLUSTER_NAME"]

    assert host.run("certificate", "--dry-run") == 0
    assert 'would="write certificates"' in capsys.readouterr().err
    assert not pki.exists()


@pytest.mark.parametrize("line_end", ["\r\n", "\r\r\n", "\r", "\u00a0\n", " \t\n", "\n    ", "\n\n"])
def test_whitespace_around_the_lines_of_own_certificates_is_removed(host, aws, own, line_end):
    clean = given()
    aws.secrets[FILLED] = json.dumps({name: pem.replace("\n", line_end) for name, pem in clean.items()})

    assert host.run() == 0

    for file, field in {"ca.crt": "ca", "host.crt": "cert", "host.key": "key"}.items():
        assert (own / file).read_bytes() == clean[field].encode()
