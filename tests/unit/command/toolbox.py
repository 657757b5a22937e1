"""Adds to ``CommandHarness`` what the repair, transfer, connection and read-only commands call."""

import hashlib
import io
import json
from base64 import b64encode
from contextlib import nullcontext
from datetime import UTC, datetime
from pathlib import Path

from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.api.names import signer_name
from etcd_aws_cluster.api.parameters import Parameter
from tests.unit.command.command_harness import CommandHarness

CONTROLLER = "controller"
_DATABASE = bytes(4096)
SNAPSHOT_FILE = _DATABASE + hashlib.sha256(_DATABASE).digest()
LOST_KEYS = ["/app/1", "/app/2"]


def _names(keys):
    return {"count": len(keys), "names": list(keys)}


class OperatedWithTools(CommandHarness):
    """A cluster with a repair function, a bucket and a controller that can be disabled.

    Attributes:
        disabled: The controller's parts that are disabled: ``function``, ``queue`` and ``rule``.
        manual_runs: How often a command has invoked the controller.
        restored_keys: The keys that the repair function has written, one in each call.
        valid_record: The text that ``repair-record`` finds in the record's history.
        record_writes: The texts that a command has written as the record.
        tunnels: The instances to which a command has opened a tunnel.
    """

    def __init__(self, monkeypatch, capsys, size=3):
        super().__init__(monkeypatch, capsys, size)
        self.disabled = set()
        self.manual_runs = 0
        self.restored_keys = []
        self.valid_record = self.world.store.record.to_json()
        self.record_writes = []
        self.tunnels = []
        self._objects = {}

        monkeypatch.setattr("etcd_aws_agent.aws.Aws.client", lambda *_: self.session)
        monkeypatch.setattr("etcd_aws_agent.certificates._proof", lambda *_: "")
        monkeypatch.setattr("etcd_aws.commands.connect.require_programs", lambda: None)
        monkeypatch.setattr("etcd_aws.commands.connect.tunnel", self._tunnel)

    def status(self):
        return super().status() | {"log_group": "controller", "client_scheme": "https", "has_signer": True}

    def invoke(self, **request):
        if request["FunctionName"] == signer_name("etcd"):
            return {"Payload": io.BytesIO(b'{"certificate": "signed", "ca": "ca"}')}
        if request["FunctionName"] != CONTROLLER:
            return super().invoke(**request)
        self.manual_runs += 1
        return {"Payload": io.BytesIO(b"null"), "LogResult": b64encode(b'{"decision": "Settled"}')}

    def get_credentials(self):
        return Credentials("key", "secret")

    def _tunnel(self, _session, _profile, instance, port):
        self.tunnels.append(instance)
        return nullcontext(port)

    # The repair function

    def _repair(self, step):
        match step:
            case "record" if self.record_writes:
                return {"wrong": "", "record": ""}
            case "record":
                instances = sorted(self.world.in_service())
                return {"wrong": "it is missing", "record": self.valid_record, "instances": instances, "group": ""}
            case "changes":
                return {"changes": [], "oldest": 1, "searched_after": 1}
            case "lost":
                others = dict.fromkeys(("newer", "leased", "created"), _names([]))
                return {"revision": 9, "existed": len(LOST_KEYS), "writes": _names(LOST_KEYS), **others}
            case "bring_back":
                key = LOST_KEYS[len(self.restored_keys)]
                self.restored_keys.append(key)
                continue_after = "" if key == LOST_KEYS[-1] else key.encode().hex()
                return {"written": 1, "changed": _names([]), "next": continue_after}
            case _:
                return super()._repair(step)

    def put_parameter(self, **request):
        if request["Name"] == Parameter.RECORD.of("etcd"):
            self.record_writes.append(request["Value"])
        return super().put_parameter(**request)

    def get_caller_identity(self):
        return {"Arn": "alice", "Account": "111122223333"}

    # The controller's function, queue and rule

    def list_functions(self):
        variables = {"SETTINGS": json.dumps({"cluster_name": "etcd"})}
        function = {"FunctionName": CONTROLLER, "Handler": Handler.CONTROLLER, "Environment": {"Variables": variables}}
        return {"Functions": [function]}

    def get_function_concurrency(self, **_request):
        return {"ReservedConcurrentExecutions": 0} if "function" in self.disabled else {}

    def delete_function_concurrency(self, **_request):
        self.disabled.discard("function")

    def list_event_source_mappings(self, **_request):
        state = "Disabled" if "queue" in self.disabled else "Enabled"
        return {"EventSourceMappings": [{"UUID": "1", "EventSourceArn": "queue", "State": state}]}

    def update_event_source_mapping(self, **_request):
        self.disabled.discard("queue")

    def list_rule_names_by_target(self, **_request):
        return {"RuleNames": ["schedule"]}

    def describe_rule(self, **_request):
        return {"State": "DISABLED" if "rule" in self.disabled else "ENABLED"}

    def enable_rule(self, **_request):
        self.disabled.discard("rule")

    # Listings

    def describe_parameters(self, **_request):
        return {"Parameters": [{"Name": Parameter.RECORD.of("etcd")}]}

    def describe_auto_scaling_groups(self, **_request):
        return super().describe_auto_scaling_groups(AutoScalingGroupNames=["etcd"])

    def filter_log_events(self, **_request):
        return {"events": [{"message": "[ERROR] the controller has crashed"}]}

    # S3

    def download_file(self, _bucket, _key, path, **_options):
        Path(path).write_bytes(SNAPSHOT_FILE)

    def head_object(self, *, Key, VersionId=None, **_request):  # noqa: N803 - boto3's
        if VersionId:
            return {}
        if Key not in self._objects:
            raise ClientError({"Error": {"Code": "404"}}, "HeadObject")
        return self._objects[Key]

    def copy(self, source, _bucket, key, *, ExtraArgs, **_options):  # noqa: N803 - boto3's
        """A copy keeps the version of its source, by which the hosts find its data."""
        version = source.get("VersionId") or self._objects[source["Key"]]["VersionId"]
        self._objects[key] = {
            "VersionId": version,
            "ETag": version,
            "Metadata": ExtraArgs["Metadata"],
            "ContentLength": 1,
            "LastModified": datetime.fromtimestamp(self.clock.now(), UTC),
        }
