"""Finds code that no unit test checks, with mutmut: ``python -m tools.mutants guard users``."""

import argparse
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Sequence
from configparser import ConfigParser
from pathlib import Path
from typing import Final, NamedTuple

ROOT: Final = Path(__file__).parents[1]
FOLDER: Final = ROOT / "build" / "mutants"


class Area(NamedTuple):
    """Source files, and the unit tests that have to notice a change in them.

    Attributes:
        sources: Patterns that begin with the package.
        tests: Paths below ``tests/unit``.
        test_filter: An expression for pytest's ``-k``.
        type_checked: A package in which mutants that mypy rejects are not run.
    """

    sources: Sequence[str]
    tests: Sequence[str]
    test_filter: str | None = None
    type_checked: str | None = None


AREAS: Final = {
    "core": Area(
        ["etcd_aws_cluster/core/**/*.py"],
        [
            "core",
            "controller/tasks/test_hash_check.py",
            "controller/tasks/test_users.py",
            "controller/test_execute.py",
        ],
        type_checked="etcd_aws_cluster/core",
    ),
    "backup": Area(
        [
            "etcd_aws_cluster/api/snapshots.py",
            "etcd_aws_cluster/backup/comparison.py",
            "etcd_aws_cluster/backup/divergence.py",
            "etcd_aws_cluster/backup/final.py",
            "etcd_aws_cluster/backup/restores.py",
            "etcd_aws_cluster/backup/saving.py",
            "etcd_aws_cluster/backup/unfenced.py",
            "etcd_aws_cluster/buckets/chain.py",
        ],
        [
            "api/test_snapshots.py",
            "backup",
            "buckets/test_chain.py",
            "buckets/test_metadata.py",
            "command/client/test_backups.py",
            "core/rules/test_scale_to_zero.py",
            "core/rules/test_corruption.py",
            "status/test_backups.py",
        ],
    ),
    "backup-handler": Area(["etcd_aws_cluster/backup/function.py"], ["backup"]),
    "ownership": Area(
        ["etcd_aws_cluster/buckets/metadata.py"], ["backup", "buckets/test_metadata.py", "status/test_backups.py"]
    ),
    "guard": Area(
        [
            "etcd_aws_cluster/deployment/guard/checks.py",
            "etcd_aws_cluster/deployment/guard/deletion.py",
            "etcd_aws_cluster/deployment/guard/facts.py",
            "etcd_aws_cluster/deployment/guard/handler.py",
            "etcd_aws_cluster/deployment/guard/properties.py",
            "etcd_aws_cluster/deployment/guard/quota.py",
        ],
        ["deployment/guard"],
    ),
    "users": Area(
        ["etcd_aws_cluster/core/access/users.py", "etcd_aws_cluster/controller/tasks/users.py"],
        ["controller/tasks/test_users.py"],
    ),
    "repair": Area(
        ["etcd_aws_cluster/history/*.py", "etcd_aws_cluster/repair/*.py"],
        ["api/test_key_names.py", "command/commands/repair_record", "history", "repair"],
    ),
    "transfer": Area(
        ["etcd_aws/client/transfer.py"],
        [
            "command/client/test_transfer_choice.py",
            "command/client/test_transfer.py",
            "command/files/test_unpack.py",
            "command/client/test_transfer_with_unreliable_aws.py",
        ],
        test_filter="not (bomb or damaged_archive or any_other_file or in_the_manual)",  # these test unpack.py
    ),
    "restore": Area(
        [
            "etcd_aws/commands/destroy/final_data.py",
            "etcd_aws/commands/restore/*.py",
            "etcd_aws_cluster/api/loss.py",
            "etcd_aws_cluster/api/restore.py",
            "etcd_aws_cluster/core/observation/restore_request.py",
            "etcd_aws_cluster/core/rules/restore_checks.py",
            "etcd_aws_cluster/core/rules/restoring.py",
        ],
        [
            "command/client/test_group.py",
            "command/client/test_ready.py",
            "command/commands/status/test_restore_requester.py",
            "command/client/test_stop_watch.py",
            "command/commands/destroy",
            "command/commands/restore",
            "command/commands/test_refresh.py",
            "command/commands/test_start.py",
            "command/commands/test_stop.py",
            "core/rules/test_lingering_instances.py",
            "core/rules/test_restoring.py",
            "core/rules/test_restore_checks.py",
            "core/rules/test_restoring_when_stalled.py",
        ],
    ),
    "restore-keys": Area(["etcd_aws/commands/restore_keys/*.py"], ["command/commands/restore_keys/test_command.py"]),
}

_SETTINGS: Final = {
    "source_paths": ["src"],  # the only folder name that mutmut removes from the names of modules
    "also_copy": ["docs"],  # tests/world.py checks each transition against the diagram of the stages
    # The second pattern is for calls that only write to the log.
    "do_not_mutate_patterns": [r"assert_never\(", r"logger\.\w+\("],
    # Another mutation changes each string already.
    "disable_mutation_types": ["string.lower", "string.upper"],
    # Each mutant starts pytest again. tests/conftest.py and the other plugins would take longer than most tests.
    "pytest_add_cli_args": [
        "--confcutdir=tests/unit",
        "--disable-plugin-autoload",
        "-ppytest_socket",
        "-ppytest_timeout",
        "-pno:unraisableexception",
        "--tb=line",
    ],
}
_DECORATED_HANDLER: Final = re.compile(r"^((?:@[\w.]+\n)+)(?=def handle\()", re.MULTILINE)


def expose_handler(source: str) -> str:
    """Return a module that applies its handler's decorators at the end, because mutmut skips decorated functions."""
    match = _DECORATED_HANDLER.search(source)
    if match is None:
        return source
    calls = [f"handle = {decorator.removeprefix('@')}(handle)\n" for decorator in reversed(match[1].split())]
    return source[: match.start()] + source[match.end() :] + "".join(calls)


def prepare(area: Area, folder: Path) -> None:
    """Create a folder with a copy of the sources, in which mutmut can run."""
    shutil.rmtree(folder, ignore_errors=True)
    for package in (ROOT / "lambda_src" / "etcd_aws_cluster", ROOT / "etcd_aws"):
        shutil.copytree(package, folder / "src" / package.name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("docs", "tests", "pyproject.toml"):
        (folder / name).symlink_to(ROOT / name)

    # mutmut gets the files' names, because in its own patterns ** does not match the files of the top folder.
    sources = sorted(path for pattern in area.sources for path in (folder / "src").glob(pattern))
    for path in sources:
        path.write_text(expose_handler(path.read_text(encoding="utf-8")), encoding="utf-8")

    settings = _SETTINGS | {
        "only_mutate": [str(path.relative_to(folder)) for path in sources],
        "pytest_add_cli_args_test_selection": [f"tests/unit/{path}" for path in area.tests],
    }
    if area.test_filter:
        settings["pytest_add_cli_args_test_selection"] += ["-k", area.test_filter]
    if area.type_checked:
        mypy = ["mypy", f"src/{area.type_checked}", "--output=json", "--disable-error-code=unused-ignore"]
        settings["type_check_command"] = mypy
    config = ConfigParser()
    config["mutmut"] = {name: "\n".join(values) for name, values in settings.items()}
    with (folder / "setup.cfg").open("w", encoding="utf-8") as file:
        config.write(file)


def report(name: str) -> str:
    """Return the mutants of an area that no test has noticed, and the totals."""
    command = ["mutmut", "results", "--all", "true"]
    output = subprocess.run(command, cwd=FOLDER / name, capture_output=True, text=True, check=True).stdout
    results = dict(line.strip().split(": ") for line in output.splitlines())

    unnoticed = [f"{mutant}: {result}" for mutant, result in results.items() if result in {"survived", "no tests"}]
    totals = ", ".join(f"{count} {result}" for result, count in Counter(results.values()).most_common())
    return "\n".join([*unnoticed, f"{name}: {totals}"])


def main() -> int:
    """Run mutmut on each area, and print the reports."""
    parser = argparse.ArgumentParser(prog="python -m tools.mutants", description=__doc__)
    parser.add_argument("areas", nargs="*", metavar="AREA", help=f"by default all: {', '.join(AREAS)}")
    names = parser.parse_args().areas or list(AREAS)
    for name in names:
        if name not in AREAS:
            parser.error(f"unknown area {name!r}, expected one of: {', '.join(AREAS)}")

    for name in names:
        prepare(AREAS[name], FOLDER / name)
        if exit_code := subprocess.run(
            ["mutmut", "run", "--max-children", "1"], cwd=FOLDER / name, check=False
        ).returncode:
            return exit_code

    for name in names:
        print(report(name))
    return 0


if __name__ == "__main__":
    sys.exit(main())
