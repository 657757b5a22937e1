"""The file of settings that ``etcd-aws template`` and ``init`` read."""

import re
from pathlib import Path

import pytest

from etcd_aws.settings_file import read_file
from etcd_aws_cdk.settings.model import Settings, SettingsError


@pytest.mark.parametrize(
    "content",
    [
        b'{"size": 5}',
        b'{"size": 5, "etcd:size": 5}',
        b'{"etcd:size": " 5", "etcd:cluster_name": "orders"}',
        '{\r\n"size": 5}\r\n'.encode("utf-8-sig"),
        '{"size": 5}'.encode("utf-16"),
        b'{"app": "python3 app.py", "context": {"cli-telemetry": false, "etcd:size": 5}}',
        b'{"size": 3, "clusters": [{"cluster_name": "users"}, {"cluster_name": "orders", "size": 5}]}',
    ],
)
def test_equivalent_files_yield_the_same_settings(content: bytes, tmp_path: Path) -> None:
    (file := tmp_path / "etcd.json").write_bytes(content)
    assert read_file(file, "orders").settings == Settings(cluster_name="orders", size=5)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "line 1, column 1: got '', expected a JSON object"),
        (b"{'size': 5}", "with straight double quotes"),
        (b'{"size": 5\n "auth": true}', """line 2, column 2: got '"auth": true}', expected a comma after"""),
        (b'{"clients": [{"user": "a"} {"user": "b"}]}', "expected a comma after the previous value"),
        (b'{"size": 5\n', "expected a closing bracket"),
        (b'{"clients": [{"user": "a"}}', "expected a closing bracket"),
        (b'{"etcd_version": 3.7.5}', "with straight double quotes"),
        (b'{"size": "\xe4"}', "expected a file in UTF-8"),
        (b"[]", "got [], expected a JSON object"),
        (b'{"size": 3, "etcd:size": 5}', "etcd:size: got 3 and 5, expected this key once"),
        (b'{"size": 3, "size": 5}', "size: got 3 and 5"),
        (b'{"context": {"etcd:size": 3, "etcd:size": 5}}', "etcd:size: got 3 and 5"),
        (b'{"context": {"etcd:clusters": [{"size": 3, "size": 5}]}}', "size: got 3 and 5"),
        (b'{"context": {"etcd:size": 3}, "context": {}}', "expected this key once"),
        (b'{"sizes": 3}', "did you mean etcd:size?"),
        (b'{"etcd:size": 5, "context": {}}', 'got etcd:size outside the "context" object'),
        (b'{"etcd_size": 5, "context": {}}', 'got etcd_size outside the "context" object'),
        (b'{"app": "python app.py", "etcd:size": 5}', 'got etcd:size outside the "context" object'),
        (b'{"context": {"etcd:clients": [{"write": [], "write": [""]}]}}', "write: got [] and"),
        (b'{"context": {"deletion_protection": true}}', "expected the key etcd:deletion_protection"),
        (b'{"cluster_name": "users"}', "got 'users', expected orders"),
        (b'{"vpc_id": "Parameter", "subnet_ids": ["subnet-01234567"]}', "got 'subnet-01234567', expected nothing"),
    ],
)
def test_an_invalid_file_is_reported_with_its_name_and_its_error(content: bytes, message: str, tmp_path: Path) -> None:
    (file := tmp_path / "etcd.json").write_bytes(content)
    with pytest.raises(SettingsError, match=rf"etcd\.json: .*{re.escape(message)}"):
        read_file(file, "orders")


def test_the_file_may_have_comments_and_trailing_commas(tmp_path):
    path = tmp_path / "etcd.json"
    lines = ("// ours", '{"cluster_name": null, "size": 5, /* "size": 7, */', '"etcd_url": "https://a//b", # c')
    path.write_text("\n".join([*lines, '"tags": ["a=b",],', "}"]))
    settings = read_file(path, "orders").settings
    assert (settings.size, settings.etcd_url, settings.tags) == (5, "https://a//b", "a=b")


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("# ours\nsize: 5\n", "YAML"),
        ("---\nsize: 5", "YAML"),
        ("size = 5\n", "tfvars"),
        ('"etcd:size": 5,', "without braces"),
    ],
)
def test_a_file_in_another_format_is_identified(tmp_path, text, said):
    (tmp_path / "etcd.json").write_text(text)
    with pytest.raises(SettingsError, match=said):
        read_file(tmp_path / "etcd.json", "orders")


@pytest.mark.parametrize(
    ("content", "said"),
    [(" " * 2**21, "at most 1048576 bytes"), ("[" * 100_000, "nested"), (f'{{"size": {"9" * 5000}}}', "18 digits")],
    ids=["large", "nested", "digits"],
)
def test_an_oversized_settings_file_is_refused(content, said, tmp_path):
    (path := tmp_path / "etcd.json").write_text(content)
    with pytest.raises(SettingsError, match=said):
        read_file(path, "orders")
