"""Changes that people and other tools make to a ``FakeGroup``, and a way to run the commands that undo them."""

import json
import re
import shlex
from functools import cache

import botocore.session
from botocore import xform_name
from botocore.validate import validate_parameters

from tests.fakes.fake_session import aws_error

LAUNCH = "etcd-launch"
TERMINATE = "etcd-terminate"


def delete_hooks(group, *names):
    for name in names:
        group.api.delete_lifecycle_hook(AutoScalingGroupName=group.name, LifecycleHookName=name)


def change_hooks(group, *names, **fields):
    for name in names:
        group.api.put_lifecycle_hook(AutoScalingGroupName=group.name, LifecycleHookName=name, **fields)


def remove_retention(group):
    group.retains_abandoned = False


def suspend(group, *processes):
    """Mark processes as suspended. This bypasses the lab's API, which rejects suspensions that it does not simulate."""
    group._group.suspended |= set(processes)


def detach(group, *instance_ids):
    """Detach instances, which keep running. The group launches their replacements."""
    group.api.detach_instances(
        AutoScalingGroupName=group.name, InstanceIds=list(instance_ids), ShouldDecrementDesiredCapacity=False
    )
    group.advance()


def deny_describing_hooks(group):
    def describe(**_request):
        raise aws_error("AccessDenied", 403)

    group.api.describe_lifecycle_hooks = describe


CHANGES = {
    "launch hook deleted": lambda group: delete_hooks(group, LAUNCH),
    "terminate hook deleted": lambda group: delete_hooks(group, TERMINATE),
    "both hooks deleted": lambda group: delete_hooks(group, LAUNCH, TERMINATE),
    "launch hook continues": lambda group: change_hooks(group, LAUNCH, DefaultResult="CONTINUE"),
    "terminate hook continues": lambda group: change_hooks(group, TERMINATE, DefaultResult="CONTINUE"),
    "no retention": remove_retention,
    "scaling suspended": lambda group: suspend(group, "Launch", "Terminate"),
    "health checks suspended": lambda group: suspend(group, "HealthCheck", "ReplaceUnhealthy"),
    "refreshes suspended": lambda group: suspend(group, "InstanceRefresh"),
    "shorter timeouts": lambda group: change_hooks(group, LAUNCH, TERMINATE, HeartbeatTimeout=300),
    "check denied": deny_describing_hooks,
}
BROKEN_LAUNCH_HOOK = {"launch hook deleted", "both hooks deleted", "launch hook continues"}
BROKEN_TERMINATE_HOOK = {"terminate hook deleted", "both hooks deleted", "terminate hook continues"}
BROKEN_HOOK = BROKEN_LAUNCH_HOOK | BROKEN_TERMINATE_HOOK
NO_PROBLEM = {"shorter timeouts", "check denied"}


def printed_commands(output):
    """Return the words of each Auto Scaling command that ends a line."""
    return [shlex.split(line) for line in re.findall(r"aws autoscaling .*", output)]


def follow(output, group):
    """Run the printed Auto Scaling commands in their order."""
    commands = printed_commands(output)
    assert commands, output
    for _aws, _service, command, *words in commands:
        method = command.replace("-", "_")
        getattr(group.api, method)(**_request(method, words))


def _values_by_option(words):
    options = {}
    for word in words:
        if word.startswith("--"):
            values = options[word] = []
        else:
            values.append(word)
    return options


def _request(method, words):
    """Convert a command's options as the AWS CLI does, with the same model of the API."""
    shape = _input_shapes()[method]
    parameters = {f"--{xform_name(name, '-')}": name for name in shape.members}

    request = {}
    for option, values in _values_by_option(words).items():
        name = parameters[option.replace("--no-", "--")]
        match shape.members[name].type_name:
            case "boolean":
                request[name] = not option.startswith("--no-")
            case "list":
                request[name] = values
            case "string":
                (request[name],) = values
            case _:
                request[name] = json.loads(*values)
    validate_parameters(request, shape)
    return request


@cache
def _input_shapes():
    model = botocore.session.get_session().get_service_model("autoscaling")
    return {xform_name(name): model.operation_model(name).input_shape for name in model.operation_names}
