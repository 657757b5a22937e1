"""Values as people type them."""

import pytest

from etcd_aws_cdk.settings.parse import parse_settings
from etcd_aws_cdk.settings.rules import read_settings


@pytest.mark.parametrize(
    ("name", "clean", "typed"),
    [
        ("size", 5, [" 5 ", "5.0", "'5'"]),
        ("alarm_email", "you@example.com", ["you@example.com ", "'you@example.com'"]),
        ("alarm_email", "sean.o'brien@example.com", ['"sean.o\'brien@example.com"']),
        ("ami_id", "ami-0123456789abcdef0", ["ami-0123456789ABCDEF0 "]),
        ("etcd_version", "3.5.33", ["v3.5.33", "3.5.33\n"]),
        ("zones", "eu-west-1a,eu-west-1b", [["eu-west-1a", "eu-west-1b"], "eu-west-1a, eu-west-1b"]),
        ("zones", "eu-west-1a,eu-west-1b", [("eu-west-1a", "eu-west-1b")]),
        ("client_roles", "My-app:app,patroni", [["My-app:app", "patroni"], "My-app:app , patroni"]),
        ("etcd_flags", "--snapshot-count=5 --max-wals=2", [["--snapshot-count=5", "--max-wals=2"]]),
        ("operating_system", "ubuntu", ["Ubuntu"]),
        ("instance_type", "m7g.large", ["M7g.Large"]),
        ("log_level", "DEBUG", ["debug"]),
        ("dashboard", False, ["False", " false "]),
    ],
)
def test_alternative_spellings_of_a_value_are_normalized(name: str, clean: object, typed: list[object]) -> None:
    wanted = parse_settings({f"etcd:{name}": clean})
    assert getattr(wanted, name) == clean
    for value in typed:
        assert parse_settings({f"etcd:{name}": value}) == wanted


@pytest.mark.parametrize(
    "pasted",
    [
        "a@example.com; b@example.com;",
        "a@example.com, b@example.com.",
        "a@example.com,,b@example.com",
        "mailto:a@example.com,MAILTO:b@example.com",
        "[a@example.com,b@example.com]",
        "{a@example.com,b@example.com}",
        "{a@example.com},{b@example.com};",
        "[{a@example.com},{b@example.com}]",
        '["{a@example.com}", "{b@example.com}"]',
        "<{a@example.com}>, <{b@example.com}>",
        "a@example.com mailto:b@example.com?subject=etcd",
        '["a@example.com", "b@example.com"]',
        "<a@example.com>; (mailto:b@example.com)",
        "\u201ca@example.com\u201d, \u2018b@example.com\u2019",
        "`a@example.com` `b@example.com`",
        ["a@example.com;", "a@example.com", "b@example.com."],
    ],
)
def test_punctuation_around_an_alarms_address_is_removed(pasted):
    assert parse_settings({"etcd:alarm_email": pasted}).alarm_emails == ("a@example.com", "b@example.com")


@pytest.mark.parametrize(
    "address",
    [
        *(f"{character}ops{character}@example.com" for character in "!#$%&'*+-/=?^_`{|}~"),
        "On.Call@Example.COM",
        "mailto@example.com",
        "ops@${Token[TOKEN.2053]}",
        "doe,jane@example.com",
        "ops@[192.0.2.1]",
        "j\u00f6rg@b\u00fccher.example",
    ],
)
def test_a_valid_address_keeps_its_spelling_from_which_its_subscriptions_logical_id_is_made(address):
    assert parse_settings({"etcd:alarm_email": f"{address},b@example.com"}).alarm_emails == (address, "b@example.com")


@pytest.mark.parametrize("address", ["mailto:@example.com", "[@example.com", "ops@."])
def test_an_address_is_not_refused_if_only_punctuation_would_remain_of_a_part(address):
    assert parse_settings({"etcd:alarm_email": address}).alarm_emails == (address,)


@pytest.mark.parametrize("five", [5, "5", 5.0])
def test_a_number_may_come_from_the_command_line_or_from_json(five: object) -> None:
    settings = read_settings({"etcd:size": five, "etcd:log_retention_days": five, "etcd:az_count": five})
    assert (settings.size, settings.log_retention_days, settings.az_count) == (5, 5, 5)


@pytest.mark.parametrize(("given", "meant"), [(True, True), ("true", True), (False, False), ("false", False)])
def test_a_boolean_may_come_from_the_command_line_or_from_json(given: object, *, meant: bool) -> None:
    assert read_settings({"etcd:dashboard": given}).dashboard is meant
