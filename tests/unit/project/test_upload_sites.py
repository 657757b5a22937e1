"""Every upload to S3 goes through ``aws/uploads.py``. Any other would fail only in a company's account."""

import ast

import pytest

from lab.paths import ROOT

FOLDERS = ("lambda_src", "bootstrap_agent", "etcd_aws", "infra", "acceptance")
UPLOAD_METHODS = {"put_object", "copy_object", "create_multipart_upload", "upload_file", "upload_fileobj"}
RESOURCE_METHODS = {"copy_from", "initiate_multipart_upload"}
EXEMPT = {
    "lambda_src/etcd_aws_cluster/aws/uploads.py": ["s3.copy", "s3.put_object", "s3.upload_fileobj"],
    "etcd_aws/commands/template/bucket.py": ["self._s3.put_object"],  # it always sends the header
    "acceptance/upload_probe.py": ["s3.put_object"],  # it expects the denial
}


def direct_uploads(source):
    methods = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Attribute) and node.attr in UPLOAD_METHODS | RESOURCE_METHODS:
            methods.append(node)
        elif isinstance(node, ast.Call) and is_copy_or_put_of_s3(node):
            methods.append(node.func)
    return sorted(map(ast.unparse, methods))


def is_copy_or_put_of_s3(call):
    """Dictionaries and queues have methods of these names too, but with other arguments."""
    receiver, _, method = ast.unparse(call.func).rpartition(".")
    if method == "copy":
        return receiver not in {"", "uploads", "shutil", "copy"} and bool(call.args or call.keywords)
    return method == "put" and any(keyword.arg == "Body" for keyword in call.keywords)


def test_no_upload_bypasses_the_retry_with_encryption_headers():
    paths = [path for folder in FOLDERS for path in (ROOT / folder).rglob("*.py")]
    uploads_by_file = {path.relative_to(ROOT).as_posix(): direct_uploads(path.read_text("utf-8")) for path in paths}
    sites = {file: methods for file, methods in uploads_by_file.items() if methods}
    assert sites == EXEMPT, "Use put, upload or copy of etcd_aws_cluster.aws.uploads"


@pytest.mark.parametrize(
    "source", ["partial(client.upload_file, path)", "self._client.copy(*places)", "s3.Object(name, key).put(Body=data)"]
)
def test_other_ways_to_write_an_upload_are_found(source):
    assert direct_uploads(source)
