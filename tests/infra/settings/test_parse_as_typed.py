"""Settings as people write them give the same result as the normal form, or a message that names the wrong part."""

import pytest

from etcd_aws_cdk.settings.hours import Hours, Window
from etcd_aws_cdk.settings.lookalikes import lookalikes
from etcd_aws_cdk.settings.model import Settings, SettingsError
from etcd_aws_cdk.settings.parse import parse_settings
from etcd_aws_cdk.settings.rules import read_settings
from tests.infra.settings.reading import refusal

ROLE = "arn:aws:iam::111122223333:role/team/ops"
UNITS = {"s": "s", "min": " minutes", "hours": "h", "days": "d", "mib": "MiB", "gib": " Gi"}


@pytest.mark.parametrize(
    ("name", "typed", "meant"),
    [
        ("quota_mib", "8GiB", 8192),
        ("quota_mib", "1.5 GB", 1536),
        ("function_memory_mib", "2G", 2048),
        ("volume_gib", "1TiB", 1024),
        ("backup_interval_min", "1h 30m", 90),
        ("join_timeout_s", "5m", 300),
        ("certificate_hours", "7d", 168),
        ("log_retention_days", "2w", 14),
        ("data_volume_mib_s", "250 MiB/s", 250),
        ("operating_system", "Ubuntu 24.04", "ubuntu"),
        ("operating_system", "AL2023", "amazon-linux-2023"),
        ("function_architecture", "amd64", "x86_64"),
        ("function_architecture", "aarch64", "arm64"),
        ("data_volume", "instance_store", "instance-store"),
        ("backup_operator_role", ROLE, "team/ops"),
        ("members_role_name", "arn:aws:sts::111122223333:assumed-role/ops/me", "ops"),
        ("client_roles", [f"{ROLE}:app", "b: c"], "team/ops:app,b:c"),
        ("client_roles", {"a": "app", "b": None}, "a:app,b"),
        ("backup_bucket", "s3://old-backups/", "old-backups"),
        ("dns_zone_name", "Example.Internal.", "example.internal"),
        ("dns_zone_id", "/hostedzone/Z01", "Z01"),
        ("alarm_email", "a@example.com; b@example.com c@example.com", "a@example.com,b@example.com,c@example.com"),
        ("etcd_flags", "--heartbeat-interval 200 --enable-pprof", "--heartbeat-interval=200 --enable-pprof=true"),
        ("etcd_flags", "--a=1,--b=x,y", "--a=1 --b=x,y"),
        ("etcd_flags", {"a": 1, "--b": True}, "--a=1 --b=true"),
    ],
)
def test_common_spellings_of_a_value_are_equivalent(name, typed, meant):
    assert getattr(parse_settings({f"etcd:{name}": typed}), name) == meant


@pytest.mark.parametrize(("name", "field"), Settings.model_fields.items())
def test_each_setting_accepts_null_and_its_own_unit(name, field):
    assert not parse_settings({f"etcd:{name}": None}).model_fields_set
    unit = "MiB/s" if name.endswith("_mib_s") else UNITS.get(name.rpartition("_")[2])
    if unit and isinstance(field.default, int):
        assert getattr(parse_settings({f"etcd:{name}": f"{field.default}{unit}"}), name) == field.default


@pytest.mark.parametrize(
    ("typed", "begin", "end", "zone"),
    [
        ("9am-5pm", "0 9 * * *", "0 17 * * *", "Etc/UTC"),
        ("12am-12:30 PM", "0 0 * * *", "30 12 * * *", "Etc/UTC"),
        ("weekdays 7:00-24:00", "0 7 * * 1,2,3,4,5", "0 0 * * 2,3,4,5,6", "Etc/UTC"),
        ("Mon, Wed and Fri 8-18 UTC+1", "0 8 * * 1,3,5", "0 18 * * 1,3,5", "Etc/GMT-1"),
        ("Monday to Friday, 7.30 \u2013 19.00 PST", "30 7 * * 1,2,3,4,5", "0 19 * * 1,2,3,4,5", "America/Los_Angeles"),
        ("Fri\u2013Sat 22:00-06:00 UTC-5", "0 22 * * 5,6", "0 6 * * 6,0", "Etc/GMT+5"),
        ("Mo-Fr 0:00-24:00 America/Port-au-Prince", "0 0 * * 1", "0 0 * * 6", "America/Port-au-Prince"),
    ],
)
def test_hours_are_read_as_people_write_them(typed, begin, end, zone):
    hours = Hours.parse(read_settings({"etcd:working_hours": typed}).working_hours)
    assert (hours.start_cron, hours.stop_cron, hours.time_zone) == (begin, end, zone)


@pytest.mark.parametrize(
    "typed", ["Sun 03:00 Europe/Berlin", "sundays at 3am europe/berlin", "sun:03:00 Europe/Berlin"]
)
def test_a_window_is_read_as_people_write_it(typed):
    window = Window.parse(typed)
    assert (window.expression, window.time_zone) == ("cron(0 3 ? * SUN *)", "Europe/Berlin")


@pytest.mark.parametrize(
    ("name", "typed", "said"),
    [
        ("working_hours", "9-5", "9-5 is ambiguous"),
        ("working_hours", "1-5pm", "1-5pm is ambiguous"),
        ("working_hours", "Mon-Fry 7-19", "in place of 'fry'"),
        ("working_hours", "7:75-19", "in place of '7:75'"),
        ("working_hours", "7-19 CST", "in place of 'CST'"),
        ("working_hours", "0-24", "leave the setting empty"),
        ("maintenance_window", "sun:03:00-sun:04:00", "without an end"),
        ("maintenance_window", "03:00", "a day and"),
        ("backup_interval_min", "90s", "got '90s', expected a whole number"),
        ("quota_mib", "5m", "got '5m'"),
        ("join_timeout_s", "8GiB", "got '8GiB'"),
    ],
)
def test_an_invalid_or_ambiguous_value_is_reported(name, typed, said):
    with pytest.raises(SettingsError, match=f"etcd:{name}: .*{said}"):
        parse_settings({f"etcd:{name}": typed})


@pytest.mark.parametrize("name", Settings.model_fields)
def test_a_misspelled_setting_is_neither_ignored_nor_applied(name):
    camel = name.title().replace("_", "")
    contexts = [{key: 1} for key in (f"etcd{camel}", f"etcd/{name}", f"Etcd:{name}")]
    for context in (*contexts, {"etcd": {name: 1}}, {"Etcd": {camel: 1}}):
        with pytest.raises(SettingsError, match=f"expected the key etcd:{name}\\."):
            parse_settings(context)
    with pytest.raises(SettingsError, match=f"did you mean etcd:{name}\\?"):
        parse_settings({f"etcd:{camel}": 1})


@pytest.mark.parametrize("key", ["auth", "clients", "kms_key", "deletion_protection", "backup_retention_days"])
def test_a_settings_name_without_its_prefix_is_refused(key):
    with pytest.raises(SettingsError, match=f"expected the key etcd:{key}"):
        parse_settings({key: "x"})


@pytest.mark.parametrize("character", ["\u200b", "\u00ad", "\ufeff", "\u202c", "\ufe0f", "\u3164", "\x07"])
@pytest.mark.parametrize("address", ["{}ops@example.com", "a@example.com,ops@example.com{}"])
def test_an_invisible_character_in_an_alarms_address_is_refused(address, character):
    assert f"invisible character U+{ord(character):04X}" in refusal(alarm_email=address.format(character))


def test_unrelated_keys_are_accepted_and_a_near_miss_is_a_warning():
    context = {"etcdEndpoint": "x", "etcdUser": "x", "etcd": {"endpoint": "x"}, "cluster": "x", "etcdClustrName": "x"}
    assert parse_settings(context) == Settings()
    assert ("etcdClustrName", "cluster_name") in [(each.key, each.setting) for each in lookalikes(context)]


@pytest.mark.parametrize("key", ["author", "accounts", "tags", "vpcId", "etcd_sizes"])
def test_a_key_that_may_belong_to_other_code_is_only_a_warning(key):
    assert parse_settings({key: "x"}) == Settings()
    (warning,) = lookalikes({key: "x"})
    assert str(warning).startswith(f"{key} is not a setting of the cluster. If you meant etcd:")


@pytest.mark.parametrize("name", Settings.model_fields)
def test_a_setting_without_its_prefix_is_reported(name):
    assert [each.setting for each in lookalikes({name: 1})] == [name]


@pytest.mark.parametrize("key", ["cluster_name", "cluster-name", "vpc_id", "size"])
def test_the_keys_that_identify_a_cluster_are_refused_without_their_prefix(key):
    with pytest.raises(SettingsError, match="expected the key etcd:"):
        parse_settings({key: 1})
