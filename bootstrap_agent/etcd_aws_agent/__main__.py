"""The agent's command line."""

from __future__ import annotations

import argparse
import os
import re
import signal
import sys
import time
from collections.abc import Mapping, Sequence
from types import FrameType
from typing import NoReturn

from etcd_aws_agent.aws import Aws, identity
from etcd_aws_agent.certificates import Certificates
from etcd_aws_agent.errors import AgentError, ExitCode, SettingsError
from etcd_aws_agent.plan import Identity
from etcd_aws_agent.run import Agent
from etcd_aws_agent.settings import SETTINGS, Settings

MAX_METADATA_WAIT_S = 30.0
_FIRST_CERTIFICATE_WAIT_S = 10.0  # short, so that a wrong role or signer is noticed soon
_MAX_WATCH_S = 365 * 24 * 3600
_FLAG_ALIASES = {"CERTIFICATE_SIGNER": ["--signer"], "ETCD_PKI_DIR": ["--directory"]}


def log(event: str, **fields: object) -> None:
    """Write one line of key=value pairs to stderr."""
    pairs = [f"{key}={_log_value(str(value))}" for key, value in {"event": event, **fields}.items()]
    print("etcd-aws-agent", *pairs, file=sys.stderr, flush=True)  # noqa: T201


def _log_value(text: str) -> str:
    """Replace control characters with spaces, and quote the value if it would break the key=value format."""
    text = re.sub(r"[\x00-\x1f\x7f]+", " ", text)
    if text and not re.search(r'[\s"=]', text):
        return text
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the agent and return its exit code."""
    options = vars(_parser().parse_args(arguments))
    _unset_empty_aws_variables()

    try:
        overrides = {name: options[name] for name in SETTINGS if options[name]}
        environ = {**os.environ, **overrides}
        if options["command"] == "certificate":
            return _renew_certificate(environ, options["watch"], is_dry_run=options["dry_run"])
        return _configure_etcd(environ, options["watch"], is_dry_run=options["dry_run"])
    except (AgentError, OSError) as error:
        exit_code = error.exit_code if isinstance(error, AgentError) else ExitCode.CANNOT_WRITE
        log("failed", reason=error, exit=int(exit_code))
        return exit_code


def _unset_empty_aws_variables() -> None:
    """Treat empty variables as not set. With an empty AWS_CA_BUNDLE, botocore would trust every certificate."""
    empty_names = [name for name, value in os.environ.items() if name.startswith("AWS_") and not value.strip()]
    for name in empty_names:
        del os.environ[name]


def _configure_etcd(environ: Mapping[str, str], watch_s: float | None, *, is_dry_run: bool) -> int:
    """Get this host's certificates if it needs any, and write its peers file. Return the exit code.

    A dry run only reports what would happen. With `watch_s`, a proxy then keeps updating the file at that interval.
    """
    settings = _read_settings(environ, watch_s)
    instance = _wait_for_identity(settings)
    aws = Aws(instance.region)
    agent = Agent(settings, instance, aws=aws, log=log)
    certificates = Certificates(settings, instance, aws=aws, log=log)

    if is_dry_run:
        certificate_problem = certificates.problem() if settings.has_certificates else None
        return _dry_run(agent, certificate_problem)

    if settings.has_certificates:
        certificates.obtain(settings.deadline_s)
    exit_code = agent.run()

    if watch_s is not None and exit_code is ExitCode.OK:
        signal.signal(signal.SIGTERM, _stop)
        agent.watch(watch_s)
    return exit_code


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        # argparse would exit with 2, which is the agent's exit code for "instance id unknown".
        self.exit(ExitCode.USAGE, f"{self.prog}: {message}\n")


def _parser() -> argparse.ArgumentParser:
    exit_codes = "".join(f"\n{code:>4}  {code.meaning}" for code in ExitCode)
    parser = _Parser(
        prog="etcd-aws-agent",
        usage="%(prog)s [certificate] [--dry-run | --watch SECONDS] [--SETTING VALUE ...]",
        description="Configure etcd on this instance: read the cluster's record and write /etc/sysconfig/etcd-peers.",
        epilog="Each setting is also an environment variable: --cluster-name is CLUSTER_NAME.\n\n"
        f"exit codes:{exit_codes}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "command", nargs="?", choices=["certificate"], help="renew this host's certificate instead of configuring etcd"
    )

    modes = parser.add_mutually_exclusive_group()
    modes.add_argument("--dry-run", action="store_true", help="print what the agent would do, but change nothing")
    modes.add_argument(
        "--watch",
        type=float,
        metavar="SECONDS",
        help="keep running, and every SECONDS update a proxy's peers file or renew the certificate",
    )

    for name, setting in SETTINGS.items():
        default = f" (default: {setting.default})" if setting.default else ""
        flags = [f"--{name.lower().replace('_', '-')}", *_FLAG_ALIASES.get(name, ())]
        parser.add_argument(*flags, dest=name, metavar="VALUE", help=f"{setting.meaning}{default}")
    return parser


def _read_settings(environ: Mapping[str, str], watch_s: float | None) -> Settings:
    """Read the settings, check that `--watch` is allowed with them, and warn of variables that have no effect."""
    settings = Settings(environ)
    if watch_s is not None and not (settings.is_proxy and watch_s >= 1):
        raise SettingsError(
            f"--watch {watch_s:g}; expected at least 1 second, and PROXY_ASG to be set: only a proxy watches the record"
        )
    for name in settings.ignored:
        log("warning", reason=f"{name} is ignored")
    return settings


def _renew_certificate(environ: Mapping[str, str], watch_s: float | None, *, is_dry_run: bool) -> ExitCode:
    """Renew this host's certificate, or a client certificate if the settings name no cluster.

    With `watch_s`, keep renewing it at that interval until the agent is stopped.
    """
    is_client = not (environ.get("CLUSTER_NAME") or environ.get("PROXY_ASG"))
    settings = Settings(environ, is_client=is_client)
    if watch_s is not None and not 1 <= watch_s <= _MAX_WATCH_S:
        raise SettingsError(f"--watch {watch_s:g}; expected seconds from 1 to {_MAX_WATCH_S}")

    if is_client:
        # A client may run outside of EC2, so use instance metadata only if no region is set.
        instance = None
        region = settings.region or _wait_for_identity(settings).region
    else:
        instance = _wait_for_identity(settings)
        region = instance.region

    certificates = Certificates(settings, instance, aws=Aws(region), log=log)
    if is_client and not is_dry_run and certificates.problem():
        certificates.obtain(_FIRST_CERTIFICATE_WAIT_S)  # AWS may throttle clients that start together
    else:
        certificates.renew(is_dry_run=is_dry_run)
    if watch_s is not None:
        signal.signal(signal.SIGTERM, _stop)
        certificates.keep_renewing(watch_s)
    return ExitCode.OK


def _wait_for_identity(settings: Settings) -> Identity:
    """Read this instance's identity from the metadata service, with retries."""
    # This wait is limited even if the agent has no deadline.
    max_wait_s = min(MAX_METADATA_WAIT_S, settings.deadline_s or MAX_METADATA_WAIT_S)
    deadline = time.monotonic() + max_wait_s
    while True:
        try:
            return identity(settings.metadata_endpoint, settings.region)
        except AgentError as error:  # noqa: PERF203 - a retry loop
            # At boot the agent may start before the network.
            if error.exit_code is not ExitCode.METADATA_UNAVAILABLE or time.monotonic() >= deadline:
                raise
            time.sleep(0.5)


def _dry_run(agent: Agent, certificate_problem: str | None) -> int:
    """Log what the agent would do, and print the peers file that it would write. Return the exit code."""
    if certificate_problem:
        log("dry run", would="get certificates", reason=certificate_problem, exit=int(ExitCode.NO_CERTIFICATE))
        return ExitCode.NO_CERTIFICATE

    decision, record = agent.decide()
    text = agent.peers_file(decision, record) if record else ""  # there is a record only if the file would be written
    log(
        "dry run",
        would=decision.action.value,
        reason=decision.reason,
        moves_data_aside=str(decision.moves_data_aside).lower(),
        file=agent.settings.peers_file,
        exit=int(decision.exit_code),
    )
    print(text, end="")  # noqa: T201
    return decision.exit_code


def _stop(_signal_number: int, _frame: FrameType | None) -> NoReturn:
    """Exit on SIGTERM. The agent replaces its files atomically, so it can stop at any moment."""
    sys.exit(ExitCode.OK)


if __name__ == "__main__":
    sys.exit(main())
