"""Which release and which checksums ``etcd-aws pin`` writes, and what it prints.

Also tests etcd_aws/commands/pin/old_pin.py and etcd_aws/commands/pin/report.py.
"""

import pytest

from etcd_aws_cdk.settings.etcd_versions import TESTED
from etcd_aws_cluster.core.facts.releases import minor_change_obstacle, minor_of
from tests.support.release_server import RELEASES_PATH, checksums_path
from tests.unit.command.commands.pin.settings import FILE, LISTED, NEW, NEWEST, OLD, OLDER, entries, pinned, read, write


def test_the_newest_patch_that_is_a_week_old_is_pinned_and_a_younger_one_is_mentioned(github, pin):
    write(pinned(OLD, OLDER))
    github.publish(NEW, age_days=7.1)
    github.publish(NEWEST, age_days=6.9)
    github.publish("3.99.0")

    output = pin()

    assert read() == pinned(NEW, OLD)
    assert output.splitlines() == [
        "Pinned etcd for orders in etcd.json.",
        f"  Old release:   {OLD}",
        f"  New release:   {NEW}",
        f"  Release notes: https://github.com/etcd-io/etcd/releases/tag/v{NEW}",
        f"{NEWEST} is newer, but less than a week old.",
        f"  To select it now: etcd-aws pin orders {NEWEST}",
        "Next: deploy as usual (docs/patching.md#upgrade-etcd).",
        "  If you deploy the plain template, first write it again: etcd-aws template orders",
    ]


def test_a_patch_is_found_among_100_releases(github, pin):
    write(pinned(OLD))
    github.publish(NEW)
    for patch in range(99):
        github.publish(f"3.99.{patch}")

    pin()

    assert read()["etcd_version"] == NEW


@pytest.mark.parametrize("arguments", [[], ["3.7"], [NEW]])
def test_a_current_pin_stays_byte_for_byte_even_if_the_release_page_has_only_older_ones(github, pin, arguments):
    write(pinned(NEW, OLD, OLDER))
    before = FILE.read_bytes()
    github.publish(OLD)

    assert pin(*arguments).startswith(f"etcd.json is unchanged: orders stays pinned to etcd {NEW}.\nNext, unless")
    assert FILE.read_bytes() == before


@pytest.mark.parametrize("minor", ["3.7", 3.7, " V3.7 ", "'3.7'"])
def test_a_minor_version_becomes_exact_even_without_recent_releases(pin, minor):
    write({"etcd_version": minor})

    assert f"3.7, which counts as {LISTED}" in pin()
    assert read() == pinned(LISTED)


def test_a_minor_version_counts_as_its_newest_release_with_checksums(github, pin):
    write(pinned(NEW) | {"etcd_version": "3.7"})
    github.publish(OLD)

    pin()

    assert read() == pinned(NEW)


@pytest.mark.parametrize(("age_days", "expected"), [(None, LISTED), (1, "3.7.3")])
def test_the_newest_listed_release_is_chosen_unless_it_is_too_young(github, pin, age_days, expected):
    write({"etcd_version": "3.7.3"})
    if age_days:
        github.publish(LISTED, age_days=age_days)

    pin()

    assert read()["etcd_version"] == expected


@pytest.mark.parametrize("typed", [NEW, f"v{NEW}", f" V{NEW} "])
def test_an_exact_release_of_any_age_needs_only_its_checksums(github, pin, typed):
    write(pinned(OLD))
    github.publish(NEW, age_days=0)

    pin(typed)

    assert read() == pinned(NEW, OLD)
    assert all(path.endswith(checksums_path(NEW)) for path, _ in github.requests)


@pytest.mark.parametrize(
    ("settings", "previous"), [(pinned(NEW, OLD), OLD), ({"etcd_version": LISTED}, "3.7.3")], ids=["pinned", "listed"]
)
def test_going_back_needs_no_network_and_lasts_until_the_next_patch(github, pin, settings, previous):
    write(settings)
    faulty = settings["etcd_version"]
    github.publish(faulty)

    assert "This is a downgrade" in pin(previous)
    assert github.requests == []

    assert f"To select it again: etcd-aws pin orders {faulty} --settings etcd.json" in pin("--settings=etcd.json")
    assert read() == pinned(previous, faulty)

    github.publish(NEWEST)
    pin()
    assert read() == pinned(NEWEST, previous, faulty)


def test_going_back_by_two_patches_does_not_let_a_job_select_the_one_between(github, pin):
    write(pinned(NEWEST, NEW))
    github.publish(OLD)
    github.publish(NEW)
    github.publish(NEWEST, age_days=1)

    pin(OLD)
    pin()

    assert read() == pinned(OLD, NEW, NEWEST)


def test_an_exact_release_selects_the_patch_from_which_the_user_has_gone_back(pin):
    write(pinned(OLD, NEW))

    pin(NEW)

    assert read() == pinned(NEW, OLD)


def test_going_back_from_a_single_checksum_says_that_the_file_cannot_record_it(pin):
    write({"etcd_version": NEW, "etcd_sha256": "a" * 64})

    assert "pin without RELEASE will select it again" in pin(LISTED)


@pytest.mark.parametrize(("old", "new"), [("3.7", "3.6"), ("3.5", "3.7")])
def test_a_lower_or_skipped_minor_version_is_written_with_a_warning(pin, old, new):
    write({"etcd_version": old})

    output = pin(new)

    assert read()["etcd_version"] == TESTED[new]
    assert minor_change_obstacle(minor_of(old), minor_of(new)) in output
    assert "A stopped cluster is not checked" in output


def test_a_first_pin_gets_no_warning(pin):
    write({})
    assert "Warning" not in pin("3.7")


def test_the_next_minor_version_gets_no_warning_and_the_way_back_keeps_the_patch(github, pin):
    write(pinned("3.6.90"))
    github.publish(NEW)

    assert "Warning" not in pin("3.7")
    assert read() == pinned(NEW, "3.6.90")

    assert "gone back" not in pin("3.6")
    assert read() == pinned("3.6.90", NEW)


def test_a_return_to_a_minor_version_names_the_patch_to_which_the_user_had_gone_back(pin):
    write(pinned("3.6.91", "3.6.90"))
    pin("3.6.90")
    pin("3.7")

    assert "If you had gone back to that release, select it again: etcd-aws pin orders 3.6.90\n" in pin("3.6")


@pytest.mark.parametrize(
    "settings",
    [
        {"etcd_version": OLD, "etcd_sha256": "a" * 64},
        {"etcd_version": NEW, "etcd_sha256": min(entries(NEW).values())},
        {"etcd_version": NEW, "etcd_sha256": dict([min(entries(NEW).items())])},
        {"etcd_version": NEW, "etcd_sha256": dict.fromkeys(entries(NEW), "CHECKSUM")},
        {"etcd_version": NEW, "etcd_sha256": entries(NEW) | {"etcd.zip": "a" * 64}},
        {"etcd_version": NEW, "etcd_sha256": ["CHECKSUM"]},
        {"etcd_version": NEW, "etcd_sha256": {}},
        {"etcd_version": NEW},
        {"etcd_version": "3.7.0", "auth": True},
    ],
)
def test_a_single_checksum_or_an_invalid_pin_becomes_entries_by_name(github, pin, settings):
    write(settings)
    github.publish(NEW)

    pin()

    assert read() == settings | pinned(NEW)


def test_making_a_minor_version_exact_keeps_the_entries_for_going_back(pin):
    write(pinned(NEW, OLD) | {"etcd_version": "3.7"})

    pin()

    assert read() == pinned(NEW, OLD)


def test_one_invalid_entry_does_not_lose_the_others(github, pin):
    write({"etcd_version": "3.7", "etcd_sha256": entries(NEW) | {"etcd.zip": "?"}})

    assert "invalid checksums in etcd_sha256 were removed" in pin()
    assert read() == pinned(NEW)
    assert [path for path, _ in github.requests] == [f"{RELEASES_PATH}?per_page=100"]


@pytest.mark.parametrize("checksums", ["a" * 64, {min(entries(NEW)): "a" * 64}], ids=["single", "by name"])
def test_published_checksums_that_contradict_the_file_are_an_error(github, refused, checksums):
    write({"etcd_version": NEW, "etcd_sha256": checksums})
    github.publish(NEW)

    error = refused(NEW)

    assert "a" * 64 in error
    assert "or the archive has been replaced" in error


def test_an_entry_that_contradicts_the_list_is_an_error(refused):
    write({"etcd_version": "3.7", "etcd_sha256": dict.fromkeys(entries(LISTED), "a" * 64)})

    assert f"in the built-in checksums, and not {'a' * 64}" in refused()


def test_the_archives_for_a_mirror_are_named(github, pin):
    write(pinned(OLD) | {"etcd_url": "s3://mirror/etcd-{version}-{architecture}.tar.gz"})
    github.publish(NEW)

    to_upload = pin().partition("upload these archives")[2]

    assert all(f"/download/v{NEW}/{archive}\n" in to_upload for archive in entries(NEW))
    assert OLD not in to_upload
