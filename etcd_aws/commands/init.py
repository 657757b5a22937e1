"""Writes the recommended settings for a new cluster. It needs no AWS credentials."""

from __future__ import annotations

import json
import re
import sys
from argparse import BooleanOptionalAction, Namespace
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from boto3.session import Session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cluster.api.recommended import NEW_CLUSTER, PRODUCTION, for_administrator

from ..console import ask, say
from ..errors import CommandError
from ..subcommand import CLUSTER, command, option, switch

_PREFIX = "etcd:"
_QUICK = Config(connect_timeout=2, read_timeout=3, retries={"total_max_attempts": 1})
_NEW_ACCOUNT = {"function_memory_mib": 512}
_FREE_PLAN = {"instance_type": "t4g.small", "size": 1}
"""Three of them would exceed a new account's quota of 5 vCPUs."""
_ANSWERS = {"y": True, "yes": True, "n": False, "no": False}


@command(
    "init",
    "write the recommended settings for a new cluster",
    CLUSTER,
    option(
        "--production", action="store_const", const=True, help="add continuous backup and deletion protection"
    )._replace(one_of="stage"),
    option("--test", dest="production", action="store_const", const=False, help="do not add them (default)")._replace(
        one_of="stage"
    ),
    option("--alarm-email", metavar="ADDRESS", help="who gets the alarms"),
    option("--vpc-id", metavar="ID", help="an existing VPC (default: create one)"),
    option("--new-account", action=BooleanOptionalAction, help="fit into the limits of a new AWS account"),
    option("--admin-role", metavar="ROLE", help="the IAM role that administers etcd and its backups (default: yours)"),
    option("-y", "--yes", action="store_true", help="ask nothing, and take the defaults"),
    switch("--force", "replace the settings that the file already has"),
    examples=["orders", "orders --production --alarm-email you@example.com --admin-role Admin --yes"],
    needs_region=False,
)
def init(session: Session, options: Namespace) -> None:
    is_clone = Path("cdk.json").is_file() and Path("infra/etcd_aws_cdk").is_dir()
    path, asks = Path("cdk.json" if is_clone else "etcd.json"), not options.yes and sys.stdin.isatty()
    try:
        config = json.loads(path.read_bytes()) if is_clone else {}
        context = config.get("context", {})
        if not options.force and (any(key.startswith(_PREFIX) for key in context) if is_clone else path.exists()):
            _agree_to_replace(path, asks=asks)
        settings = _choose(session, options, asks=asks)
        cost = _check(settings)
        if is_clone:
            kept = {key: value for key, value in context.items() if not key.startswith(_PREFIX)}
            config["context"] = {_PREFIX + name: value for name, value in settings.items()} | kept
        path.write_text(json.dumps(config or settings, indent=2) + "\n", encoding="utf-8")
    except (OSError, ValueError) as error:
        raise CommandError(f"{path}: {error}") from error
    say(f"Wrote {path}:\n" + "\n".join(f"  {name}: {json.dumps(value)}" for name, value in settings.items()))
    if "clients" not in settings:
        say("There is no administrator, so nobody can use etcd until you declare a client (docs/users.md).")
    if "alarm_email" not in settings:
        say("Nobody gets the alarms until you set alarm_email.")
    deploy = "npx cdk bootstrap && npx cdk deploy" if is_clone else f"etcd-aws template {settings['cluster_name']}"
    say(f"{cost}\nNext: {deploy}")


def _agree_to_replace(path: Path, *, asks: bool) -> None:
    danger = f"{path} already has settings. If they are those of a running cluster, new ones can damage it"
    if not asks:
        raise CommandError(f"nothing was changed. {danger}. To replace them, add --force")
    if not _ask_yes(f"{danger}. Replace them?"):
        raise CommandError("nothing was changed")


def _choose(session: Session, options: Namespace, *, asks: bool) -> dict[str, Any]:
    """Return the settings. Ask for what no option says."""
    settings: dict[str, Any] = {"cluster_name": options.cluster.strip(), **NEW_CLUSTER}
    _check(settings)

    def add(
        given: str | None, question: str, as_settings: Callable[[str], Mapping[str, Any]], default: str = ""
    ) -> None:
        while given is None and asks:
            answer = ask(f"{question}: ") or default
            try:
                _check({**settings, **(as_settings(answer) if answer else {})})
                given = answer
            except CommandError as error:
                say(str(error))
        if value := (default if given is None else given.strip()):
            settings.update(as_settings(value))

    is_production = _yes_or_no(options.production, "Is it for production?", asks=asks)
    settings |= PRODUCTION if is_production else {}
    add(options.alarm_email, "E-mail address for alarms [none]", lambda address: {"alarm_email": address})
    add(options.vpc_id, "ID of an existing VPC [create one]", lambda vpc: {"vpc_id": vpc})
    if _yes_or_no(options.new_account, "Is the AWS account new, with low limits?", asks=asks):
        settings |= _NEW_ACCOUNT | ({} if is_production else _FREE_PLAN)
    own = _callers_role(session) if options.admin_role is None else ""
    add(options.admin_role, f"IAM role of the administrator [{own or 'none'}]", for_administrator, own)
    return settings


def _yes_or_no(given: bool | None, question: str, *, asks: bool) -> bool:  # noqa: FBT001 - an option's value
    return asks and _ask_yes(question) if given is None else given


def _ask_yes(question: str) -> bool:
    while (answer := ask(f"{question} [y/N]: ").lower() or "n") not in _ANSWERS:
        say("Answer y or n.")
    return _ANSWERS[answer]


def _callers_role(session: Session) -> str:
    """Return the role whose credentials these are; empty without credentials, and for an IAM user."""
    role = ""
    with suppress(BotoCoreError, ClientError):
        caller = session.client("sts", config=_QUICK).get_caller_identity()["Arn"]
        if found := re.search(r":assumed-role/([^/]+)", caller):
            role = found[1]
            role = session.client("iam", config=_QUICK).get_role(RoleName=role)["Role"]["Arn"]  # with its path
    return role


def _check(settings: Mapping[str, Any]) -> str:
    """Return what a cluster with these settings costs.

    Raises:
        CommandError: They cannot be used.
    """
    # Importing the settings would slow down all commands.
    from etcd_aws_cdk.settings.model import SettingsError  # noqa: PLC0415
    from etcd_aws_cdk.settings.rules import read_settings  # noqa: PLC0415

    from ..cost import estimate  # noqa: PLC0415

    try:
        return estimate(read_settings({_PREFIX + name: value for name, value in settings.items()}))
    except SettingsError as error:
        raise CommandError(str(error)) from error
