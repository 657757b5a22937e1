"""What docs/security.md says of roles that may read much of the account, with and without its two Deny policies."""

import pytest

from etcd_aws_cluster.api.clients import user_secret_name
from etcd_aws_cluster.api.names import signer_name, stack_name
from tests.infra.permissions import ACCOUNT, REGION, IamCall, Policies
from tests.infra.protected import PAGE
from tests.support.manual_policies import policy_in
from tests.support.templates import HTTPS, of_type, properties_of, synthesize

GET_SECRET = "secretsmanager:GetSecretValue"
CLIENTS = [
    {"user": "kube", "admin": True, "secret": True},
    {"user": "shop", "write": ["/shop/"], "secret": True},
    # The ARN of shop's secret also ends with a hyphen and six characters.
    {"user": "shop-worker", "write": ["/worker/"], "secret": True},
]
SETTINGS = HTTPS | {"etcd:cluster_name": "orders", "etcd:etcd_version": "3.7", "etcd:auth": True}


def allow(*actions):
    return {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": list(actions), "Resource": "*"}]}


def without_conditions(policy):
    statements = [{key: part for key, part in entry.items() if key != "Condition"} for entry in policy["Statement"]]
    return policy | {"Statement": statements}


# The actions of version 188 for the services that are tried below.
# https://docs.aws.amazon.com/aws-managed-policy/latest/reference/ReadOnlyAccess.html
READ_ONLY_ACCESS = allow(
    *("lambda:Get*", "lambda:List*", "logs:Describe*", "logs:FilterLogEvents", "logs:Get*"),
    *("s3:DescribeJob", "s3:Get*", "s3:List*", "sqs:Get*", "sqs:List*", "sqs:Receive*"),
    *("secretsmanager:Describe*", "secretsmanager:GetResourcePolicy", "secretsmanager:List*"),
    *("ssm:Describe*", "ssm:Get*", "ssm:List*"),
)
SECRET_READER = [READ_ONLY_ACCESS, allow(GET_SECRET)]
KEEP_OUT = policy_in("Keep other people out")
DENY_OTHER_CLIENTS = policy_in("Protect the clients' secrets")

HARMLESS = {"list snapshots", "read the record", "read logs"}
CLIENT_SECRETS = {f"read the secret of {user}" for user in ("kube", "shop", "shop-worker", "shop in another cluster")}
OTHER_SECRET = "read a secret of another application"
ROLES = {
    "ReadOnlyAccess": ([READ_ONLY_ACCESS], {*HARMLESS, "receive messages"}),
    "ReadOnlyAccess, kept out": ([READ_ONLY_ACCESS, KEEP_OUT], HARMLESS),
    "all secrets": (
        SECRET_READER,
        {*HARMLESS, "receive messages", OTHER_SECRET, *CLIENT_SECRETS, "read the secret of etcd-aws"},
    ),
    "all secrets, kept out": ([*SECRET_READER, KEEP_OUT], {*HARMLESS, OTHER_SECRET, *CLIENT_SECRETS}),
    "the client shop, with both policies": (
        [*SECRET_READER, KEEP_OUT, DENY_OTHER_CLIENTS],
        {*HARMLESS, OTHER_SECRET, "read the secret of shop"},
    ),
    "no client, with both policies": (
        [*SECRET_READER, KEEP_OUT, without_conditions(DENY_OTHER_CLIENTS)],
        {*HARMLESS, OTHER_SECRET},
    ),
}
"""The policies of each role, and everything in ``attempts`` that it may do."""


def with_reader(template, documents):
    """Return the template's policies, with the role Reader that has these identity policies."""
    resources = {"Reader": {"Type": "AWS::IAM::Role", "Properties": {}}}
    for number, document in enumerate(documents):
        properties = {"PolicyDocument": document, "Roles": [{"Ref": "Reader"}]}
        resources[f"Attached{number}"] = {"Type": "AWS::IAM::Policy", "Properties": properties}
    return Policies({"Resources": template["Resources"] | resources})


def secret_arn(name):
    return f"arn:aws:secretsmanager:{REGION}:{ACCOUNT}:secret:{name}-AbCdEf"


def attempts(template):
    """Yield what the manual names, each with a call that the role Reader would have to make."""
    policies = Policies(template)
    (bucket,) = policies.arns("AWS::S3::Bucket", "Backups")
    (ca,) = policies.arns("AWS::SecretsManager::Secret", "CertificatesCa")
    (queue_id,) = (name for name in of_type(template, "AWS::SQS::Queue") if name.startswith("ControllerQueue"))
    queue = f"arn:aws:sqs:{REGION}:{ACCOUNT}:{stack_name('orders')}-{queue_id}-0123456789ab.fifo"
    signer = f"arn:aws:lambda:{REGION}:{ACCOUNT}:function:{signer_name('orders')}"
    record = f"arn:aws:ssm:{REGION}:{ACCOUNT}:parameter/etcd-aws-cluster/orders/record"
    log_group = f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:/etcd-aws-cluster/orders/members"

    yield "list snapshots", IamCall("Reader", "s3:ListBucketVersions", bucket)
    yield "read snapshots", IamCall("Reader", "s3:GetObject", f"{bucket}/hourly.db")
    yield "read snapshots", IamCall("Reader", "s3:GetObjectVersion", f"{bucket}/hourly.db")
    yield "read the record", IamCall("Reader", "ssm:GetParameter", record)
    yield "read logs", IamCall("Reader", "logs:FilterLogEvents", log_group)
    yield "receive messages", IamCall("Reader", "sqs:ReceiveMessage", queue)
    yield "get a certificate", IamCall("Reader", "lambda:InvokeFunction", signer)
    # The key is not in the secret's current version, so a request has to name a version.
    for version in ({"secretsmanager:VersionId": "any"}, {"secretsmanager:VersionStage": "generation-1"}):
        yield "read the CA's key", IamCall("Reader", GET_SECRET, ca, context=version)

    secrets = {f"read the secret of {user}": user_secret_name("orders", user) for user in users_in(template)}
    secrets["read the secret of shop in another cluster"] = user_secret_name("orders-2", "shop")
    secrets[OTHER_SECRET] = "database"
    for attempt, name in secrets.items():
        # A request can have the name or the ARN, and AWS does not document which of them the condition key then has.
        for secret_id in (name, secret_arn(name)):
            context = {"secretsmanager:SecretId": secret_id}
            yield attempt, IamCall("Reader", GET_SECRET, secret_arn(name), context=context)


def users_in(template):
    secrets = properties_of(template, "AWS::SecretsManager::Secret").values()
    return [secret["Name"].rpartition("/")[2] for secret in secrets if "/users/" in secret.get("Name", "")]


@pytest.fixture(scope="module")
def template():
    return synthesize(SETTINGS | {"etcd:clients": CLIENTS})


@pytest.mark.parametrize("role", ROLES)
def test_a_broad_reader_can_do_exactly_what_the_manual_says(template, role):
    documents, allowed = ROLES[role]
    calls = list(attempts(template))

    assert allowed <= {attempt for attempt, _ in calls}
    expected = [call._replace(allowed=attempt in allowed) for attempt, call in calls]
    assert with_reader(template, documents).mismatches(expected) == []


def test_the_members_may_read_every_clusters_snapshots_in_a_shared_bucket():
    """The keys of snapshots do not contain the cluster's name."""
    policies = Policies(synthesize(SETTINGS | {"etcd:backup_bucket": "shared"}))

    assert policies.mismatches([IamCall("Members", "s3:GetObjectVersion", "arn:aws:s3:::shared/manual.db")]) == []
    threat_model = PAGE.partition("## Threat model")[2].partition("\n#")[0]
    assert "`etcd:backup_bucket`" in threat_model
