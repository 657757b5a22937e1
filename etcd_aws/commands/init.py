"""Writes the recommended settings for a new cluster. It needs no AWS credentials."""

from __future__ import annotations

import json
import re
import sys
from argparse import BooleanOptionalAction, Namespace
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

from boto3.session import Session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError, NoCredentialsError

from etcd_aws_cdk.settings.recommended import NEW_CLUSTER, PRODUCTION, for_administrator

from ..client.clone import is_clone
from ..console import ask, say
from ..errors import CommandError, with_remedy
from ..subcommand import CLUSTER, command, option, switch

_PREFIX = "etcd:"
_SHORT_TIMEOUTS = Config(connect_timeout=2, read_timeout=3, retries={"total_max_attempts": 1})
_NEW_ACCOUNT = {"function_memory_mib": 512}
_FREE_PLAN = {"instance_type": "t4g.small", "size": 1}
"""Three such instances would exceed a new account's quota of 5 vCPUs."""
_ASSUMED_ROLE = re.compile(r":assumed-role/([^/]+)")
_CLUSTER_NAME = re.compile(r'cluster_name"\s*:\s*"\s*([^"]*?)\s*"')
"""The settings file may have comments or syntax errors, so it is searched instead of parsed."""
_ANSWERS = {"y": True, "yes": True, "n": False, "no": False}


@command(
    "init",
    "write the recommended settings for a new cluster",
    CLUSTER,
    option(
        "--production", action="store_const", const=True, help="add continuous backup and deletion protection"
    )._replace(one_of="stage"),
    option(
        "--test",
        dest="production",
        action="store_const",
        const=False,
        help="write settings for a test cluster (default)",
    )._replace(one_of="stage"),
    option("--alarm-email", metavar="ADDRESS", help="where alarms are sent"),
    option("--vpc-id", metavar="ID", help="the VPC of your applications; it cannot change later (default: create one)"),
    option("--new-account", action=BooleanOptionalAction, help="choose settings within a new AWS account's limits"),
    option("--admin-role", metavar="ROLE", help="the IAM role that administers etcd and its backups (default: yours)"),
    option("-y", "--yes", action="store_true", help="use the defaults without asking"),
    switch("--force", "replace the settings that the file already has"),
    examples=["orders", "orders --production --alarm-email you@example.com --admin-role Admin --yes"],
    needs_region=False,
)
def init(session: Session, options: Namespace) -> None:
    """Write the settings to a file, and print the next step.

    In a clone of this project, they go into the context of cdk.json, for ``cdk deploy``. Elsewhere they go into
    etcd.json, for ``etcd-aws template``.
    """
    in_clone = is_clone()
    path = Path("cdk.json" if in_clone else "etcd.json")
    is_interactive = not options.yes and sys.stdin.isatty()

    try:
        config = json.loads(path.read_bytes()) if in_clone else {}
        context = config.get("context", {})
        has_settings = any(key.startswith(_PREFIX) for key in context) if in_clone else path.exists()
        if has_settings and not options.force:
            _agree_to_replace(path, options.cluster.strip(), is_interactive=is_interactive)

        settings = _choose_settings(session, options, is_interactive=is_interactive)
        cost = _validate(settings)

        if in_clone:
            other_context = {key: value for key, value in context.items() if not key.startswith(_PREFIX)}
            config["context"] = _with_prefix(settings) | other_context
        document = config if in_clone else settings
        path.write_text(json.dumps(document, indent=2) + "\n", encoding="utf-8")
    except (OSError, ValueError) as error:
        raise CommandError(f"{path}: {error}") from error

    lines = [f"  {name}: {json.dumps(value)}" for name, value in settings.items()]
    say("\n".join([f"Wrote {path}:", *lines]))
    say("\n".join([*_warnings(settings), cost]))

    profile = f" --profile {options.profile}" if options.profile else ""
    if in_clone:
        say(f"Next: npx cdk bootstrap{profile} && npx cdk deploy{profile}")
    else:
        say(f"Next: etcd-aws template {settings['cluster_name']}{profile}")


def _agree_to_replace(path: Path, cluster: str, *, is_interactive: bool) -> None:
    """Have the user agree to replace this cluster's settings. Never offer to replace another cluster's settings."""
    names = _CLUSTER_NAME.findall(path.read_text(encoding="utf-8", errors="replace"))
    has_only_this_cluster = names == [cluster]
    if not has_only_this_cluster:
        if cluster in names:
            remedy = f"To change {cluster}, edit the file"
        elif path.name == "cdk.json":
            remedy = f"Edit the file, or add {cluster} to it: etcd-aws explain deploy.md#more-than-one-cluster"
        else:
            remedy = f"Edit the file, or run this command in another folder to create {cluster}"
        owners = ", ".join(names) or "another cluster"
        raise CommandError(f"nothing was changed, because {path} has the settings of {owners}. {remedy}")

    danger = f"{path} already has settings for {cluster}. If that cluster is running, new settings can damage it"
    if not is_interactive:
        raise CommandError(f"nothing was changed. {danger}. To replace the settings, add --force")
    if not _ask_yes(f"{danger}. Replace the settings?"):
        raise CommandError("nothing was changed")


def _choose_settings(session: Session, options: Namespace, *, is_interactive: bool) -> dict[str, Any]:
    """Return the settings. In a terminal, prompt for each value that no option has set."""
    settings: dict[str, Any] = {"cluster_name": options.cluster.strip(), **NEW_CLUSTER}
    _validate(settings)  # reject an invalid name before asking any question

    def add(
        option_value: str | None, question: str, as_settings: Callable[[str], Mapping[str, Any]], default: str = ""
    ) -> None:
        """Add the settings for an option's value, the user's answer, or the default. An empty value adds nothing."""
        if option_value is not None:
            value = option_value.strip()
        elif is_interactive:
            value = _ask_until_valid(question, default, settings, as_settings).strip()
        else:
            value = default

        if value:
            settings.update(as_settings(value))

    is_production = _yes_or_no(options.production, "Is it for production?", is_interactive=is_interactive)
    if is_production:
        settings |= PRODUCTION

    add(options.alarm_email, "E-mail address for alarms [none]", lambda address: {"alarm_email": address})
    vpc_question = "ID of the VPC in which your applications run. This cannot change later [create a new VPC]"
    add(options.vpc_id, vpc_question, lambda vpc: {"vpc_id": vpc})

    if _yes_or_no(options.new_account, "Is the AWS account new, with low limits?", is_interactive=is_interactive):
        settings |= _NEW_ACCOUNT
        if not is_production:
            settings |= _FREE_PLAN  # one small instance, which AWS's free plan allows

    own_role = _callers_role(session) if options.admin_role is None else None
    role_question = f"IAM role of the administrator [{own_role or 'none'}]"
    add(options.admin_role, role_question, for_administrator, default=own_role or "")
    has_administrator = "clients" in settings
    if has_administrator:  # replace the role's name with its ARN, which includes the role's path
        _validate(settings)
        admin_role = settings["backup_operator_role"]  # for_administrator has stored the role there
        role_arn = _role_arn(session, admin_role)
        settings |= for_administrator(role_arn)
    return settings


def _ask_until_valid(
    question: str, default: str, settings: Mapping[str, Any], as_settings: Callable[[str], Mapping[str, Any]]
) -> str:
    """Repeat a question until the answer is valid together with the settings so far, and return that answer."""
    while True:
        answer = ask(f"{question}: ") or default
        try:
            new_settings = as_settings(answer) if answer else {}
            _validate({**settings, **new_settings})
        except CommandError as error:
            say(str(error))
        else:
            return answer


def _warnings(settings: Mapping[str, Any]) -> Iterator[str]:
    """Yield the consequences of what the settings leave out."""
    has_administrator = "clients" in settings
    if not has_administrator:
        yield (
            "There is no administrator, so nobody can read or write keys, or export a backup. "
            "Run this command again with --force --admin-role ROLE, or declare a client (docs/users.md)."
        )
    if "vpc_id" not in settings:
        yield (
            "The cluster gets a new VPC, which applications in other VPCs cannot reach (docs/network.md). "
            "To use their VPC, set vpc_id before you deploy: it cannot change later."
        )
    if "alarm_email" not in settings:
        yield "Nobody gets the alarms until you set alarm_email."

    # init sets the functions' memory only for a new account, and the instance type only for a test cluster in one.
    is_new_account = "function_memory_mib" in settings
    has_free_plan_instances = "instance_type" in settings
    if not is_new_account:
        yield (
            "Some new AWS accounts limit Lambda's memory. If the deployment fails because of MemorySize, set "
            "function_memory_mib to 512."
        )
    elif not has_free_plan_instances:
        yield (
            "If the account is on AWS's free plan, upgrade it to the paid plan before you deploy. "
            "The free plan cannot launch these instances (docs/limits.md#new-accounts)."
        )


def _yes_or_no(option_value: bool | None, question: str, *, is_interactive: bool) -> bool:  # noqa: FBT001 - an option's value
    """Return the option's value if it was set. Otherwise prompt for it in a terminal. The default is no."""
    if option_value is not None:
        return option_value
    return is_interactive and _ask_yes(question)


def _ask_yes(question: str) -> bool:
    while True:
        answer = ask(f"{question} [y/N]: ").lower() or "n"
        if answer in _ANSWERS:
            return _ANSWERS[answer]
        say("Answer y or n.")


def _callers_role(session: Session) -> str | None:
    """Return the name of the IAM role that the session has assumed. If there is none, print why."""
    try:
        caller = session.client("sts", config=_SHORT_TIMEOUTS).get_caller_identity()["Arn"]
    except (BotoCoreError, ClientError) as error:
        say(f"Cannot find your IAM role: {with_remedy(error)}")
        return None

    if assumed_role := _ASSUMED_ROLE.search(caller):
        return assumed_role[1]
    say(f"You are signed in as {caller}, which is not an IAM role. Only roles get certificates for etcd.")
    return None


def _role_arn(session: Session, role: str) -> str:
    """Return a role's ARN, which includes its path. If the role cannot be looked up, print why and return it as is."""
    if ":role/" in role:
        return role

    assumed_role = _ASSUMED_ROLE.search(role)
    name = assumed_role[1] if assumed_role else role.rpartition("/")[2]
    try:
        arn = session.client("iam", config=_SHORT_TIMEOUTS).get_role(RoleName=name)["Role"]["Arn"]
    except NoCredentialsError:
        reason = "there are no AWS credentials"
    except (BotoCoreError, ClientError) as error:
        reason = str(error)
    else:
        # An assumed role may belong to another account. Then IAM has only found a role with the same name.
        is_in_another_account = assumed_role and arn.split(":")[4] not in role  # field 4 of an ARN is the account
        return role if is_in_another_account else arn

    say(f"Cannot look up the role {name}: {reason}")
    say("The deployment fails if this role does not exist. If the role has an IAM path, give its ARN instead.")
    return role


def _with_prefix(settings: Mapping[str, Any]) -> dict[str, Any]:
    return {_PREFIX + name: value for name, value in settings.items()}


def _validate(settings: Mapping[str, Any]) -> str:
    """Validate the settings, and return the cost estimate for a cluster that has them.

    Raises:
        CommandError: The settings are invalid.
    """
    # Importing the settings would slow down all commands.
    from etcd_aws_cdk.settings.model import SettingsError  # noqa: PLC0415
    from etcd_aws_cdk.settings.rules import read_settings  # noqa: PLC0415

    from ..cost import estimate  # noqa: PLC0415

    try:
        return estimate(read_settings(_with_prefix(settings)))
    except SettingsError as error:
        raise CommandError(str(error)) from error
