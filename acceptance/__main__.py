"""``make acceptance`` (docs/contributing/acceptance.md)."""

from __future__ import annotations

import argparse
import os
import signal
import sys
from collections.abc import Sequence

import boto3.session
from botocore.exceptions import BotoCoreError, ClientError

from acceptance.boot import Boot
from acceptance.constants import (
    CLEAN_UP_HINT,
    FIXED,
    FOLDER,
    LARGER,
)
from acceptance.credentials import ExpiringCredentialsError, credentials_notice
from acceptance.first import First
from acceptance.names import STACK
from acceptance.report import Report, Step
from acceptance.steps import Acceptance
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.recommended import as_context
from etcd_aws_cdk.settings.rules import read_settings

HOURS, INSTANCE, NAT_GATEWAY = 4, 0.0408, 0.05
"""The prices are those of docs/contributing/benchmarks.md#cost."""
FIRST_HOURS = 1
SPARE_HOURS = 1
"""The credentials must outlast the estimate by this much."""


def main() -> int:
    """Run all steps and print the report. Return 0 if none has failed."""
    options = _parser().parse_args()
    overrides = {**dict(each.partition("=")[::2] for each in options.context), **FIXED}
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that it cleans up, as after Ctrl-C
    session = boto3.session.Session(region_name=os.environ.get("AWS_REGION"))  # boto3 knows only AWS_DEFAULT_REGION
    try:
        settings = read_settings({**as_context(production=True), **overrides})
        account = session.client("sts").get_caller_identity()["Account"]
        if not options.clean_up:
            print(f"Account {account}, region {session.region_name}: {_plan(is_first=options.first)}")
            hours = FIRST_HOURS if options.first else HOURS
            print(credentials_notice(session, hours + SPARE_HOURS))
    except (SettingsError, ExpiringCredentialsError, BotoCoreError, ClientError) as error:
        sys.exit(f"acceptance: {error}")
    if not (options.yes or options.clean_up) and input("Type yes to go on: ") != "yes":
        return 1

    report = Report()
    if options.clean_up:
        report.run(First(session, settings).clean_up)
        report.run(Acceptance(session, overrides).clean_up)
        return _finish(report, "clean-up.txt")
    if options.first:
        return answer(Boot(session, overrides), First(session, settings))

    steps = Acceptance(session, overrides)
    try_everything(steps, report, keep=options.keep)
    if options.keep:
        report.lines.append(f"The stack {STACK} costs money. {CLEAN_UP_HINT}")
    else:
        report.run(steps.clean_up)
    return _finish(report, "report.txt")


def _plan(*, is_first: bool) -> str:
    """Describe what the run does, how long it takes, and what it costs."""
    if is_first:
        return (
            "this boots a cluster of one member, tries a small group and three functions, and deletes everything.\n"
            f"This takes about {FIRST_HOURS} hour and costs some cents."
        )
    cost = HOURS * (LARGER * INSTANCE + NAT_GATEWAY)
    return (
        f"this deploys the stack {STACK}, with a VPC and an etcd cluster.\n"
        "It restores the cluster, breaks it in several ways, and deletes everything.\n"
        f"This takes about {HOURS} hours and costs about ${cost:.2f}, and some cents for the rest:\n"
        f"{HOURS} hours x (up to {LARGER} m7g.medium x ${INSTANCE} + NAT gateway ${NAT_GATEWAY})"
    )


def try_everything(steps: Acceptance, report: Report, *, keep: bool) -> None:
    """Run the steps. After one has failed, go on if the cluster is healthy again, or with those that do not need it."""
    # A run may end early, so the steps that teach the most come first: the restores.
    with_cluster: list[Step] = [
        steps.export_and_import,
        steps.restore,
        steps.clone,
        steps.stop_and_start,
        steps.restore_keys,
        steps.wake_the_controller,
        steps.authenticate,
        steps.invoke_the_example,
        steps.read_boot_logs,
        steps.lose_an_instance,
        steps.connect,
        steps.end_own_session,
        steps.repair_the_hooks,
        steps.refresh,
        steps.change,
        steps.patch,
        steps.resize,
        steps.roll_back,
        steps.read_the_ca,
        steps.protect,
        steps.restore_from_copy,
        steps.log_with_the_key,
        steps.use_plain_template,
    ]
    is_deployed = is_healthy = report.run(steps.deploy)
    for step in (steps.check_alarms, *with_cluster, steps.list_alarms, *([] if keep else [steps.destroy])):
        if report.is_interrupted or not (is_healthy if step in with_cluster else is_deployed):
            report.skip(step)
        elif not report.run(step) and step in with_cluster and not report.is_interrupted:
            is_healthy = report.run(steps.recover)


def answer(boot: Boot, first: First) -> int:
    """Ask AWS what its documentation leaves open, and print the report. Return 0 if there are all answers."""
    report = Report()
    # One after the other, because a new account's quota of vCPUs has no room for both.
    _run_together(report, boot.boot, [boot.destroy], boot.clean_up)
    if not report.is_interrupted:
        _run_together(report, first.create, first.questions(), first.clean_up)
    return _finish(report, "first.txt")


def _run_together(report: Report, create: Step, steps: Sequence[Step], clean_up: Step) -> None:
    """Create something, run the steps that need it, and clean up in any case."""
    is_created = report.run(create)
    for step in steps:
        if is_created and not report.is_interrupted:
            report.run(step)
        else:
            report.skip(step)
    report.run(clean_up)


def _finish(report: Report, name: str) -> int:
    FOLDER.mkdir(parents=True, exist_ok=True)
    (FOLDER / name).write_text("\n".join([*report.lines, ""]), encoding="utf-8")
    print("", *report.lines, f"\nThis report is in {FOLDER / name}", sep="\n")
    return 0 if report.has_passed else 1


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="acceptance", description="Prove etcd-aws-cluster in your AWS account.")
    parser.add_argument(
        "--first", action="store_true", help="only boot one member, and ask AWS what its documentation leaves open"
    )
    parser.add_argument("--yes", action="store_true", help="do not ask")
    parser.add_argument("--keep", action="store_true", help="delete nothing in the end")
    parser.add_argument("--clean-up", action="store_true", help="only delete what an earlier run has left")
    parser.add_argument("-c", "--context", action="append", default=[], metavar="KEY=VALUE", help="a setting")
    return parser


if __name__ == "__main__":
    sys.exit(main())
