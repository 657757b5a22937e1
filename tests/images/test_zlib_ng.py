"""Some builds of Python compress with zlib-ng. If it gave other user data, they would replace the members.

At level 9, zlib and zlib-ng agree for most short texts, but not for all. So each program of the hosts is checked.
"""

import base64
import ctypes
import shutil

import pytest

from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.user_data import MAX_BYTES, host_files
from etcd_aws_cdk.user_data.compression import gzip_base64
from tools import conda_forge

pytestmark = pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba, which installs zlib-ng")

LEVEL = 9


def deflate_with(zlib_ng, data):
    """Return the compressed data without zlib's header and checksum."""
    output = ctypes.create_string_buffer(MAX_BYTES)
    size = ctypes.c_size_t(MAX_BYTES)
    assert zlib_ng.zng_compress2(output, ctypes.byref(size), data, ctypes.c_size_t(len(data)), LEVEL) == 0
    return output.raw[2 : size.value - 4]


@pytest.mark.timeout(600)
def test_zlib_ng_compresses_the_programs_to_the_same_bytes(tmp_path):
    conda_forge.install(tmp_path / "zlib-ng", "zlib-ng")
    zlib_ng = ctypes.CDLL(str(tmp_path / "zlib-ng/lib/libz-ng.so"))
    settings = read_settings({"etcd:data_volume": "ebs", "etcd:member_logs": True})
    programs = [file for file in host_files(settings, architecture="arm64") if file.is_program]

    assert programs
    for program in programs:
        in_user_data = base64.b64decode(gzip_base64(program.text))
        assert deflate_with(zlib_ng, program.text.encode()) in in_user_data, f"reword a line of {program.path}"
