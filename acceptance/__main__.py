"""``make acceptance`` (docs/contributing/acceptance.md)."""

from __future__ import annotations

import argparse
import os
import signal
import sys
from collections.abc import Sequence

import boto3.session
from botocore.exceptions import BotoCoreError, ClientError

from acceptance.account_probes import AccountProbes
from acceptance.boot_probe import BootProbe
from acceptance.clean_up import CLEAN_UP_HINT
from acceptance.credentials import ExpiringCredentialsError, credentials_notice
from acceptance.names import STACK
from acceptance.report import Step, StepReport
from acceptance.settings import FIXED_SETTINGS, LARGER_SIZE
from acceptance.steps import AcceptanceSteps
from acceptance.workspace import BUILD_FOLDER
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.recommended import as_context
from etcd_aws_cdk.settings.rules import read_settings

_FULL_RUN_HOURS = 4
_PROBE_HOURS = 1
_SPARE_HOURS = 1
"""The credentials must outlast the estimate by this much."""

# Dollars per hour, from docs/contributing/benchmarks.md#cost.
_INSTANCE_PRICE = 0.0408
_NAT_GATEWAY_PRICE = 0.05


def main() -> int:
    """Run the selected steps, and print the report. Return 0 if no step failed."""
    options = _parser().parse_args()
    overrides = _parse_context(options.context) | FIXED_SETTINGS
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up, as after Ctrl-C
    session = boto3.session.Session(region_name=os.environ.get("AWS_REGION"))  # boto3 reads only AWS_DEFAULT_REGION

    try:
        settings = read_settings({**as_context(production=True), **overrides})
        account = session.client("sts").get_caller_identity()["Account"]
        if not options.clean_up:
            _announce(session, account, only_probes=options.first)
    except (SettingsError, ExpiringCredentialsError, BotoCoreError, ClientError) as error:
        sys.exit(f"acceptance: {error}")

    if options.clean_up:
        return _clean_up(AccountProbes(session, settings), AcceptanceSteps(session, overrides))
    if not options.yes and input("Type yes to continue: ") != "yes":
        return 1
    if options.first:
        return run_probes(BootProbe(session, overrides), AccountProbes(session, settings))
    return _run_full_test(AcceptanceSteps(session, overrides), keep=options.keep)


def _parse_context(arguments: Sequence[str]) -> dict[str, str]:
    context = {}
    for argument in arguments:
        key, _, value = argument.partition("=")
        context[key] = value
    return context


def _announce(session: boto3.session.Session, account: str, *, only_probes: bool) -> None:
    """Print where the run takes place, what it does and costs, and how long the credentials must last."""
    if only_probes:
        hours = _PROBE_HOURS
        plan = (
            "this boots a cluster of one member, tries a small group and three functions, and deletes everything.\n"
            f"This takes about {hours} hour and costs some cents."
        )
    else:
        hours = _FULL_RUN_HOURS
        cost = hours * (LARGER_SIZE * _INSTANCE_PRICE + _NAT_GATEWAY_PRICE)
        plan = (
            f"this deploys the stack {STACK}, with a VPC and an etcd cluster.\n"
            "It restores the cluster, breaks it in several ways, and deletes everything.\n"
            f"This takes about {hours} hours and costs about ${cost:.2f}, and some cents for the rest:\n"
            f"{hours} hours x (up to {LARGER_SIZE} m7g.medium x ${_INSTANCE_PRICE} + NAT gateway ${_NAT_GATEWAY_PRICE})"
        )

    print(f"Account {account}, region {session.region_name}: {plan}")
    print(credentials_notice(session, hours + _SPARE_HOURS))


def _run_full_test(steps: AcceptanceSteps, *, keep: bool) -> int:
    """Deploy the cluster, run every step that its state allows, and clean up. Return the exit code."""
    report = StepReport()
    is_deployed = report.run(steps.deploy)

    _run_or_skip(report, [steps.check_alarms], can_run=is_deployed)
    _run_while_healthy(report, steps, is_healthy=is_deployed)
    _run_or_skip(report, [steps.list_alarms], can_run=is_deployed)

    if keep:
        report.lines.append(f"The stack {STACK} costs money. {CLEAN_UP_HINT}")
    else:
        _run_or_skip(report, [steps.destroy], can_run=is_deployed)
        report.run(steps.clean_up)
    return _finish(report, "report.txt")


def _run_while_healthy(report: StepReport, steps: AcceptanceSteps, *, is_healthy: bool) -> None:
    """Run the steps that need a healthy cluster. After a failure, skip the rest unless the cluster recovers."""
    # A run may end early, so the most informative steps come first: the restores.
    ordered_steps: list[Step] = [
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
    for step in ordered_steps:
        if report.is_interrupted or not is_healthy:
            report.skip(step)
            continue

        has_passed = report.run(step)
        if not has_passed and not report.is_interrupted:
            is_healthy = report.run(steps.recover)


def run_probes(boot_probe: BootProbe, account_probes: AccountProbes) -> int:
    """Find out what AWS's documentation leaves open, and print the report. Return the exit code."""
    report = StepReport()
    has_booted = report.run(boot_probe.boot)
    _run_or_skip(report, [boot_probe.destroy], can_run=has_booted)
    report.run(boot_probe.clean_up)

    # The cluster is deleted first, because a new account's vCPU quota has no room for both groups.
    if not report.is_interrupted:
        is_created = report.run(account_probes.create)
        _run_or_skip(report, account_probes.steps_with_stack(), can_run=is_created)
        report.run(account_probes.clean_up)
    return _finish(report, "first.txt")


def _clean_up(account_probes: AccountProbes, steps: AcceptanceSteps) -> int:
    """Delete what an earlier run of either kind has left. Return the exit code."""
    report = StepReport()
    report.run(account_probes.clean_up)
    report.run(steps.clean_up)
    return _finish(report, "clean-up.txt")


def _run_or_skip(report: StepReport, steps: Sequence[Step], *, can_run: bool) -> None:
    for step in steps:
        if can_run and not report.is_interrupted:
            report.run(step)
        else:
            report.skip(step)


def _finish(report: StepReport, file_name: str) -> int:
    """Save and print the report. Return the exit code."""
    text = "".join(f"{line}\n" for line in report.lines)
    path = BUILD_FOLDER / file_name
    BUILD_FOLDER.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")

    print(f"\n{text}\nThis report is in {path}")
    return 0 if report.has_passed else 1


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="acceptance", description="Test etcd-aws-cluster in your AWS account.")
    parser.add_argument(
        "--first", action="store_true", help="only boot one member, and probe what AWS's documentation leaves open"
    )
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    parser.add_argument("--keep", action="store_true", help="keep the cluster after the last step")
    parser.add_argument("--clean-up", action="store_true", help="only delete what an earlier run has left")
    parser.add_argument("-c", "--context", action="append", default=[], metavar="KEY=VALUE", help="change a setting")
    return parser


if __name__ == "__main__":
    sys.exit(main())
