"""Which bucket ``etcd-aws template`` uses for a stack's files."""

import json

import pytest
from botocore.exceptions import EndpointConnectionError

from etcd_aws.commands.template.bucket_choice import prepare_bucket
from etcd_aws.commands.template.deployed import Deployed
from etcd_aws.errors import CommandError
from etcd_aws_cdk.settings.model import Settings
from tests.fakes.fake_session import PLACE, FakeSession, aws_error
from tests.unit.command.commands.template.templates import template

DEFAULT = f"etcd-aws-cluster-{PLACE.account}-{PLACE.region}"
CUSTOM = "my-files"


class Account:
    """An account with one bucket, and a stack whose function has this ``Code``. Without it, there is no stack.

    Attributes:
        errors: The error of an operation, by its name.
    """

    def __init__(self, code, bucket):
        self._code = code
        self.buckets = {bucket}
        self.lifecycle_rules = []
        self.errors = {}

    def choose_bucket(self, requested="", **settings):
        session = FakeSession(self._respond)
        deployed = Deployed(session, "Etcd")
        return prepare_bucket(session, Settings().model_copy(update=settings), deployed, requested).bucket

    def _respond(self, operation, request):
        match operation.name:
            case name if name in self.errors:
                raise self.errors[name]
            case "DescribeStacks" if self._code is None:
                raise aws_error("ValidationError", 400, "Stack with id Etcd does not exist")
            case "HeadBucket" if request["Bucket"] not in self.buckets:
                raise aws_error("404", 404)
            case "CreateBucket":
                self.buckets.add(request["Bucket"])

        deployed = template(Status=("AWS::Lambda::Function", {"Code": self._code}))
        return {
            "DescribeStacks": {"Stacks": [{"StackStatus": "CREATE_COMPLETE"}]},
            "GetBucketLifecycleConfiguration": {"Rules": self.lifecycle_rules},
            "GetCallerIdentity": {"Account": PLACE.account},
            "GetTemplate": {"TemplateBody": json.dumps(deployed | {"Description": "(etcd-aws-cluster)"})},
        }.get(operation.name, {})


def code_in(bucket):
    return {"S3Bucket": bucket, "S3Key": "etcd-aws-cluster/0123.zip"}


@pytest.mark.parametrize("bucket", [CUSTOM, DEFAULT])
def test_a_stack_keeps_its_bucket(bucket, capsys):
    account = Account(code_in(bucket), bucket)

    assert account.choose_bucket() == bucket
    assert account.buckets == {bucket}
    assert capsys.readouterr().out == f"Keeping the bucket {bucket}, which the stack Etcd uses.\n"


def test_the_option_moves_a_stack_to_another_bucket():
    account = Account(code_in(CUSTOM), CUSTOM)
    account.buckets.add("other-files")

    assert account.choose_bucket("other-files") == "other-files"


@pytest.mark.parametrize(
    "code",
    [
        pytest.param(None, id="a new stack"),
        pytest.param({"S3Bucket": "cdk-assets", "S3Key": "0123.zip"}, id="deployed by CDK"),
        pytest.param(code_in({"Fn::Sub": "cdk-${AWS::Region}"}), id="deployed by CDK without a region"),
        pytest.param(code_in(DEFAULT), id="the default bucket was deleted"),
    ],
)
def test_other_stacks_get_the_default_bucket(code, capsys):
    assert Account(code, "cdk-assets").choose_bucket() == DEFAULT
    assert capsys.readouterr().out == f"Created the bucket {DEFAULT} for the functions' code and the agent.\n"


@pytest.mark.parametrize(("attach", "consequence"), [(False, "will replace all members"), (True, "AgentUrl")])
def test_a_stack_whose_bucket_was_deleted_gets_the_default_bucket_and_a_notice(attach, consequence, capsys):
    account = Account(code_in(CUSTOM), CUSTOM)
    account.buckets.clear()

    assert account.choose_bucket(attach=attach) == DEFAULT
    assert account.buckets == {DEFAULT}
    printed = capsys.readouterr().out
    assert f"The bucket {CUSTOM}, which the stack Etcd uses, no longer exists" in printed
    assert consequence in printed


def test_a_stack_keeps_a_deleted_bucket_that_is_created_again_as_the_notice_advises(capsys):
    account = Account(code_in(CUSTOM), DEFAULT)
    account.choose_bucket()
    assert f"create the bucket {CUSTOM} again" in capsys.readouterr().out

    account.buckets.add(CUSTOM)

    assert account.choose_bucket() == CUSTOM


@pytest.mark.parametrize("operation", ["HeadBucket", "GetBucketLifecycleConfiguration"])
@pytest.mark.parametrize("status", [403, 500])
def test_another_error_of_the_stacks_bucket_stops_the_command(operation, status, monkeypatch):
    monkeypatch.setattr("time.sleep", lambda _: None)
    account = Account(code_in(CUSTOM), CUSTOM)
    account.errors[operation] = aws_error(str(status), status)

    with pytest.raises(CommandError, match=f"(?s)cannot read the bucket {CUSTOM}.*{status}.*--bucket"):
        account.choose_bucket()
    assert account.buckets == {CUSTOM}


def test_an_unreachable_bucket_stops_the_command(monkeypatch):
    monkeypatch.setattr("time.sleep", lambda _: None)
    account = Account(code_in(CUSTOM), CUSTOM)
    account.errors["HeadBucket"] = EndpointConnectionError(endpoint_url="S3")

    with pytest.raises(CommandError, match=r"(?s)Could not connect.*--bucket"):
        account.choose_bucket()


@pytest.mark.parametrize(
    ("code", "bucket", "requested"),
    [(None, CUSTOM, CUSTOM), (None, DEFAULT, ""), (code_in(CUSTOM), CUSTOM, ""), (code_in(DEFAULT), DEFAULT, "")],
)
def test_a_bucket_that_expires_the_files_is_refused_however_it_was_chosen(code, bucket, requested):
    account = Account(code, bucket)
    account.lifecycle_rules = [{"ID": "tidy", "Status": "Enabled", "Expiration": {"Days": 30}}]

    with pytest.raises(CommandError, match="lifecycle rule 'tidy'"):
        account.choose_bucket(requested)
