"""How the backup function installs etcd for a trial restore. test_inspection.py starts that etcd."""

import hashlib
import tarfile
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from etcd_aws_cluster.backup.trial_restore import CannotRunError, install_etcd


def test_etcd_for_a_trial_restore_is_installed_only_with_the_right_checksum(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "etcd-v3.5.33-linux-arm64").mkdir()
    (tmp_path / "etcd-v3.5.33-linux-arm64" / "etcd").write_text("#!/bin/sh")
    with tarfile.open(tmp_path / "etcd.tar.gz", "w:gz") as archive:
        archive.add(tmp_path / "etcd-v3.5.33-linux-arm64", "etcd-v3.5.33-linux-arm64")
    content = (tmp_path / "etcd.tar.gz").read_bytes()
    s3 = MagicMock()
    s3.download_file.side_effect = lambda _bucket, _key, path: Path(path).write_bytes(content)
    monkeypatch.setenv("PATH", "/nowhere")
    url = "s3://archives/etcd.tar.gz"
    (tmp_path / "work").mkdir()

    assert (install_etcd(s3, ("", url), hashlib.sha256(content).hexdigest(), tmp_path / "work") / "etcd").exists()

    with pytest.raises(CannotRunError, match="checksum"):
        install_etcd(s3, (url,), "0" * 64, tmp_path / "work")

    objects = {"copy": content, "corrupt-copy": b"corrupt", "source": content}
    s3.download_file.side_effect = lambda _bucket, key, path: Path(path).write_bytes(objects[key])
    for copy, expected in (("copy", ["copy"]), ("corrupt-copy", ["corrupt-copy", "source"])):
        s3.download_file.reset_mock()
        install_etcd(s3, (f"s3://a/{copy}", "s3://a/source"), hashlib.sha256(content).hexdigest(), tmp_path / "work")
        assert [call.args[1] for call in s3.download_file.call_args_list] == expected
