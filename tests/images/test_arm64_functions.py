"""The bundles of a default synthesis run on arm64. The lab builds them for this machine's processor instead.

The trial restore is not covered, because it starts child processes.
"""

import json
import os
import shutil
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
from cryptography import x509

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.certificates.ca import new_key
from lab.kv import Kv
from lab.paths import ROOT
from tests.images.arm64_runtime import Arm64Runtime, TaskFailedError
from tests.support.pki import csr
from tests.support.real_etcd import REQUEST_TIMEOUTS_S, RealEtcd, eventually, find_binary
from tools.debian import debian_root

pytestmark = [
    pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba, which installs Python for arm64"),
    pytest.mark.skipif(not shutil.which("apt-get"), reason="needs apt, which downloads QEMU"),
    pytest.mark.timeout(1200),  # the first run downloads both
]

VALUES = {f"/orders/{number}": "é" * number * 50 for number in range(1, 101)}
"""Enough for a tree of several pages, and for values that are larger than a page."""
LATE_IMPORTS = ("etcd.grpc", "etcd.grpc_status", "runtime.client_tls")
"""The modules that the handlers import only when they need them."""


@pytest.fixture(scope="module")
def runtime(tmp_path_factory):
    folder = tmp_path_factory.mktemp("boto3")
    yield Arm64Runtime(folder)
    shutil.rmtree(folder)


@pytest.fixture(scope="module")
def assembly(tmp_path_factory):
    """The folder with the app's output for the default settings."""
    folder = tmp_path_factory.mktemp("assembly")
    context = json.loads((ROOT / "cdk.json").read_bytes())["context"]
    context = {key: value for key, value in context.items() if not key.startswith("etcd:")}

    # The bundles get bytecode that was compiled on this processor.
    env = {**os.environ, "CDK_CONTEXT_JSON": json.dumps(context), "CDK_OUTDIR": str(folder)}
    subprocess.run([sys.executable, "app.py"], cwd=ROOT, env=env, check=True)
    yield folder
    shutil.rmtree(folder)


@pytest.fixture(scope="module")
def functions(assembly):
    """The properties of the template's functions."""
    (template,) = assembly.glob("*.template.json")
    resources = json.loads(template.read_bytes())["Resources"].values()
    return [resource["Properties"] for resource in resources if resource["Type"] == "AWS::Lambda::Function"]


@pytest.fixture(scope="module")
def bundles(assembly, functions):
    """The folder with each function's code, by handler."""
    return {function["Handler"]: assembly / f"asset.{Path(function['Code']['S3Key']).stem}" for function in functions}


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory):
    """A snapshot of a real etcd that has ``VALUES``."""
    folder = tmp_path_factory.mktemp("etcd")
    path = folder / "snapshot.db"
    with closing(RealEtcd(find_binary(RECOMMENDED), folder)) as etcd, Kv(timeout_s=REQUEST_TIMEOUTS_S) as kv:
        etcd.form(["a"])
        eventually(lambda: "ready to serve client requests" in (folder / "a.log").read_text())
        endpoint = etcd.endpoint("a")
        for key, value in VALUES.items():
            kv.put(endpoint, key, value)

        etcdctl = etcd.binary.with_name("etcdctl")
        subprocess.run([etcdctl, f"--endpoints={endpoint}", "snapshot", "save", path], check=True)
    return path


def test_the_emulated_platform_is_the_one_in_the_template(runtime, functions, bundles):
    processor, python = runtime.run(bundles[Handler.CONTROLLER], "describe_platform")

    assert processor == "aarch64"
    assert {(*function["Architectures"], function["Runtime"]) for function in functions} == {("arm64", python)}


def test_every_handler_is_imported_from_its_bundle(runtime, bundles):
    for bundle in set(bundles.values()):
        handlers = [handler for handler in bundles if bundles[handler] == bundle]
        files = runtime.run(bundle, "import_handlers", *handlers)
        assert all(Path(file).is_relative_to(bundle) for file in files)


def test_the_modules_for_grpc_and_tls_are_imported_from_the_bundle(runtime, bundles):
    bundle = bundles[Handler.BACKUP]
    files = runtime.run(bundle, "import_modules", *(f"etcd_aws_cluster.{module}" for module in LATE_IMPORTS))
    assert all(Path(file).is_relative_to(bundle) for file in files)


def test_every_native_library_loads(runtime, bundles):
    for bundle in set(bundles.values()):
        assert runtime.run(bundle, "load_libraries", str(bundle)), "cryptography has a native library"


def test_a_bundle_with_an_x86_64_library_fails_even_if_nothing_imports_it(runtime, bundles, tmp_path):
    bundle = shutil.copytree(bundles[Handler.SIGNER], tmp_path / "bundle")
    library = debian_root("libc6", architecture="amd64") / "usr/lib/x86_64-linux-gnu/libm.so.6"
    shutil.copy(library, bundle / "cryptography" / "speedups.so")

    with pytest.raises(TaskFailedError, match=r"OSError: .*speedups\.so"):
        runtime.run(bundle, "load_libraries", str(bundle))


def test_the_signers_bundle_issues_a_valid_certificate(runtime, bundles):
    key = new_key()

    pems = runtime.run(bundles[Handler.SIGNER], "issue_certificate", csr(key))

    authority, certificate = (x509.load_pem_x509_certificate(pem.encode()) for pem in pems)
    certificate.verify_directly_issued_by(authority)
    assert certificate.public_key() == key.public_key()


@pytest.mark.real_etcd
def test_the_backup_functions_bundle_reads_a_real_snapshot(runtime, bundles, snapshot):
    content = runtime.run(bundles[Handler.BACKUP], "read_snapshot", str(snapshot))
    assert content == {"key_count": len(VALUES), "values": VALUES}


@pytest.mark.real_etcd
def test_the_backup_functions_bundle_notices_a_wrong_checksum(runtime, bundles, snapshot, tmp_path):
    corrupt_snapshot = tmp_path / "corrupt.db"
    corrupt_snapshot.write_bytes(snapshot.read_bytes().replace(b"/orders/1", b"/orders/2", 1))

    with pytest.raises(TaskFailedError, match=r"SnapshotError: .*(checksum|SHA-256)"):
        runtime.run(bundles[Handler.BACKUP], "read_snapshot", str(corrupt_snapshot))
