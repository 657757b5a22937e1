"""What can be observed of a running lab."""

import json
import re
import threading
import time
from functools import cache, cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

lazy import boto3
lazy from botocore.config import Config

from etcd_aws_cluster.api.clients import user_secret_name
from etcd_aws_cluster.api.names import signer_name, stack_name
from lab.client_tls import CLIENT, ROLE, ClientTls
from lab.control import Control
from lab.deployment import aws_environment
from lab.environment import isolate_this_process
from lab.etcdctl import Etcdctl
from lab.hosts.user_data import environment_file
from lab.local_aws.habits.model import OBSERVER_SESSION
from lab.paths import LabError
from lab.settings import OPERATOR_ROLE
from lab.site import LabState

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_REPORT: Final = re.compile(r"REPORT RequestId: (\S+)\tDuration: ([\d.]+) ms")
_POLL_S: Final = (0.05, 0.5)  # the shortest and the longest pause; a poll costs about 20 ms of processor time
_POLL_PART: Final = 20  # a pause is a twentieth of the time waited so far
_SESSION_LOCK: Final = threading.Lock()  # a boto3 session is not thread-safe


@cache
def _session() -> Any:  # noqa: ANN401  # it makes clients by name
    """Return one boto3 session for all clients, because each session loads the API models again."""
    return boto3.session.Session()


class Observed:
    """Reads the state of a lab, and waits for changes. A process that creates one loses its shell's AWS variables.

    Args:
        directory: keeps all files of the lab.
    """

    def __init__(self, directory: Path) -> None:
        isolate_this_process()
        self.directory = directory.resolve()
        self._state: LabState | None = None
        self._clients: dict[tuple[str, int], Any] = {}

    @property
    def state(self) -> LabState:
        """Its ports, addresses and processes.

        Raises:
            LabError: it was not started.
        """
        if self._state is None:
            self._state = LabState.load(self.directory)
        return self._state

    # -- reading ------------------------------------------------------------------------------------------------------

    def client(self, service: str, *, role_arn: str = "", tries: int = 0) -> Any:  # noqa: ANN401  # made at run time
        """A boto3 client of the local AWS.

        Args:
            service: boto3's name of it.
            role_arn: the client acts as this role; default: as the account's root, which may do everything.
            tries: attempts for each call; default: boto3's.
        """
        if role_arn:
            return self._new_client(service, role_arn, tries)
        if (service, tries) not in self._clients:  # making one takes longer than most calls
            self._clients[service, tries] = self._new_client(service, "", tries)
        return self._clients[service, tries]

    def _new_client(self, service: str, role_arn: str, tries: int) -> Any:  # noqa: ANN401

        environment = aws_environment(self.state.aws_endpoint)
        keys = {
            "AccessKeyId": environment["AWS_ACCESS_KEY_ID"],
            "SecretAccessKey": environment["AWS_SECRET_ACCESS_KEY"],
        }
        if role_arn:
            assumed = self.client("sts").assume_role(RoleArn=role_arn, RoleSessionName=OBSERVER_SESSION)
            keys = assumed["Credentials"]
        with _SESSION_LOCK:
            return _session().client(
                service,
                aws_access_key_id=keys["AccessKeyId"],
                aws_secret_access_key=keys["SecretAccessKey"],
                aws_session_token=keys.get("SessionToken"),
                region_name=environment["AWS_REGION"],
                endpoint_url=self.state.aws_endpoint,
                config=Config(proxies={}, retries={"total_max_attempts": tries} if tries else None),
            )

    @property
    def autoscaling(self) -> Any:  # noqa: ANN401
        """A boto3 client of Auto Scaling."""
        return self.client("autoscaling")

    @property
    def sqs(self) -> Any:  # noqa: ANN401
        """A boto3 client of SQS."""
        return self.client("sqs")

    @property
    def ssm(self) -> Any:  # noqa: ANN401
        """A boto3 client of Systems Manager."""
        return self.client("ssm")

    @cached_property
    def control(self) -> Control:
        """The lab's control API: journal of transitions, calls, speed, faults, events."""
        return Control(self.state.control_url)

    @property
    def etcdctl(self) -> Etcdctl:
        """An etcdctl that knows the members' client URLs, and has a client's certificate if one is needed."""
        return Etcdctl(Path(self.state.etcd), self.client_urls(), self.tls)

    @property
    def tls(self) -> ClientTls:
        """The key and certificate of the lab's own client."""
        cluster = self.state.cluster
        folder = self.state.plain(self.directory) / "client" / cluster
        return ClientTls(signer_name(cluster), self._as_client, folder, self._password)

    @property
    def operator_tls(self) -> ClientTls:
        """The key and certificate of the administrator. The certificate names the user, so gRPC needs no password."""
        cluster = self.state.cluster
        folder = self.state.plain(self.directory) / "client" / f"{cluster}-operator"
        return ClientTls(signer_name(cluster), lambda: self._as_client(OPERATOR_ROLE), folder)

    def _password(self) -> str:
        secrets, name = self.client("secretsmanager"), user_secret_name(self.state.cluster, str(CLIENT["user"]))
        try:
            return str(json.loads(secrets.get_secret_value(SecretId=name)["SecretString"])["password"])
        except secrets.exceptions.ResourceNotFoundException:
            return ""

    def _as_client(self, role: str = ROLE, session: str = OBSERVER_SESSION) -> dict[str, str]:
        """The variables of a program that has a role, by default the lab's client, which the bad habits spare."""
        arn = f"arn:aws:iam::{self.state.account}:role/{role}"
        keys = self.client("sts").assume_role(RoleArn=arn, RoleSessionName=session)["Credentials"]
        return {
            **aws_environment(self.state.aws_endpoint),
            "AWS_ACCESS_KEY_ID": keys["AccessKeyId"],
            "AWS_SECRET_ACCESS_KEY": keys["SecretAccessKey"],
            "AWS_SESSION_TOKEN": keys["SessionToken"],
        }

    def client_urls(self) -> list[str]:
        """The client URLs of the cluster's hosts that are on and have their peers file."""
        hosts = [each for each in self.hosts() if each["group"] == self.state.cluster and each["powered"]]
        files = {each["address"]: environment_file(self.peers_file(each["instance_id"])) for each in hosts}
        # The file of the bash container has no URLs; its unit sets them.
        advertised = [
            file.get("ETCD_ADVERTISE_CLIENT_URLS", f"http://{address}:2379") for address, file in files.items() if file
        ]
        return [url.split(",")[0] for url in advertised]

    def group(self, name: str | None = None) -> dict[str, Any]:
        """A group (default: the cluster's) as DescribeAutoScalingGroups shows it.

        Raises:
            LabError: there is none.
        """
        wanted = name or self.state.cluster
        found = self.autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=[wanted])["AutoScalingGroups"]
        if not found:
            raise LabError(f"no Auto Scaling group {wanted}: deploy first")
        shown: dict[str, Any] = found[0]
        return shown

    def instances(self, name: str | None = None) -> dict[str, str]:
        """Lifecycle states of a group's instances by instance id."""
        return {each["InstanceId"]: each["LifecycleState"] for each in self.group(name)["Instances"]}

    def hosts(self) -> list[dict[str, Any]]:
        """All hosts ever started: ``instance_id``, ``address``, ``zone``, ``group``, ``state``, ``powered``."""
        listed: list[dict[str, Any]] = self.control.instances()["instances"]
        return listed

    def backup_bucket(self, cluster: str | None = None) -> str:
        """The name of the bucket with a cluster's snapshots (default: the lab's cluster)."""
        name = stack_name(cluster or self.state.cluster)
        (stack,) = self.client("cloudformation").describe_stacks(StackName=name)["Stacks"]
        return next(str(each["OutputValue"]) for each in stack["Outputs"] if each["OutputKey"] == "BackupBucket")

    def queue_url(self) -> str:
        """The URL of the controller's queue."""
        urls: list[str] = self.sqs.list_queues()["QueueUrls"]
        attributes = {
            url: self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"] for url in urls
        }
        redrive_policies = " ".join(queue.get("RedrivePolicy", "") for queue in attributes.values())
        return next(url for url in urls if attributes[url]["QueueArn"] not in redrive_policies)  # not the dead letters

    def record(self) -> dict[str, Any] | None:
        """The cluster's record, or None."""
        name = f"/etcd-aws-cluster/{self.state.cluster}/record"
        found = self.ssm.get_parameters(Names=[name])["Parameters"]
        if not found:
            return None
        record: dict[str, Any] = json.loads(found[0]["Value"])
        return record

    def transitions(self, *, after: int = 0, wait_s: float = 0.0) -> list[dict[str, Any]]:
        """The journal: ``seq``, ``at`` (this machine's monotonic seconds), ``kind``, ``instance``, ``to`` and more.

        ``kind`` is ``lifecycle`` (``from``, ``to``, ``cause``), ``timeout`` (of the hook ``to``) or ``host`` (``to`` is
        booted, agent-started, agent-done, etcd-started, etcd-ended).
        """
        return self.control.transitions(after=after, wait_s=wait_s)

    def newest_transition(self) -> int:
        """The ``seq`` of the journal's last line; 0 if there is none yet."""
        return max((int(each["seq"]) for each in self.transitions()), default=0)

    def folder(self, instance_id: str) -> Path:
        """The root folder of an instance's host, with ``agent.log`` and ``etcd.log``."""
        return self.directory / "instances" / instance_id

    def peers_file(self, instance_id: str) -> str:
        """The file that the agent wrote there; empty if there is none."""
        path = self.folder(instance_id) / "etc" / "sysconfig" / "etcd-peers"
        return path.read_text(encoding="utf-8") if path.exists() else ""

    def function_log(self, *, since_ms: int = 0, function: str = "") -> list[str]:
        """What the controller's runs logged, oldest first.

        Args:
            since_ms: nothing older than this (epoch milliseconds).
            function: only the functions whose name contains this.
        """
        return [line for _, line in self._logged(since_ms, function)]

    def run_since(self, since_ms: int) -> dict[str, Any]:
        """The logged end of the first run that began after a moment (epoch milliseconds); empty if there is none."""
        began: dict[str, float] = {}
        ended = []
        for at_ms, line in self._logged(since_ms, "Controller"):
            if report := _REPORT.match(line):
                began[report[1]] = at_ms - float(report[2])
            elif line.startswith("{") and (entry := json.loads(line)).get("message") == "run":
                ended.append(entry)
        return next((each for each in ended if began.get(each["function_request_id"], 0) >= since_ms), {})

    def _logged(self, since_ms: int, function: str = "") -> list[tuple[int, str]]:
        """Read the logs of all functions, or of those whose name contains ``function``, which is faster."""
        logs, lines = self.client("logs"), []
        for group in logs.describe_log_groups(**({"logGroupNamePattern": function} if function else {}))["logGroups"]:
            for page in logs.get_paginator("filter_log_events").paginate(
                logGroupName=group["logGroupName"], startTime=since_ms
            ):
                lines += [(int(event["timestamp"]), str(event["message"]).rstrip()) for event in page["events"]]
        return sorted(lines, key=lambda line: line[0])

    # -- waiting ------------------------------------------------------------------------------------------------------

    def wait_for_idle_controller(self, timeout_s: float) -> None:
        """Wait until the controller does not run, and its queue has no event."""
        queue = self.queue_url()
        names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]

        def is_idle() -> bool:
            counts = self.sqs.get_queue_attributes(QueueUrl=queue, AttributeNames=names)["Attributes"]
            return all(counts[name] == "0" for name in names)

        self.wait_for(is_idle, timeout_s, "the controller's queue to be empty")

    def wait_for[T](self, predicate: Callable[[], T], timeout_s: float, description: str) -> T:
        """Wait until the predicate is true, and return what it returned.

        Raises:
            LabError: it timed out; the message has the description and the state of the cluster.
        """
        began = time.monotonic()
        while True:
            value = predicate()
            if value:
                return value
            waited_s = time.monotonic() - began
            if waited_s >= timeout_s:
                raise LabError(f"waited {timeout_s:g} s for {description}; now {self.describe_state()}")
            time.sleep(min(max(waited_s / _POLL_PART, _POLL_S[0]), _POLL_S[1]))

    def wait_in_service(self, count: int, timeout_s: float, name: str | None = None) -> None:
        """Wait until the group has exactly this many instances, all of them in service.

        Raises:
            LabError: it timed out.
        """

        def settled() -> bool:
            states = list(self.instances(name).values())
            return states == ["InService"] * count

        self.wait_for(
            settled, timeout_s, f"{count} instances of {name or self.state.cluster} to be InService, no other"
        )

    def describe_state(self) -> str:
        """Return the instances' states and the controller's last decision, for the message of a timeout."""
        try:
            return f"{self.instances()}; the controller's last decision: {last_decision(self.function_log())}"
        except Exception as error:  # noqa: BLE001  # this must not hide the timeout
            return f"the state cannot be read ({error})"


def last_decision(log: Sequence[str]) -> str:
    """The controller's last decision with its reason, and what it could not read, for a message."""
    for line in reversed(log):
        if line.startswith("{") and (entry := json.loads(line)).get("message") == "decision":
            said = " ".join(str(entry.get(name, "")) for name in ("timestamp", "kind", "reason", "detail"))
            problems = entry.get("errors")
            return f"{said}; it could not read {problems}" if problems else said
    return "none"
