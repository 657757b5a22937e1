"""A member can report any name and client URLs, for example after an attack on its host."""

import json
from dataclasses import replace
from typing import Any

import pytest

from etcd_aws_agent.record import parse_record
from tests.world import World, formed


@pytest.mark.parametrize(
    "reported",
    [
        {"client_urls": tuple(f"http://10.0.0.{n}:2379" for n in range(256))},
        {"client_urls": ("http://" + "x" * 5000 + ":2379",)},
        {"client_urls": ("unix:///run/etcd.sock",)},
        {"client_urls": ("http://10.0.0.4:2379/path",)},
        {"name": "y" * 5000},
        {"name": "a\nETCD_NAME=b"},
        {"name": 'x=http://10.9.9.9:2380,y"'},
        {"name": "i-" + "0" * 5000},
    ],
    ids=["many URLs", "a long URL", "no address", "a path", "a long name", "a line", "a list", "a long id"],
)
def test_an_odd_name_or_client_url_harms_neither_the_cluster_nor_the_record(
    reported: dict[str, Any],
) -> None:
    world = World()
    world.live(minutes=8)
    odd, *_, lost = world.cluster().members.values()
    world.cluster().members[odd.member_id] = replace(odd, **reported)
    world.live(minutes=1)
    (instance,) = (i for i in world.group.in_service() if i == lost.name)
    world.group.lose(instance)

    world.live(minutes=10)

    assert world.store.record
    assert instance not in world.group.in_service()
    assert len(world.cluster().voters) == 3
    members = parse_record(world.store.record.to_json(), parameter="record").members
    assert {m.member_id for m in members} == {f"{m:x}" for m in world.cluster().members}
    plain = world.store.record.initial_cluster()
    assert len(plain.split(",")) == 3
    assert len(plain) < 200


@pytest.mark.parametrize("odd", ["http://10.0.0.9", "http://a:238000", "http://10.0.0.9:2380/x", "http://a b:2380"])
def test_odd_peer_urls_in_the_record_are_rewritten(odd: str) -> None:
    """The agents refuse the whole record until then."""
    world = formed()
    document = json.loads(world.store.parameters["record"])
    for member in document["members"]:
        member["peer_urls"] = [odd]
    del document["previous_version"]
    world.store.parameters["record"] = json.dumps(document)

    world.live(minutes=2)

    parse_record(world.store.parameters["record"], parameter="record")
    assert world.is_as_desired()
