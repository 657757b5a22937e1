"""What is put into the function's bundle."""

import importlib
import re
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple
from unittest.mock import Mock

import aws_cdk as cdk
import pytest
from aws_cdk import aws_ec2 as ec2
from aws_cdk.assertions import Template

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import Settings
from etcd_aws_cdk.support.bundling import build_code, compile_for, function_code
from lab.paths import ROOT
from tests.support.templates import ATTACHED, SOMEWHERE, make_app, make_stack, properties_of

SOURCE = ROOT / "lambda_src"


@pytest.mark.parametrize("bundle", ["requirements", "requirements-signer"])
def test_the_lock_file_is_up_to_date(bundle: str) -> None:
    named, locked = (
        set(re.findall(r"^([a-z0-9-]+)(?:\[\w+\])?(==\S+)", (SOURCE / name).read_text("utf-8"), re.MULTILINE))
        for name in (f"{bundle}.txt", f"{bundle}.lock")
    )
    assert named
    assert named <= locked, "run: make lock"


def test_compiled_code_is_used_even_if_its_source_is_newer(tmp_path: Path) -> None:
    (tmp_path / "some.py").write_text("print('compiled')\n", encoding="utf-8")
    compile_for(f"python{sys.version_info.major}.{sys.version_info.minor}", tmp_path)
    (tmp_path / "some.py").write_text("print('source')\n", encoding="utf-8")

    ran = subprocess.run(
        [sys.executable, "-c", "import some"], cwd=tmp_path, capture_output=True, text=True, check=True
    )
    assert ran.stdout == "compiled\n"


def test_a_launcher_without_its_python_is_ignored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stand_in = tmp_path / "python9.98"
    stand_in.write_text("#!/bin/sh\nexit 127\n", encoding="utf-8")
    stand_in.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))

    assert not compile_for("python9.98", tmp_path)


def test_a_missing_python_is_reported_once_for_all_bundles(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("PATH", str(tmp_path))

    compile_for("python9.97", tmp_path / "functions")
    compile_for("python9.97", tmp_path / "signer")

    assert capsys.readouterr().err.count("python9.97 is not installed") == 1


def test_a_python_that_only_uv_can_find_compiles_the_code(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    runtime = f"python{sys.version_info.major}.{sys.version_info.minor}"
    (tmp_path / "some.py").touch()
    (tmp_path / "uv").symlink_to(Path(sys.executable).with_name("uv"))
    with monkeypatch.context() as patch:
        patch.setenv("PATH", str(tmp_path))
        patch.setenv("VIRTUAL_ENV", sys.prefix)
        patch.setattr(
            "etcd_aws_cdk.support.bundling.sys", SimpleNamespace(version_info=SimpleNamespace(major=9, minor=98))
        )
        assert compile_for(runtime, tmp_path)
    assert list(tmp_path.glob("__pycache__/some.*.pyc"))


def bundled(source: Path, out: Path) -> str:
    """Bundle ``source`` as a function's code, and return the name of the result."""
    stack = cdk.Stack(cdk.App(outdir=str(out)), "Stack")
    location = function_code(source, "requirements.lock", Settings(), stack=stack).bind(stack).s3_location
    assert location
    return location.object_key


class Assembly(NamedTuple):
    """A stack's template, and the S3 keys of the code that CDK would upload for it."""

    template: dict
    uploaded_keys: set[str]

    @property
    def function_keys(self):
        functions = properties_of(self.template, "AWS::Lambda::Function").values()
        return {properties["Code"]["S3Key"] for properties in functions}


def assembly_of(stack):
    template = Template.from_stack(stack).to_json()
    manifest = Path(cdk.Stage.of(stack).outdir, f"{stack.artifact_id}.assets.json").read_text()
    return Assembly(template, set(re.findall(r'"objectKey": "([^"]+\.(?:zip|pyz))"', manifest)))


def synthesize_shop(bundled_stack):
    """Synthesize the stack "Shop", with a cluster and the example's function. Its VPC is in "Network"."""
    app = make_app({"aws:cdk:bundling-stacks": [bundled_stack]})
    vpc = ec2.Vpc(cdk.Stack(app, "Network"), "Vpc")
    stack = cdk.Stack(app, "Shop")
    EtcdCluster(stack, "orders", vpc=vpc, monitoring=False)
    importlib.import_module("shop_function").ShopFunction(stack, "Function", vpc=vpc)
    return assembly_of(stack)


def test_unbundled_code_reaches_no_function_and_never_has_the_key_of_the_real_code(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "examples/shop")
    # pip is slow, and the keys do not depend on what it installs. The agent keeps pip, because tests share its cache.
    for module in ("etcd_aws_cdk.support.bundling", "shop_function"):
        monkeypatch.setattr(f"{module}.subprocess", Mock())

    real = synthesize_shop(bundled_stack="Shop")
    unbundled = synthesize_shop(bundled_stack="Network")

    assert len(real.uploaded_keys) == 4, "the functions, the signer, the agent and the example"
    assert real.function_keys < real.uploaded_keys
    assert real.uploaded_keys.isdisjoint(unbundled.uploaded_keys)
    assert unbundled.function_keys.isdisjoint(real.uploaded_keys | unbundled.uploaded_keys)


def test_unbundled_code_reaches_no_function_of_an_attached_stack():
    unbundled = assembly_of(make_stack(ATTACHED, env=SOMEWHERE))

    assert unbundled.uploaded_keys
    assert unbundled.function_keys.isdisjoint(unbundled.uploaded_keys)


def test_the_bundle_changes_only_with_its_sources(tmp_path: Path) -> None:
    source = tmp_path / ".venv" / "src"  # as in an installed package
    package = source / "package"
    (package / "__pycache__").mkdir(parents=True)
    (source / "requirements.lock").write_text("", encoding="utf-8")
    (package / "__init__.py").write_text("", encoding="utf-8")
    (package / "__pycache__" / "stale.pyc").write_text("", encoding="utf-8")
    (package / ".DS_Store").touch()
    first = bundled(source, tmp_path / "one")
    (folder,) = (tmp_path / "one").glob(f"asset.{first.removesuffix('.zip')}")
    # The compiled file is there only if this machine has the runtime's Python.
    files = [path for path in folder.rglob("*") if path.is_file() and not path.match("__init__.*.pyc")]
    assert files == [folder / "package" / "__init__.py"]

    (package / "__pycache__" / "another.pyc").write_text("", encoding="utf-8")
    (source / ".DS_Store").touch()
    assert bundled(source, tmp_path / "two") == first
    (package / "__init__.py").write_text("changed = True", encoding="utf-8")
    assert bundled(source, tmp_path / "three") != first


def test_packages_are_bundled_although_pip_is_set_to_install_for_the_user(tmp_path, monkeypatch):
    (tmp_path / "pip.conf").write_text("[global]\nuser = true\n")
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
    source = tmp_path / "src"
    source.mkdir()
    (source / "requirements.lock").touch()
    (source / "handler.py").touch()

    build_code(tmp_path / "bundle", source, "requirements.lock", Settings())

    assert (tmp_path / "bundle/handler.py").exists()
