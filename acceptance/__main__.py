"""``make acceptance`` (docs/contributing/acceptance.md)."""

from __future__ import annotations

import argparse
import os
import signal
import sys

import boto3.session
from botocore.exceptions import BotoCoreError, ClientError

from acceptance.constants import (
    CLEAN_UP_HINT,
    CLONE,
    FIXED,
    FOLDER,
    LARGER,
)
from acceptance.first import First
from acceptance.names import STACK
from acceptance.report import Report, Step
from acceptance.steps import Acceptance
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.recommended import as_context
from etcd_aws_cdk.settings.rules import read_settings

HOURS, INSTANCE, NAT_GATEWAY = 4, 0.0408, 0.05
"""The prices are those of docs/contributing/benchmarks.md#cost."""


def main() -> int:
    """Run all steps and print the report. Return 0 if all have passed."""
    options = _parser().parse_args()
    overrides = {**dict(each.partition("=")[::2] for each in options.context), **FIXED}
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that it cleans up, as after Ctrl-C
    session = boto3.session.Session(region_name=os.environ.get("AWS_REGION"))  # boto3 knows only AWS_DEFAULT_REGION
    try:
        checked = read_settings({**as_context(production=True), **overrides})
        account = session.client("sts").get_caller_identity()["Account"]
    except (SettingsError, BotoCoreError, ClientError) as error:
        sys.exit(f"acceptance: {error}")
    if options.first:
        print(
            f"Account {account}, region {session.region_name}: this tries a small group and three functions, for cents."
        )
        if not options.yes and input("Type yes to go on: ") != "yes":
            return 1
        return answer(First(session, checked))
    cost = HOURS * (LARGER * INSTANCE + NAT_GATEWAY)
    if not options.clean_up:
        print(f"""\
Account {account}, region {session.region_name}: this deploys the stack {STACK}, with a VPC and an etcd cluster.
It breaks the cluster in several ways, restores it, and deletes everything.
This takes about {HOURS} hours and costs about ${cost:.2f}, and some cents for the rest:
{HOURS} hours x (up to {LARGER} m7g.medium x ${INSTANCE} + NAT gateway ${NAT_GATEWAY})""")
    if not (options.yes or options.clean_up) and input("Type yes to go on: ") != "yes":
        return 1
    CLONE.mkdir(parents=True, exist_ok=True)
    it, report = Acceptance(session, overrides), Report()
    if not options.clean_up:
        try_everything(it, report, keep=options.keep)
    if options.keep and not options.clean_up:
        report.lines.append(f"The stack {STACK} costs money. {CLEAN_UP_HINT}")
    else:
        report.run(it.clean_up)
    return _finish(report, "report.txt")


def try_everything(it: Acceptance, report: Report, *, keep: bool) -> None:
    """Run the steps. After one has failed, go on if the cluster is healthy again, or with those that do not need it."""
    with_cluster: list[Step] = [
        it.authenticate,
        it.lose_an_instance,
        it.connect,
        it.end_own_session,
        it.refresh,
        it.change,
        it.patch,
    ]
    with_cluster += [
        it.resize,
        it.roll_back,
        it.stop_and_start,
        it.restore_keys,
        it.wake_the_controller,
        it.export_and_import,
        it.clone,
        it.restore,
    ]
    with_cluster += [it.read_the_ca, it.protect, it.log_with_the_key, it.use_plain_template]
    is_deployed = is_healthy = report.run(it.deploy)
    for step in (it.check_alarms, *with_cluster, it.list_alarms, *([] if keep else [it.destroy])):
        if report.is_interrupted or not (is_healthy if step in with_cluster else is_deployed):
            report.skip(step)
        elif not report.run(step) and step in with_cluster and not report.is_interrupted:
            is_healthy = report.run(it.recover)


def answer(first: First) -> int:
    """Ask AWS what its documentation leaves open, and print the report. Return 0 if there are all answers."""
    report = Report()
    is_created = report.run(first.create)
    for step in first.questions():
        if is_created and not report.is_interrupted:
            report.run(step)
        else:
            report.skip(step)
    report.run(first.clean_up)
    return _finish(report, "first.txt")


def _finish(report: Report, name: str) -> int:
    FOLDER.mkdir(parents=True, exist_ok=True)
    (FOLDER / name).write_text("\n".join([*report.lines, ""]), encoding="utf-8")
    print("", *report.lines, f"\nThis report is in {FOLDER / name}", sep="\n")
    return 0 if report.has_passed else 1


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="acceptance", description="Prove etcd-aws-cluster in your AWS account.")
    parser.add_argument("--first", action="store_true", help="only ask AWS what its documentation leaves open")
    parser.add_argument("--yes", action="store_true", help="do not ask")
    parser.add_argument("--keep", action="store_true", help="delete nothing in the end")
    parser.add_argument("--clean-up", action="store_true", help="only delete what an earlier run has left")
    parser.add_argument("-c", "--context", action="append", default=[], metavar="KEY=VALUE", help="a setting")
    return parser


if __name__ == "__main__":
    sys.exit(main())
