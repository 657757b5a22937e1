"""The message of a ``Lab.wait_for`` that timed out."""

import json

from lab.observed import last_decision


def test_the_message_has_the_controllers_last_decision_and_its_errors() -> None:
    log = [
        json.dumps({"message": "decision", "timestamp": "13:27:24", "kind": "Settled", "reason": "SETTLED"}),
        json.dumps(
            {
                "message": "decision",
                "timestamp": "13:27:51",
                "kind": "Wait",
                "reason": "LEARNER_CATCHING_UP",
                "detail": "eed56aa7a37ba6cc",
                "errors": {"https://127.64.64.6:2379": "etcd rejected the user root"},
            }
        ),
        json.dumps({"message": "run", "decision": "Wait"}),
        "END RequestId: 79087b94",
    ]
    assert last_decision(log) == (
        "13:27:51 Wait LEARNER_CATCHING_UP eed56aa7a37ba6cc; "
        "it could not read {'https://127.64.64.6:2379': 'etcd rejected the user root'}"
    )
    assert last_decision(log[:1]) == "13:27:24 Settled SETTLED "


def test_the_message_says_none_if_the_controller_has_made_no_decision() -> None:
    assert last_decision(["START RequestId: 79087b94", "{}"]) == "none"
