"""What ``etcd-aws enable`` cannot repair. The rest is tested in the lab."""

from __future__ import annotations

import json
from typing import Any

import pytest

from etcd_aws.commands.enable import _disabled_parts, _outcome_of_run
from etcd_aws.errors import CommandError
from tests.unit.aws.stubs import SESSION, scripted

QUEUE = "arn:aws:sqs:eu-west-1:123456789012:controller.fifo"


@pytest.mark.parametrize("mappings", [[], [{"UUID": "1" * 36, "State": "Enabled", "EventSourceArn": QUEUE}]])
def test_enable_fails_if_the_controllers_trigger_was_deleted(
    monkeypatch: pytest.MonkeyPatch, mappings: list[Any]
) -> None:
    clients: Any = {name: SESSION.client(name) for name in ("lambda", "events")}
    monkeypatch.setattr(SESSION, "client", clients.get)
    with scripted(clients["lambda"]) as functions, scripted(clients["events"]) as events:
        functions.add_response("get_function_concurrency", {})
        functions.add_response("list_event_source_mappings", {"EventSourceMappings": mappings})
        if mappings:
            events.add_response("list_rule_names_by_target", {"RuleNames": []}, {"TargetArn": QUEUE})
        with pytest.raises(CommandError, match=r"deleted the triggers.*undo-manual-changes"):
            list(_disabled_parts(SESSION, "controller"))


@pytest.mark.parametrize(
    ("fields", "outcome"),
    [({"decision": "Settled", "reason": "NOTHING_TO_DO"}, "Settled NOTHING_TO_DO"), ({"error": "denied"}, "denied")],
)
def test_the_outcome_of_the_run_is_found_by_its_fields(fields, outcome):
    entries = [{"message": "an earlier call", "error": "throttled"}, {"message": "any wording", **fields}, {"_aws": {}}]
    assert _outcome_of_run("\n".join([*map(json.dumps, entries), "END RequestId: 5c3"])) == outcome
