"""AWS's bad habits, as boto3 meets them in the running local AWS."""

import contextlib
import io
import itertools
import json
import time
import zipfile

import boto3.session
import pytest
import urllib3
from botocore.config import Config
from botocore.exceptions import ClientError, ConnectionClosedError

from lab import Lab
from lab.deployment import ACCOUNT, IMAGE, REGION, function_platform
from lab.local_aws.habits.failing_calls import CALLS_BETWEEN_FAILURES
from lab.local_aws.habits.model import Habit
from lab.settings import OPERATOR_ROLE
from tests.lab.waiting import SETTLE_S

OPERATOR_ARN = f"arn:aws:iam::{ACCOUNT}:role/{OPERATOR_ROLE}"
GROUP = {"AutoScalingGroupName": "etcd"}


@pytest.fixture(scope="module")
def started_lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("lab"), simulated_hosts=False) as lab:
        lab._make_roles()
        yield lab


@pytest.fixture
def lab(started_lab):
    yield started_lab
    started_lab.disable_bad_habits()


@pytest.fixture(scope="module")
def subnet(started_lab):
    ec2, cidr = started_lab.client("ec2"), started_lab.state.cidr
    vpc = ec2.create_vpc(CidrBlock=cidr)["Vpc"]["VpcId"]
    return ec2.create_subnet(VpcId=vpc, CidrBlock=cidr, AvailabilityZone=f"{REGION}a")["Subnet"]["SubnetId"]


@pytest.fixture(scope="module")
def group(started_lab, subnet):
    data = {"ImageId": IMAGE, "InstanceType": "t4g.micro"}
    started_lab.client("ec2").create_launch_template(LaunchTemplateName="etcd", LaunchTemplateData=data)
    started_lab.autoscaling.create_auto_scaling_group(
        **GROUP, MinSize=0, MaxSize=9, VPCZoneIdentifier=subnet, LaunchTemplate={"LaunchTemplateName": "etcd"}
    )


def operator(lab, service, role=OPERATOR_ROLE):
    """Return a client with the credentials that ``etcd-aws`` gets. It does not retry."""
    variables = lab.operator_environment(role)
    keys = (variables[f"AWS_{name}"] for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN"))
    config = Config(proxies={}, retries={"total_max_attempts": 1})
    return boto3.session.Session(*keys, REGION).client(service, endpoint_url=lab.state.aws_endpoint, config=config)


def outcome(call, **request):
    try:
        call(**request)
    except ClientError as error:
        return error.response["Error"]["Code"]
    except ConnectionClosedError:
        return "closed"
    return "ok"


def resize(lab, size):
    lab.autoscaling.set_desired_capacity(**GROUP, DesiredCapacity=size)
    lab.wait_in_service(size, SETTLE_S)


def write_parameter(ssm):
    return outcome(ssm.put_parameter, Name="/written", Value="x", Type="String", Overwrite=True)


def test_writes_fail_in_each_way_and_some_take_effect_nevertheless(lab):
    ssm = operator(lab, "ssm")
    write_parameter(ssm)
    lab.enable_bad_habits(1, [Habit.FAILING_CALLS], max_failures_in_a_row=30)

    unknown_outcomes = itertools.product(["InternalServerError", "closed"], [False, True])
    observed, version = set(), 1
    for _ in range(80):
        result = write_parameter(ssm)
        previous_version = version
        version = lab.ssm.get_parameter(Name="/written")["Parameter"]["Version"]
        observed.add((result, version > previous_version))

    assert observed == {("ok", True), ("ThrottlingException", False), *unknown_outcomes}


def test_presigned_requests_fail_too(lab):
    url = operator(lab, "sts").generate_presigned_url("get_caller_identity", HttpMethod="GET")
    lab.enable_bad_habits(1, [Habit.FAILING_CALLS], max_failures_in_a_row=30)

    bodies = ""
    for _ in range(80):
        with contextlib.suppress(urllib3.exceptions.ProtocolError):
            bodies += urllib3.request("GET", url, retries=False).data.decode()

    assert OPERATOR_ROLE in bodies
    assert "<Code>Throttling</Code>" in bodies
    assert "<Code>InternalFailure</Code>" in bodies


@pytest.mark.parametrize("limit", [1, 2])
def test_a_seed_decides_which_calls_fail_and_successes_follow_each_run_of_failures(lab, limit):
    ssm = operator(lab, "ssm")

    def successes(seed):
        lab.enable_bad_habits(seed, [Habit.FAILING_CALLS], max_failures_in_a_row=limit)
        return [outcome(ssm.describe_parameters) == "ok" for _ in range(100)]

    first = successes(1)
    assert successes(1) == first != successes(2)
    runs = [(is_success, len(list(calls))) for is_success, calls in itertools.groupby(first)]
    assert max(length for is_success, length in runs if not is_success) == limit
    assert min(length for is_success, length in runs[1:-1] if is_success) >= CALLS_BETWEEN_FAILURES


@pytest.mark.parametrize(
    ("service", "operation", "codes"),
    [
        ("autoscaling", "describe_auto_scaling_groups", {"Throttling", "InternalFailure"}),
        ("ec2", "describe_instances", {"RequestLimitExceeded", "InternalError"}),
        ("lambda", "list_functions", {"TooManyRequestsException", "ServiceException"}),
        ("s3", "list_buckets", {"SlowDown", "InternalError"}),
    ],
)
def test_errors_have_the_format_of_their_service(lab, service, operation, codes):
    call = getattr(operator(lab, service), operation)
    lab.enable_bad_habits(1, [Habit.FAILING_CALLS], max_failures_in_a_row=9)

    assert {outcome(call) for _ in range(100)} == {"ok", "closed", *codes}


def test_the_labs_own_clients_are_spared(lab):
    clients = [lab.client("ssm", tries=1), lab.client("ssm", role_arn=OPERATOR_ARN, tries=1)]
    lab.enable_bad_habits(1)

    assert {outcome(ssm.describe_parameters) for ssm in clients for _ in range(60)} == {"ok"}


def test_a_read_of_a_parameter_can_miss_a_write_but_not_for_ever(lab):
    ssm = operator(lab, "ssm")
    lab.enable_bad_habits(1, [Habit.LATE_READS])

    def misses_a_write():
        version = ssm.put_parameter(Name="/late", Value="x", Type="String", Overwrite=True)["Version"]
        return not reads(version)

    def reads(version):
        return [parameter["Version"] for parameter in ssm.get_parameters(Names=["/late"])["Parameters"]] == [version]

    lab.wait_for(misses_a_write, SETTLE_S, "a late read")
    newest = lab.ssm.get_parameter(Name="/late")["Parameter"]["Version"]
    lab.wait_for(lambda: all(reads(newest) for _ in range(30)), SETTLE_S, "all reads to be current")


@pytest.mark.usefixtures("group")
def test_a_read_of_a_group_can_miss_a_resize(lab):
    autoscaling = operator(lab, "autoscaling")
    sizes = itertools.cycle([1, 0])
    lab.enable_bad_habits(1, [Habit.LATE_READS])

    def misses_a_resize():
        size = next(sizes)
        autoscaling.set_desired_capacity(**GROUP, DesiredCapacity=size)
        return autoscaling.describe_auto_scaling_groups()["AutoScalingGroups"][0]["DesiredCapacity"] != size

    lab.wait_for(misses_a_resize, SETTLE_S, "a late read")


@pytest.mark.usefixtures("group")
def test_ec2_can_deny_a_new_instance_and_show_a_terminated_one_as_running(lab):
    ec2 = operator(lab, "ec2")
    lab.enable_bad_habits(1, [Habit.LATE_READS])
    resize(lab, 0)
    after_launch, after_termination = set(), set()

    def has_seen_both():
        resize(lab, 1)
        ids = list(lab.instances())
        after_launch.update(outcome(ec2.describe_instances, InstanceIds=ids) for _ in range(20))
        resize(lab, 0)
        for _ in range(40):
            response = ec2.describe_instances(Filters=[{"Name": "instance-id", "Values": ids}])
            after_termination.update(each["Instances"][0]["State"]["Name"] for each in response["Reservations"])
        return "InvalidInstanceID.NotFound" in after_launch and "running" in after_termination

    lab.wait_for(has_seen_both, SETTLE_S, "late reads")


@pytest.mark.usefixtures("group")
def test_an_instance_on_a_failed_host_stays_shutting_down_until_the_habit_ends(lab):
    resize(lab, 3)
    failed, terminated, _healthy = lab.instances()
    lab.enable_bad_habits(1, [Habit.STUCK_TERMINATIONS])
    lab.kill(failed, ec2="impaired")
    lab.kill(terminated, ec2="terminated")
    lab.autoscaling.set_desired_capacity(**GROUP, DesiredCapacity=0)

    lab.wait_for(lambda: list(lab.instances()) == [failed], SETTLE_S, "the other instances to terminate")
    lab.wait_for(lambda: lab.control.strikes()[-1]["victim"] == failed, SETTLE_S, "the failed one to be stuck")
    assert [host["state"] for host in lab.hosts() if host["instance_id"] == failed] == ["shutting-down"]

    lab.disable_bad_habits()
    lab.wait_in_service(0, SETTLE_S)


def test_only_a_function_in_a_vpc_goes_inactive_and_an_invocation_reactivates_it(lab, subnet):
    code = io.BytesIO()
    with zipfile.ZipFile(code, "w") as archive:
        archive.writestr("index.py", "def handle(event, context): pass")
    trust = {"Effect": "Allow", "Principal": {"Service": "lambda.amazonaws.com"}, "Action": "sts:AssumeRole"}
    role = lab.client("iam").create_role(RoleName="f", AssumeRolePolicyDocument=json.dumps({"Statement": [trust]}))
    settings = {"Runtime": function_platform()["etcd:function_runtime"], "Handler": "index.handle"}
    settings |= {"Role": role["Role"]["Arn"], "Code": {"ZipFile": code.getvalue()}}
    lab.client("lambda").create_function(FunctionName="inside", VpcConfig={"SubnetIds": [subnet]}, **settings)
    lab.client("lambda").create_function(FunctionName="outside", **settings)
    invoke = operator(lab, "lambda").invoke

    outcomes = {"inside": [], "outside": []}
    for seed, function in itertools.product(range(12), outcomes):
        lab.enable_bad_habits(seed, [Habit.INACTIVE_FUNCTIONS])
        outcomes[function].append(outcome(invoke, FunctionName=function, InvocationType="DryRun"))
    assert set(outcomes["inside"]) == {"ok", "ResourceNotReadyException", "ENINotReadyException"}
    assert set(outcomes["outside"]) == {"ok"}

    lab.enable_bad_habits(outcomes["inside"].index("ENINotReadyException"), [Habit.INACTIVE_FUNCTIONS])
    assert outcome(invoke, FunctionName="inside") != "ok"
    lab.wait_for(lambda: outcome(invoke, FunctionName="inside") == "ok", SETTLE_S, "the function to be active")


def test_a_new_permission_of_a_role_in_use_works_only_later(lab):
    lab.make_role("late")
    ssm = operator(lab, "ssm", "late")
    lab.enable_bad_habits(1, [Habit.LATE_PERMISSIONS])
    assert outcome(ssm.describe_parameters) == "AccessDeniedException"

    policy = json.dumps({"Statement": [{"Effect": "Allow", "Action": "ssm:*", "Resource": "*"}]})
    granted_at = time.monotonic()
    lab.client("iam").put_role_policy(RoleName="late", PolicyName="read", PolicyDocument=policy)

    lab.wait_for(lambda: outcome(ssm.describe_parameters) == "ok", SETTLE_S, "the permission to work")
    assert time.monotonic() - granted_at >= 3
