"""The upload probe fails on AWS's unexpected answers. tests/lab/test_local_aws.py shows that it can pass."""

from unittest.mock import MagicMock

import pytest

from acceptance.upload_probe import upload_and_copy
from tests.unit.acceptance.fake_account import aws_error


def test_the_probe_fails_if_its_role_is_not_denied_anything():
    with pytest.raises(RuntimeError, match="may upload without the header"):
        list(upload_and_copy(MagicMock(), "bucket"))


def test_the_probe_fails_if_an_accepted_upload_is_empty():
    s3 = MagicMock()
    s3.put_object.side_effect = aws_error("AccessDenied")
    s3.get_object()["Body"].read.return_value = b""
    with pytest.raises(RuntimeError, match="content differs"):
        next(upload_and_copy(s3, "bucket"))
