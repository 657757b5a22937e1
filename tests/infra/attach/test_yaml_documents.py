"""Templates and contrived YAML in user data get a true warning or none, and never a crash or a long wait."""

import base64
import gzip
import subprocess
import sys

import pytest

from etcd_aws_cdk.attach.yaml_documents import MAX_NODES
from tests.infra.attach.existing_groups import IS_ATTACHED, launches, report_of

CONTAINER = "docker run monsantoco/etcd-aws-cluster"
JINJA = "## template: jinja\n#cloud-config\n"


def warnings_of(text):
    user_data = gzip.compress(text.encode())
    report = report_of(**IS_ATTACHED, DescribeLaunchTemplateVersions=launches(user_data))
    return "\n".join(report.recommended).encode().decode()  # a lone surrogate could not be printed


def encoded_file(text):
    return f"- {{encoding: gz+b64, content: {base64.b64encode(gzip.compress(text.encode())).decode()}}}\n"


def doubling(first, template):
    """Return YAML in which the alias ``last`` stands for 2**60 copies of ``first``."""
    levels = [f"a{number}: &a{number} {template.replace('ALIAS', f'*a{number - 1}')}" for number in range(1, 60)]
    return "\n".join([f"a0: &a0 {first}", *levels, f"z: &last {template.replace('ALIAS', '*a59')}"])


TOO_LARGE = {
    "aliases": doubling("x", "[ALIAS, ALIAS]"),
    "aliases in !!omap": doubling("x", "!!omap [a: ALIAS, b: ALIAS]"),
    "aliases as keys": doubling("x", "!!pairs [ALIAS : a, ALIAS : b]"),
    "merged mappings": doubling("{a: b}", "{<<: [ALIAS, ALIAS]}"),
    "an alias of itself": "a: &a [*a]",
    "many items": "a:\n" + "- b\n" * 200_000,
    "many levels": "a: " + "[" * 5_000,
}


@pytest.mark.parametrize("kind", TOO_LARGE)
def test_a_huge_document_gets_a_warning_and_is_searched_as_text(kind):
    warnings = warnings_of(f"#cloud-config\nruncmd: [{CONTAINER}]\n{TOO_LARGE[kind]}\n")

    assert f"over {MAX_NODES:,} values" in warnings
    assert "runs the container" in warnings


@pytest.mark.parametrize("content", ["a:\n" + "- b\n" * MAX_NODES, f"a: b\n#{'c' * 1_000_000}"], ids=["values", "text"])
def test_the_files_of_a_cloud_config_share_one_limit(content):
    assert "too much YAML" in warnings_of(f"#cloud-config\nwrite_files:\n{encoded_file(content) * 4}")


@pytest.mark.parametrize(
    "line",
    [f"a: 0x{'f' * 4000}", f"a: 1{':1' * 100_000}", f"b: !!omap [c: {CONTAINER}]", '"\\ud800": 1\n"\\ud800": 2'],
    ids=["hexadecimal", "base 60", "omap", "a repeated surrogate"],
)
def test_an_odd_value_does_not_hide_the_container(line):
    assert "runs the container" in warnings_of(f"#cloud-config\n{line}\nruncmd: [{CONTAINER}]\n")


@pytest.mark.parametrize("file", ['{encoding: b64, content: "\\ud800"}', '{source: "data:,\\ud800"}'])
def test_a_file_with_an_invalid_character_is_reported(file):
    assert "has an invalid character" in warnings_of(f"#cloud-config\nwrite_files: [{file}]\n")


@pytest.mark.parametrize(
    "lines",
    [
        "hostname: {{ v1.local_hostname }}",
        "{# a\ncomment #}\nfqdn: {{ v1.local_hostname }}.example.com",
        "{% if v1.region == 'eu-west-1' %}\ntimezone: UTC\n{% else %}\ntimezone: CET\n{% endif %}",
    ],
)
def test_a_jinja_template_is_no_mistake_and_its_encoded_files_are_read(lines):
    warnings = warnings_of(f"{JINJA}{lines}\nwrite_files:\n{encoded_file(CONTAINER)}")

    assert "runs the container" in warnings
    assert "cloud-config" not in warnings


def test_both_branches_of_a_template_are_searched():
    branches = f"{{% if a %}}\nruncmd: [{CONTAINER}]\n{{% else %}}\nruncmd: [ls]\n{{% endif %}}\n"
    assert "runs the container" in warnings_of(JINJA + branches)


def test_a_template_that_only_rendering_turns_into_yaml_is_not_called_invalid():
    warnings = warnings_of(f"{JINJA}a: b\n{{{{ more_keys }}}}\nc: d\n")

    assert "cannot be read without rendering it" in warnings
    assert "not valid YAML" not in warnings


INTERRUPTED_IMPORT = """
import sys

class Interrupt:
    def find_spec(self, name, *_):
        if name == "yaml.dumper":
            sys.meta_path.remove(self)
            raise KeyboardInterrupt

sys.meta_path.insert(0, Interrupt())
try:
    from etcd_aws_cdk.attach.user_data import read_file
    read_file(b"#cloud-config")
except KeyboardInterrupt:
    print("interrupted")
"""


def test_ctrl_c_during_the_import_of_pyyaml_causes_no_other_error():
    result = subprocess.run([sys.executable, "-c", INTERRUPTED_IMPORT], capture_output=True, text=True, check=False)

    assert (result.stdout, result.stderr) == ("interrupted\n", "")
