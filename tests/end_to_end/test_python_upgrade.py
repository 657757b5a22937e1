"""The older Lambda runtime, and the upgrade of a clone that was installed with an older Python."""

import json
import shutil
import sys
from pathlib import Path

import pytest

from lab import Lab
from lab.clients import Clients
from lab.deployment import create_toolkit_stack, function_platform
from lab.etcds import Etcds
from lab.paths import CACHE, ETCDS, ROOT
from lab.settings import with_lab_client
from lab.setup import ministack_python
from tests.end_to_end.terminal import Terminal
from tests.end_to_end.workstation import UPGRADE, Workstation
from tests.support.host_pythons import find_python
from tests.support.lab_harness import SETTINGS, LabHarness
from tests.support.released_stacks import RELEASED_STACKS
from tests.support.releases import commits
from tools import function_python
from tools.function_python import OLDER_RUNTIME, RUNTIME

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(1500)]


def runtimes(lab):
    return {function["Runtime"] for function in lab.client("lambda").list_functions()["Functions"]}


def test_a_cluster_runs_on_the_older_runtime_and_moves_to_the_default_with_its_member(tmp_path):
    settings = SETTINGS | {"etcd:size": "1"}
    with Lab(tmp_path) as lab:
        lab.deploy(settings | {"etcd:function_runtime": OLDER_RUNTIME})
        LabHarness(lab).settle(1)
        lab.etcdctl.run("put", "orders", "kept")
        assert json.loads(lab.etcd_aws("backup", "--output", "json"))
        assert "is healthy" in lab.etcd_aws("status")
        assert runtimes(lab) == {OLDER_RUNTIME}
        instances = set(lab.instances())

        lab.deploy(settings)
        LabHarness(lab).settle(1)

        assert runtimes(lab) == {RUNTIME}
        assert set(lab.instances()) == instances
        assert lab.etcdctl.run("get", "orders", "--print-value-only").strip() == "kept"


@pytest.fixture
def user(tmp_path):
    """A user with a clone of 0.20.0, which was installed with Python 3.11, or else with the older runtime's Python."""
    user = Workstation(tmp_path, with_cdk=True, history=ROOT)
    user.run(f"git clone ADDRESS . && git reset --hard {commits()['0.20.0']}")
    (user.folder / ".cache").symlink_to(CACHE)
    user.run(f"make install PYTHON={find_python('3.11') or function_python.install()}")
    yield user
    shutil.rmtree(user.folder)


def python_of(user):
    return user.run(".venv/bin/python -c 'import sys; print(sys.version_info[:2])'").strip()


def test_a_clone_with_an_older_python_upgrades_and_goes_back_under_writes(user, tmp_path):
    settings = with_lab_client(RELEASED_STACKS["newest"].check_out(tmp_path / "release"))
    settings["etcd:function_architecture"] = function_platform()["etcd:function_architecture"]
    ministack_python(older_runtime=True)
    assert python_of(user) != str(sys.version_info[:2])

    with Lab(tmp_path / "lab") as lab:
        lab._make_roles()
        lab.state.cluster = "etcd"
        create_toolkit_stack(lab.client("cloudformation"))
        Etcds(lab.directory / ETCDS).fetch(settings)
        config = json.loads((user.folder / "cdk.json").read_bytes())
        config["context"] |= settings | {"etcd:vpc_cidr": lab.state.cidr}
        (user.folder / "cdk.json").write_text(json.dumps(config, indent=2))
        user.run("git commit -m Settings cdk.json && git tag before-upgrade")
        # The CDK CLI starts the system's python3, because .venv is not on this PATH.
        terminal = Terminal(lab, user.folder, python=Path("/usr/bin"), cdk_defaults={"requireApproval": "never"})

        def deploy():
            lab.use_sources(user.folder)
            terminal.run("npx cdk deploy")
            LabHarness(lab).settle(3)
            terminal.run(".venv/bin/etcd-aws backup etcd")

        deploy()
        assert runtimes(lab) == {OLDER_RUNTIME}

        with Clients(lab.client_urls, lab.tls) as clients:
            user.run(UPGRADE["A clone"])
            assert python_of(user) == str(sys.version_info[:2])
            deploy()
            assert runtimes(lab) == {RUNTIME}

            user.run("git checkout before-upgrade && make install")
            deploy()
            assert runtimes(lab) == {OLDER_RUNTIME}

        assert clients.history.writes
        assert clients.problems() == []
