"""The example apps: their settings, and the versions that they pin."""

import ast
import json
import re
import subprocess
import sys
import textwrap

import pytest

from etcd_aws_cdk.settings.recommended import NEW_CLUSTER, PRODUCTION, for_administrator
from lab.paths import ROOT
from lab.real_clients.recipes import recipe

EXAMPLES = ROOT / "examples"
SOURCES = {str(file.relative_to(EXAMPLES)): file.read_text("utf-8") for file in sorted(EXAMPLES.rglob("*.py"))}
APPS = {name: source for name, source in SOURCES.items() if "import EtcdCluster" in source}
CONSTRUCT_PAGE = (ROOT / "docs/construct.md").read_text("utf-8")


def clusters_in(source):
    """Return the literal arguments of each EtcdCluster in a program, whose administrator has the role Admin."""
    nodes = ast.walk(ast.parse(source.replace(": ADMIN_ROLE", ': "Admin"').replace("=ADMIN_ROLE", '="Admin"')))
    calls = [node for node in nodes if isinstance(node, ast.Call) and ast.unparse(node.func) == "EtcdCluster"]
    assert calls
    return [
        {
            keyword.arg: ast.literal_eval(keyword.value)
            for keyword in call.keywords
            if isinstance(keyword.value, ast.Constant | ast.List)
        }
        for call in calls
    ]


@pytest.mark.parametrize("name", APPS)
def test_the_examples_have_the_recommended_settings(name):
    release_file = (EXAMPLES / name).with_name("etcd.json")
    release = json.loads(release_file.read_bytes()) if "**RELEASE" in APPS[name] else {}

    for arguments in clusters_in(APPS[name]):
        assert (arguments | release).items() >= NEW_CLUSTER.items()


@pytest.mark.parametrize("source", APPS.values(), ids=list(APPS))
def test_an_administrator_can_connect_to_the_cluster_of_each_example(source):
    for arguments in clusters_in(source):
        assert arguments.items() >= {"session_manager": True, **for_administrator("Admin")}.items()


@pytest.mark.parametrize("source", APPS.values(), ids=list(APPS))
def test_no_example_takes_the_clusters_name_from_the_constructs_id(source):
    for arguments in clusters_in(source):
        assert "cluster_name" in arguments


def test_the_constructs_page_names_the_required_versions():
    oldest_cdk = re.search(r"aws-cdk-lib>=([\d.]+)", (ROOT / "pyproject.toml").read_text("utf-8"))[1]
    nag_major = re.search(r"cdk-nag==(\d+)", (ROOT / "requirements.txt").read_text("utf-8"))[1]

    assert f"`aws-cdk-lib` {oldest_cdk} " in CONSTRUCT_PAGE
    assert nag_major in re.findall(r"cdk-nag\D*(\d+)", CONSTRUCT_PAGE)


def python_blocks(page):
    return [textwrap.dedent(block) for block in re.findall(r"```python\n(.*?) *```", page, re.DOTALL)]


@pytest.mark.parametrize("name", ["README.md", "docs/clients.md", "docs/client-recipes.md"])
def test_the_python_of_a_page_is_that_of_the_examples(name):
    blocks = python_blocks((ROOT / name).read_text("utf-8"))
    examples = [re.sub(r"(?m)^ +", "", source) for source in SOURCES.values()]
    # No example has a service in the cluster's stack, so tests/infra/test_applications.py runs this block.
    service_dependency = recipe("Write the secret to files", "python")

    assert blocks
    for block in set(blocks) - {service_dependency}:
        for paragraph in re.sub(r"(?m)^ +", "", block).split("\n\n"):
            assert any(paragraph in example for example in examples), paragraph


def test_mypy_accepts_the_python_client_and_the_code_of_its_page(tmp_path):
    options = ["--strict", "--ignore-missing-imports", "--no-site-packages", "--python-version=3.14"]
    command = [sys.executable, "-m", "mypy", *options, EXAMPLES / "shop/function"]

    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert result.returncode == 0, result.stdout + result.stderr


def test_the_teams_production_has_the_settings_for_production():
    assignment = re.search(r"^SETTINGS: .*? = (.*?^})", APPS["team/app.py"], re.DOTALL | re.MULTILINE)
    settings = ast.literal_eval(assignment[1])
    assert settings["production"].items() >= PRODUCTION.items()


def test_the_examples_pin_the_tested_versions_of_cdk():
    def npm_packages(folder):
        return json.loads((folder / "package.json").read_bytes())["dependencies"]

    tested = dict(re.findall(r"^([\w-]+)==([\d.]+)", (ROOT / "requirements.txt").read_text("utf-8"), re.MULTILINE))
    tested |= npm_packages(ROOT)

    assert npm_packages(EXAMPLES / "team").items() <= tested.items()
    assert npm_packages(EXAMPLES / "typescript").items() <= tested.items()
    assert f"aws-cdk-lib=={tested['aws-cdk-lib']}\n" in (EXAMPLES / "team/requirements.txt").read_text("utf-8")
