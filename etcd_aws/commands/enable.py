"""Enables a controller that was disabled by hand, and runs it once."""

from __future__ import annotations

import json
from argparse import Namespace
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, NamedTuple

from boto3.session import Session

from etcd_aws_cluster.api.handlers import Handler

from ..client.functions import Function
from ..client.pause import current_pause
from ..client.retries import make_change, retry
from ..console import say
from ..errors import CommandError, NotFoundError
from ..subcommand import CLUSTER, command


class _Disabled(NamedTuple):
    """A setting that keeps the controller from running, and the call that undoes it."""

    description: str
    enable: Callable[[], object]


@command("enable", "enable a controller that somebody has disabled, and run it once", CLUSTER, aliases=["switch-on"])
def enable(session: Session, options: Namespace) -> None:
    cluster = options.cluster
    function_name = _find_controller(session, cluster)

    disabled_parts = list(_disabled_parts(session, function_name))
    for part in disabled_parts:
        make_change(part.enable, options.clock, cluster)
        say(f"{part.description}. It is enabled again.")
    if not disabled_parts:
        say("Nothing was disabled.")

    read_pause = partial(current_pause, session.client("ssm"), cluster, options.clock)
    if pause := retry(read_pause, options.clock):
        say(f"{cluster} is {pause}. To end the pause: etcd-aws resume {cluster}")

    controller = Function(session, function_name, options.clock)
    controller.invoke()
    say(f"The controller has run: {_outcome_of_run(controller.log)}")


def _find_controller(session: Session, cluster: str) -> str:
    """Return the name of the controller's function. CloudFormation generates that name, so search by handler."""
    for page in session.client("lambda").get_paginator("list_functions").paginate():
        for function in page["Functions"]:
            variables = function.get("Environment", {}).get("Variables", {})
            if function.get("Handler") == Handler.CONTROLLER and _cluster_of(variables) == cluster:
                return str(function["FunctionName"])
    raise NotFoundError(
        f"found no controller function for {cluster} in {session.region_name}. Check the name and the region, or "
        "deploy the stack"
    )


def _cluster_of(variables: Mapping[str, str]) -> str:
    """Return the cluster's name from a function's environment variables, or an empty string if they have none."""
    try:
        return str(json.loads(variables.get("SETTINGS", ""))["cluster_name"])
    except (ValueError, KeyError, TypeError):
        return ""


def _disabled_parts(session: Session, function: str) -> Iterator[_Disabled]:
    """Yield the disabled parts of the controller: its function, its queue, or its rules (see parts/controller.py).

    Raises:
        CommandError: No rule sends events to the controller any more.
    """
    functions = session.client("lambda")
    events = session.client("events")

    concurrency = functions.get_function_concurrency(FunctionName=function).get("ReservedConcurrentExecutions")
    if concurrency == 0:
        yield _Disabled(
            f"The function {function} cannot run, because its reserved concurrency is 0",
            partial(functions.delete_function_concurrency, FunctionName=function),
        )

    mappings = functions.list_event_source_mappings(FunctionName=function)["EventSourceMappings"]
    for mapping in mappings:
        if mapping["State"] in {"Disabled", "Disabling"}:
            yield _Disabled(
                f"The function {function} does not read its queue",
                partial(functions.update_event_source_mapping, UUID=mapping["UUID"], Enabled=True),
            )

    queues = {mapping["EventSourceArn"] for mapping in mappings}
    rules = [rule for queue in queues for rule in events.list_rule_names_by_target(TargetArn=queue)["RuleNames"]]
    if not rules:
        raise CommandError(
            f"somebody has deleted the triggers of the function {function}. To recreate them, see "
            "docs/change-a-setting.md#undo-manual-changes"
        )
    for rule in rules:
        if events.describe_rule(Name=rule)["State"] == "DISABLED":
            yield _Disabled(f"The rule {rule} sends no events", partial(events.enable_rule, Name=rule))


def _outcome_of_run(log: str) -> str:
    """Return the decision or the error that the controller logged at the end of its run."""
    for line in reversed(log.splitlines()):
        try:
            entry: Any = json.loads(line)
        except ValueError:
            continue
        if isinstance(entry, dict) and (entry.get("decision") or entry.get("error")):
            values = [entry.get(key) for key in ("decision", "reason", "detail", "error")]
            return " ".join(str(value) for value in values if value)
    return "see its log"
