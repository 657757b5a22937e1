"""mypy reads only the parts of aws_cdk that pyproject.toml lists. It would accept any use of another one."""

import re
import tomllib

from lab.paths import ROOT


def test_mypy_reads_each_service_of_aws_cdk_that_is_imported() -> None:
    overrides = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["tool"]["mypy"]["overrides"]
    (listed,) = (each["module"] for each in overrides if each.get("follow_imports") == "normal")
    folders = ("acceptance", "examples", "infra", "lab", "tests")
    files = [path for folder in folders for path in (ROOT / folder).rglob("*.py")]
    sources = "\n".join(path.read_text("utf-8") for path in files)
    imported = {
        f"aws_cdk.{name}" for name in re.findall(r"^ *from aws_cdk(?: import |\.)(aws_\w+)", sources, re.MULTILINE)
    }
    assert imported == {each for each in listed if each.startswith("aws_cdk.aws_")}
