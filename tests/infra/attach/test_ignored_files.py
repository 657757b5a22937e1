"""The warnings of ``check-group`` about agent files that new instances would never get."""

import gzip
import textwrap
from email.mime.multipart import MIMEMultipart
from email.mime.text import MIMEText

import pytest

from tests.infra.attach.existing_groups import IS_ATTACHED, launches, report_of
from tests.support.attach_guide import COREOS_FILES

FILES = f"{COREOS_FILES.strip()}\n"
UNITS = "coreos:\n  units:\n    - name: etcd2.service\n      command: start\n"
NO_HEADER = "does not begin with the line #cloud-config"
MISPLACED = "in a write_files below 'coreos'"


def warnings_of(user_data):
    return "\n".join(report_of(**IS_ATTACHED, DescribeLaunchTemplateVersions=launches(user_data)).recommended)


@pytest.mark.parametrize(
    ("start", "works_on_coreos", "works_with_cloud_init"),
    [
        ("#cloud-config\n", True, True),
        ("#cloud-config \r\n", True, True),
        ("\n#cloud-config\n", False, True),
        ("#Cloud-Config\n", False, True),
        ("## template: jinja\n#cloud-config\n", False, True),
        ("", False, False),
        ("# cloud-config\n", False, False),
        ("---\n#cloud-config\n", False, False),
        ("\ufeff#cloud-config\n", False, False),
    ],
)
@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_a_first_line_that_the_hosts_do_not_recognize_is_reported(start, works_on_coreos, works_with_cloud_init, pack):
    assert (NO_HEADER not in warnings_of(pack(f"{start}{UNITS}{FILES}".encode()))) is works_on_coreos
    assert (NO_HEADER not in warnings_of(pack(f"{start}{FILES}".encode()))) is works_with_cloud_init


def test_a_part_of_a_mime_archive_needs_no_first_line():
    assert NO_HEADER not in warnings_of(MIMEMultipart(_subparts=[MIMEText(FILES, "cloud-config")]).as_bytes())


def test_user_data_without_the_agent_gets_neither_warning():
    warnings = warnings_of(f"{UNITS}  write_files:\n    - path: /etc/motd\n")
    assert NO_HEADER not in warnings
    assert MISPLACED not in warnings


@pytest.mark.parametrize(("indentation", "is_reported"), [(0, False), (2, True), (6, True)])
def test_files_that_were_pasted_into_the_coreos_section_are_reported(indentation, is_reported):
    config = f"#cloud-config\n{UNITS}{textwrap.indent(FILES, ' ' * indentation)}"
    assert (MISPLACED in warnings_of(config)) is is_reported
