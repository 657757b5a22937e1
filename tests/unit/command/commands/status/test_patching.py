"""What the status says about the age of etcd and of the machine image."""

import pytest

from etcd_aws_cdk.settings import known_releases
from tests.support.statuses import printed, status
from tests.world import formed

NEW_YEAR = "2027-01-01T00:00:00+00:00"
RELEASE_DATES = """\
3.6.18  2026-12-01
3.7.4  2026-11-18
3.7.5  2026-12-16
3.7.6  2026-12-20
"""


@pytest.fixture(autouse=True)
def _known_releases(tmp_path, monkeypatch):
    dates = tmp_path / "dates"
    dates.write_text(RELEASE_DATES)
    monkeypatch.setattr(known_releases, "DATES", dates)


@pytest.mark.parametrize(
    ("version", "today", "age", "is_advised"),
    [
        pytest.param("3.7.5", "2026-12-21", "5 d old", True, id="a newer patch is known"),
        pytest.param("3.6.18", "2027-01-15", "45 d old", False, id="the newest patch of its minor version"),
        pytest.param("3.6.18", "2027-01-16", "46 d old", True, id="the same patch a day later"),
        pytest.param("3.6.19", "2027-02-03", "unknown", False, id="45 days after the newest known date"),
        pytest.param("3.6.19", "2027-02-04", "unknown", True, id="46 days after the newest known date"),
        pytest.param("3.8.0", "2026-12-21", "unknown", False, id="a minor version after the known ones"),
        pytest.param("2.3.8", "2026-12-21", "unknown", True, id="a minor version before the known ones"),
    ],
)
def test_status_advises_patching_only_if_there_is_a_reason(capsys, version, today, age, is_advised):
    report = status(formed(version=version)) | {"observed_at": f"{today}T00:00:00+00:00"}

    output = printed(capsys, report)

    assert f"etcd {version} is {age}." in output
    assert ("To patch etcd" in output) == is_advised


def test_status_gives_the_age_of_etcd_and_no_warning_for_the_default_release(capsys):
    report = status(formed(version="3.7.4")) | {"observed_at": NEW_YEAR}

    output = printed(capsys, report)

    (line,) = [line for line in output.splitlines()[1:] if "3.7." in line]
    assert line.startswith("etcd 3.7.4 is 44 d old. 3.7.6 is newer. ")
    assert report["well"]


def test_status_does_not_call_an_unknown_release_current(capsys):
    output = printed(capsys, status(formed(version="3.7.999")))

    assert "3.7.999 is unknown. This version of etcd-aws knows no release after 20" in output


def test_status_warns_of_etcd_releases_that_can_corrupt_data(capsys):
    output = printed(capsys, status(formed(version="3.5.22")))

    assert " It can corrupt its data. To patch etcd" in output


@pytest.mark.parametrize("version", ["3.5.22", "3.7.4", "3.7.5"])
def test_status_names_pin_unless_the_group_is_attached(capsys, version):
    own = status(formed(version=version)) | {"size": 3}
    attached = status(formed(version=version)) | {"size": None}

    assert f"run `etcd-aws pin {own['cluster']}` and deploy" in printed(capsys, own)
    assert "To patch etcd, see docs/patching.md#upgrade-etcd" in printed(capsys, attached)


def test_status_does_not_name_pin_for_etcd_2(capsys):
    assert "etcd-aws pin" not in printed(capsys, status(formed(version="2.3.8")) | {"size": 3})


@pytest.mark.parametrize(
    ("created_at", "explanation"),
    [("2021-01-01T00:00:00+00:00", "Its publisher has no newer image"), (None, "it cannot launch new instances")],
)
def test_status_explains_the_alarm_for_an_image_without_a_successor(capsys, created_at, explanation):
    image = {"id": "ami-1", "created_at": created_at, "newer": ""}

    assert explanation in printed(capsys, status(formed()) | {"image": image, "alarms": ["Outdated"]})


@pytest.mark.parametrize(
    ("size", "newer", "remedy"),
    [
        (3, "", "docs/patching.md#update-the-image"),
        (3, "ami-2", "docs/patching.md#update-the-image"),
        (None, "", "launch template names another image"),
    ],
    ids=["a pinned image", "an image with a successor", "an attached group"],
)
def test_status_has_a_remedy_for_a_deregistered_image(capsys, size, newer, remedy):
    image = {"id": "ami-1", "created_at": None, "newer": newer}

    assert remedy in printed(capsys, status(formed()) | {"image": image, "size": size})
