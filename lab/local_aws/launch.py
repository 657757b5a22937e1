"""Puts the local AWS together and runs it in this process."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import argparse
import contextlib
import json
import os
import sys
import threading
import uuid
from typing import TYPE_CHECKING, Any, Final

from . import names
from .autoscaling.operations import OPERATIONS
from .autoscaling.ports import ApiError
from .computers import Computers
from .control import Control, ControlServer
from .faults import Faults
from .journal import Journal
from .orders import Orders
from .recorder import Recorder
from .simulator import Post, Simulator
from .wire import QueryProtocol

if TYPE_CHECKING:
    from collections.abc import Callable

    from .fleet import Ec2Fleet

ACCOUNT: Final = os.environ.get("LAB_ACCOUNT", "000000000000")
REGION: Final = "us-east-1"


def main() -> None:
    """Run the local AWS until SIGTERM."""
    parser = argparse.ArgumentParser(prog="local_aws", description="MiniStack with a simulated Auto Scaling.")
    parser.add_argument("--port", type=int, required=True, help="port of the AWS endpoint on 127.0.0.1")
    parser.add_argument("--control-port", type=int, required=True, help="port of the control API on 127.0.0.1")
    parser.add_argument("--metadata-port", type=int, required=True, help="port of IMDS on each instance's address")
    parser.add_argument("--children", default="{}", help="JSON object: more variables for what this process starts")
    options = parser.parse_args()
    sys.argv[1:] = []
    os.environ.update(
        {
            "GATEWAY_PORT": str(options.port),
            "BIND_HOST": "127.0.0.1",
            "MINISTACK_HOST": "127.0.0.1",
            "MINISTACK_ACCOUNT_ID": ACCOUNT,
            "MINISTACK_REGION": REGION,
            "IOT_MTLS_ENABLED": "0",
            "SFTP_ENABLED": "0",
            **json.loads(options.children),
        }
    )
    names.check()
    control = assemble(options.metadata_port)
    server = ControlServer(control, options.control_port)
    threading.Thread(target=server.serve, daemon=True, name="control").start()

    from ministack.app import main as run  # noqa: PLC0415  # reads the environment on import

    run()


def assemble(metadata_port: int) -> Control:  # noqa: PLR0915  # one statement for each part
    """Build the simulator and its surroundings, and put them into MiniStack."""
    from ministack import app  # noqa: PLC0415  # reads the environment on import
    from ministack.core.iam_actions import extract_iam_action  # noqa: PLC0415
    from ministack.core.responses import request_scope  # noqa: PLC0415
    from ministack.services import autoscaling, eventbridge  # noqa: PLC0415

    from . import (  # noqa: PLC0415  # these import MiniStack
        authorization,
        bucket_encryption,
        closed_connections,
        cloudformation,
        downloads,
        ec2_api,
        event_pages,
        exports,
        failed_cleanups,
        failed_stacks,
        images,
        late_logs,
        log_group_names,
        network_types,
        new_account,
        null_versions,
        parameter_events,
        principals,
        ranges,
        replication,
        runtimes,
        schedules,
        secret_versions,
        shared_code,
        stack_policies,
        stack_updates,
        taken_names,
        zones,
    )
    from .alarms import Alarms  # noqa: PLC0415
    from .fleet import Ec2Fleet  # noqa: PLC0415
    from .function import Function  # noqa: PLC0415
    from .habits.service import BadHabits  # noqa: PLC0415

    def scope() -> contextlib.AbstractContextManager[None]:
        held: contextlib.AbstractContextManager[None] = request_scope(ACCOUNT, REGION)
        return held

    def put_event(event: dict[str, Any]) -> None:
        entry = {
            "Source": event["source"],
            "DetailType": event["detail-type"],
            "Resources": event["resources"],
            "Detail": json.dumps(event["detail"]),
        }
        eventbridge._put_events({"Entries": [entry]}, allow_aws_source=True)

    def publish_image(request: dict[str, Any]) -> None:
        with scope():
            images.publish(**request)

    journal, faults, recorder = Journal(), Faults(), Recorder()
    function = Function(journal)
    computers = Computers(
        describe=lambda instance_id: _describe(simulator, scope, instance_id),
        register=_register,
        metadata_port=metadata_port,
    )
    fleet: Ec2Fleet = Ec2Fleet(computers.changed)
    post = Post(put_event=put_event, journal=journal)
    simulator = Simulator(fleet=fleet, post=post, arn_prefix=f"arn:aws:autoscaling:{REGION}:{ACCOUNT}", scope=scope)
    protocol = QueryProtocol("autoscaling")
    for operation in OPERATIONS:
        autoscaling._ACTION_MAP[operation] = _api(simulator, protocol, operation)
    cloudformation.install(simulator, protocol)
    network_types.install()
    ranges.install()
    null_versions.install()
    replication.install()
    log_group_names.install()
    bucket_encryption.install()
    new_account.install()
    downloads.install()
    parameter_events.install(put_event)
    zones.install()
    authorization.install(lambda instance_id: _group_of(simulator, instance_id), recorder)
    ec2_api.install(fleet, simulator.wake)
    secret_versions.install()
    taken_names.install()
    late_logs.install()
    principals.install()
    runtimes.install()
    shared_code.install()
    stack_updates.install()
    failed_cleanups.install()
    failed_stacks.install()
    event_pages.install()
    exports.install()
    stack_policies.install()
    alarms = Alarms(scope)
    alarms.install()
    schedules.start(simulator, scope)
    schedules.hold_rules(faults.held_rules)
    closed_connections.install()
    habits = BadHabits(simulator, computers, scope)
    habits.install()
    handlers = app.SERVICE_HANDLERS
    for service, handler in handlers.items():
        handlers[service] = function.wrap(faults.wrap(service, habits.wrap(service, handler), extract_iam_action))
    with scope():
        images.install()
    simulator.start()
    return Control(
        simulator=simulator,
        fleet=fleet,
        computers=computers,
        journal=journal,
        faults=faults,
        habits=habits,
        function=function,
        orders=Orders(),
        recorder=recorder,
        limits=new_account.LIMITS,
        alarms=alarms,
        publish_image=publish_image,
    )


def _group_of(simulator: Simulator, instance_id: str) -> str:
    """The name of an instance's group; empty if it has none."""
    found = simulator.call("DescribeAutoScalingInstances", {"InstanceIds": [instance_id]})["AutoScalingInstances"]
    return str(found[0]["AutoScalingGroupName"]) if found else ""


def _api(simulator: Simulator, protocol: QueryProtocol, operation: str) -> Callable[[dict[str, str]], Any]:
    """A handler of MiniStack's for an operation that is simulated."""

    def handle(parameters: dict[str, str]) -> tuple[int, dict[str, str], bytes]:
        request_id, headers = str(uuid.uuid4()), {"Content-Type": "text/xml"}
        try:
            response = simulator.call(operation, protocol.read(operation, parameters))
        except KeyError as missing:
            name = missing.args[0]
            text = f"1 validation error detected: Value null at '{name}' failed: Member must not be null"
            return 400, headers, protocol.error("ValidationError", text, request_id)
        except ApiError as error:
            return 400, headers, protocol.error(error.code, error.message, request_id)
        return 200, headers, protocol.answer(operation, response, request_id)

    return handle


def _describe(simulator: Simulator, scope: Callable[[], Any], instance_id: str) -> dict[str, Any]:
    """The facts of an instance; of one that EC2 forgot only that it is terminated."""
    from ministack.services import ec2  # noqa: PLC0415

    from . import images, new_account  # noqa: PLC0415

    with scope():
        record = ec2._instances.get(instance_id)
        if record is None:
            return {"instance_id": instance_id, "state": "terminated", "address": "", "group": "", "role": ""}

        # The lab lists all instances several times a second, and user data is most of that listing.
        is_terminated = record["State"]["Name"] == "terminated"
        return {
            "instance_id": instance_id,
            "state": record["State"]["Name"],
            "volume": record.get("_volume", 0),
            "address": record["PrivateIpAddress"],
            "zone": record["Placement"]["AvailabilityZone"],
            "region": REGION,
            "account": ACCOUNT,
            "image_id": record["ImageId"],
            "is_broken": record["ImageId"] in images.broken,
            "github": new_account.LIMITS.github,
            "instance_type": record["InstanceType"],
            "group": record.get("_group", ""),
            "user_data": "" if is_terminated else record["UserData"],
            "tags": {tag["Key"]: tag["Value"] for tag in ec2._tags.get(instance_id, ())},
            "role": _role(record),
            "lifecycle": _target(simulator, instance_id),
        }


def _target(simulator: Simulator, instance_id: str) -> str:
    """The state that the instance is on its way to, as IMDS answers it."""
    try:
        _, instance = simulator.scaling.instance(instance_id)
    except ApiError:
        return "InService"
    if instance.state.in_warm_pool:
        return "Warmed:Terminated" if instance.state.terminating else "Warmed:Stopped"
    return "Terminated" if instance.state.terminating else "InService"


def _role(record: dict[str, Any]) -> str:
    from ministack.services import iam  # noqa: PLC0415

    arn = (record.get("IamInstanceProfile") or {}).get("Arn", "")
    for profile in iam._instance_profiles.values():
        if profile["Arn"] == arn and profile.get("Roles"):
            role = profile["Roles"][0]
            return str(role["RoleName"] if isinstance(role, dict) else role)
    return ""


def _register(key: str, secret: str, session: str, role: str, instance_id: str) -> None:
    from ministack.services import sts  # noqa: PLC0415

    sts.register_session(
        key,
        {
            "Arn": f"arn:aws:sts::{ACCOUNT}:assumed-role/{role}/{instance_id}",
            "UserId": f"{role}:{instance_id}",
            "SecretAccessKey": secret,
            "SessionToken": session,
        },
    )
