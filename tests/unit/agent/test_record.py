"""Reading a record: what is accepted, and what the errors say."""

import json
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcd_aws_agent.errors import ExitCode, ReadError, RecordError
from etcd_aws_agent.record import parse_record
from etcd_aws_cluster.core.errors import RecordError as ControllerRecordError
from etcd_aws_cluster.core.stored.record import ClusterRecord
from tests.fakes.fake_host_aws import INSTANCE
from tests.support.agent_records import INITIAL_CLUSTER_TOKEN, a_record, an_entry, two_others

PARAMETER = "/etcd-aws-cluster/etcd/record"


def test_the_agent_parses_the_controllers_record() -> None:
    record = parse_record(a_record(an_entry(started=True), *two_others()), parameter=PARAMETER)

    assert (record.state, record.initial_cluster_token) == ("existing", INITIAL_CLUSTER_TOKEN)
    assert [member.instance for member in record.members] == [INSTANCE, "i-0000000b", "i-0000000c"]
    assert record.members[0].peer_urls == ("http://10.0.0.4:2380",)


def test_unknown_keys_are_ignored() -> None:
    record = parse_record(a_record({**an_entry(), "colour": "blue"}, shape=[1]), parameter=PARAMETER)

    assert len(record.members) == 1


def test_an_instance_is_never_matched_by_a_part_of_its_id() -> None:
    record = parse_record(a_record(an_entry("i-0a1b2c3d4")), parameter=PARAMETER)

    assert record.entry_of("i-0a1b2c3d") is None


def test_a_member_is_matched_by_name_only_if_its_instance_is_unknown() -> None:
    record = parse_record(a_record(an_entry("i-0000000b", name=INSTANCE)), parameter=PARAMETER)

    assert record.entry_of(INSTANCE) is None


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{", "is not JSON"),
        ("[" * 4000, "is not JSON"),
        ("[]", "is list; expected an object of schema 1"),
        (a_record(schema=2), "schema 2 found, schema 1 expected"),
        (a_record(schema=True), "schema True found, schema 1 expected"),
        ("{}", "schema None found, schema 1 expected"),
        (a_record(state="forming"), "state is 'forming'; expected"),
        (a_record(token='x"\nETCD_NAME=evil'), "token is 'x\"\\nETCD_NAME=evil'; expected"),
        (a_record(members={}), "members is {}; expected an array"),
        (a_record(members=["i-1"]), "members[0] is 'i-1'; expected an object"),
        (a_record({**an_entry(), "instance": "i-1;rm"}), "members[0].instance is 'i-1;rm'; expected"),
        (a_record({**an_entry(), "started": "yes"}), "members[0].started is 'yes'; expected true or false"),
        (a_record({**an_entry(), "peer_urls": []}), "members[0].peer_urls is empty"),
        (a_record({**an_entry(), "peer_urls": ['http://a:1"\nX=1']}), "members[0].peer_urls is"),
        (a_record({**an_entry(), "client_urls": ["ftp://a:1"]}), "members[0].client_urls is"),
        (a_record({**an_entry(), "name": "a\nb"}), "members[0].name is"),
        (a_record(state="restoring"), "snapshot is None; expected an object"),
        (a_record(state="restoring", snapshot={"revision": 1, "version": "v"}), "snapshot.key is None; expected"),
    ],
)
def test_an_error_names_the_parameter_the_field_and_what_was_expected(text: str, message: str) -> None:
    with pytest.raises(RecordError) as caught:
        parse_record(text, parameter=PARAMETER)

    assert str(caught.value).startswith(PARAMETER + ": ")
    assert message in str(caught.value)
    assert caught.value.exit_code is ExitCode.RECORD_UNUSABLE


@pytest.mark.parametrize(
    "url",
    ["http://10.0.0.4:2380", "https://[fd00::4]:2380", "http://etcd-4.example.internal:2380", "http://etcd_4:2380"],
)
def test_the_agent_accepts_the_urls_that_etcd_accepts(url: str) -> None:
    (member,) = parse_record(a_record({**an_entry(), "peer_urls": [url]}), parameter=PARAMETER).members
    assert member.peer_urls == (url,)


JSON: st.SearchStrategy[object] = st.sampled_from(
    [None, True, 0, -1, 1.5, "", "x", "i-0a", "\n", [], [None], ["http://a:1"], {}, {"a": []}]
)


@given(st.dictionaries(st.sampled_from(sorted(an_entry())), JSON), st.sampled_from(["members", "token", "state", None]))
def test_any_content_is_either_parsed_or_raises_a_record_error(changes: dict[str, Any], gone: str | None) -> None:
    document = json.loads(a_record({**an_entry(), **changes}))
    document.pop(gone, None)

    with suppress(RecordError):
        assert parse_record(json.dumps(document), parameter=PARAMETER).members


ODD: tuple[object, ...] = (
    *(None, True, False, 0, 1, -1, 1.5, "", "x", "a b", "a\nb", "é", "true", "6", " 6 ", "-6", "0x6", "x" * 2000),
    *([], {}, [None], [7], ["x"], ["http://10.0.0.9"], ["http://10.0.0.9:2380/x"], "http://10.0.0.9:2380"),
)
"""What people leave in a record that they edit by hand."""


def odd_records() -> Iterator[str]:
    """Yield records in which one value is odd or missing."""
    snapshot = {"key": "hourly.db", "version": "1", "requested_at": 1, "revision": 9}
    for record in (
        a_record(an_entry(started=True), *two_others(), previous_version=6),
        a_record(an_entry(member_id=None), state="restoring", snapshot=snapshot),
    ):
        document = json.loads(record)
        for parent in (document, document["members"][0], document.get("snapshot", {})):
            for key, value in list(parent.items()):
                for parent[key] in ODD:
                    yield json.dumps(document)
                del parent[key]
                yield json.dumps(document)
                parent[key] = value


def test_the_controller_accepts_no_record_that_the_agents_refuse() -> None:
    found = list(odd_records())
    accepted, refused = 0, []
    for text in found:
        with suppress(ControllerRecordError):
            record = ClusterRecord.from_json(text)
            accepted += 1
            try:
                parse_record(text, parameter=PARAMETER, version=(record.previous_version or 0) + 1)
            except (RecordError, ReadError) as error:
                refused.append(str(error))
    # tests/unit/core/rules/test_publish_odd_members.py shows that the controller writes these again.
    assert [error for error in refused if "members[0].peer_urls is" not in error] == []
    assert len(found) / 20 < accepted < len(found), "the test needs both accepted and refused records"


def test_a_record_that_replaced_an_unread_version_is_a_stale_write() -> None:
    assert parse_record(a_record(previous_version=6), parameter=PARAMETER, version=7)
    assert parse_record(a_record(), parameter=PARAMETER, version=7)
    for previous_version in (5, 7, "6"):
        with pytest.raises(ReadError, match=rf"^{PARAMETER}: version 7 is a stale write"):
            parse_record(a_record(previous_version=previous_version), parameter=PARAMETER, version=7)
