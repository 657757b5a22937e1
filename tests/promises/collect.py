"""Prints what the sources in the current folder promise to users, as ``subject: word word ...``.

``comparison.collect`` runs it on any sources. It calls nothing in AWS.
"""

from __future__ import annotations

import hashlib
import importlib
import inspect
import itertools
import json
import re
import tempfile
import tomllib
from argparse import SUPPRESS, ArgumentParser, _HelpAction, _SubParsersAction
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import redirect_stdout, suppress
from dataclasses import replace
from datetime import UTC, datetime
from io import StringIO
from pathlib import Path
from types import ModuleType
from typing import Any, TypeAlias, get_args
from unittest.mock import MagicMock, Mock, patch

LOSSES: Mapping[str, str] = {
    "closed": "Installed commands and agents would refuse what they read: they know exactly this, and nothing more.",
    "command": "Calls that work today would fail. What stands after needs= is all that may be required.",
    "construct": "CDK apps that use EtcdCluster with this would fail.",
    "dns": "Clients would not find the cluster by this name.",
    "endpoints": "Clusters in a VPC without internet access would fail until their owners create another endpoint.",
    "exit-code": "Scripts that check the exit code would not get it, or for another reason.",
    "export": "Upgrades would fail where another stack imports this.",
    "host-file": "Images and scripts of users would not find this on their instances.",
    "hook": "Groups and scripts of users would not find this lifecycle hook.",
    "iam": "A permissions boundary that was written for an earlier release denies these new actions.",
    "json": "Programs would not find these keys.",
    "launch-template": "This replaces every member, because their launch template has changed.",
    "lookup": "All members might be replaced: this key in users' cdk.context.json would not be used any more.",
    "metric": "Alarms and dashboards of users would have no data.",
    "output": "Scripts would not find this output of the stack.",
    "package": "Users who install the package would not find this in it.",
    "parameter": "Installed agents and commands, and programs of users, would not find these keys in Parameter Store.",
    "peers-file": "etcd would not find these variables in /etc/sysconfig/etcd-peers.",
    "reason": "Programs would not find this reason in the controller's decisions.",
    "role-path": "Existing buckets would refuse to give the backups, because their policies name this path.",
    "setting": "A cdk.json with this setting or value would be refused, or clusters without it would change.",
    "stack": "The next deployment would create an empty cluster beside the one in this stack.",
    "tag": "Proxies and scripts would not find the group and its instances by this tag.",
    "threshold": "Alarms of users would fire at other times, or not at all. A new meaning needs a new metric.",
    "variable": "Agents on instances that set this would not know it, and others would have another default.",
    "warning": "`cdk deploy --strict` would fail for released settings with these new warnings. Use add_info_v2.",
    "AWS::AutoScaling::AutoScalingGroup": "Users would lose all members, or the upgrade fails: the name is taken.",
    "AWS::AutoScaling::LifecycleHook": "The upgrade would fail, because the group has a hook with this name.",
    "AWS::CloudWatch::Alarm": "Users would lose an alarm that their own automation may name.",
    "AWS::CloudWatch::Dashboard": "Users would lose the dashboard that they have bookmarked.",
    "AWS::EC2::EIP": "Users would lose the address that firewalls elsewhere allow.",
    "AWS::EC2::SecurityGroup": "Everything that has this group, or names it in a rule, would lose its access.",
    "AWS::EC2::SecurityGroupIngress": "The upgrade would fail, because the rule exists already, or users lose access.",
    "AWS::EC2::Subnet": "Users would lose the subnet in which the members are.",
    "AWS::EC2::VPC": "Users would lose the network in which the members are.",
    "AWS::EC2::VPCEndpoint": "The upgrade would fail, because a VPC can have only one endpoint for each service.",
    "AWS::IAM::Role": "The role would get another ARN, and users' key policies and resource policies name the old one.",
    "AWS::Lambda::EventSourceMapping": "The upgrade would fail, because the queue already has a mapping.",
    "AWS::Lambda::Function": "Installed commands would not find it, or the upgrade fails: the name is taken.",
    "AWS::Logs::LogGroup": "Users would lose their logs.",
    "AWS::Route53::HostedZone": "Users would lose the DNS names with which clients connect.",
    "AWS::S3::Bucket": "Users would lose their backups.",
    "AWS::S3::BucketPolicy": "The upgrade would fail, because the bucket already has a policy.",
    "AWS::SNS::Topic": "Users would lose their subscriptions to the alarms.",
    "AWS::SQS::Queue": "Users would lose the queue to which their own tools write.",
    "AWS::SecretsManager::Secret": "Users would lose the CA, and with it all certificates.",
}
"""What is collected, by the first word of its subject, and what happens if it goes.

For ``iam`` and ``warning`` it is the other way round: actions and warnings may go, but none may be added.
CloudFormation deletes a resource whose logical id is gone, and replaces it if one of ``_FIXED`` changes.
"""
# "Update requires: Replacement" in https://docs.aws.amazon.com/AWSCloudFormation/latest/TemplateReference/
_FIXED = (
    *("AlarmName", "AutoScalingGroupName", "AvailabilityZone", "BucketName", "CidrBlock", "DashboardName", "FifoQueue"),
    *("FifoTopic", "FunctionName", "GroupDescription", "GroupName", "LifecycleHookName", "LogGroupName", "Name"),
    *("Path", "QueueName", "RoleName", "TopicName"),
)

_ACCOUNT, _REGION, _VPC = "111122223333", "eu-west-1", "vpc-0123456789abcdef0"
_KMS_KEY = f"arn:aws:kms:{_REGION}:{_ACCOUNT}:key/11111111-2222-3333-4444-555555555555"
_CLUSTERS: list[dict[str, Any]] = [
    {"cluster_name": "etcd"},
    {
        "cluster_name": "orders",
        "vpc_id": _VPC,
        "egress": "endpoints",
        "create_vpc_endpoints": "all",
        "etcd_url": "s3://archives/etcd.tar.gz",
        "pki": "own",
        "controller_tls_source": "ssm:/tls/controller",
        "host_tls_source": "ssm:/tls/host",
        "dns_zone_name": "example.internal",
        "dns_zone_id": "Z0123456789ABCDEFGHIJ",
        "alarm_email": "you@example.com",
        "member_logs": True,
    },
    {
        "cluster_name": "legacy_etcd.prod",
        "attach": True,
        "vpc_id": _VPC,
        "members_security_group_id": "sg-0123456789abcdef0",
        "members_role_name": "members",
        "create_client_security_group": True,
    },
    {
        "cluster_name": "protected",
        "etcd_version": "3.7",
        "auth": True,
        "clients": [{"role": "shop", "user": "shop", "write": ["/shop/"], "secret": True}],
        "continuous_backup": True,
        "restore_lost_cluster": True,
        "session_manager": True,
        "maintenance_window": "Sun 03:00",
        "kms_key": _KMS_KEY,
        "backup_copy": "copies",
        "backup_copy_kms_key": _KMS_KEY,
    },
]
"""Together they have each type of resource that the stack can create. The first one has the default settings."""

Promises: TypeAlias = Iterator[tuple[str, Iterable[object]]]
"""Subjects with their words. A subject may come several times."""


def project() -> Promises:
    """What users install, and the commands of a clone."""
    parsed = tomllib.loads(Path("pyproject.toml").read_text(encoding="utf-8"))
    extras = (f"[{extra}]" for extra in parsed["project"]["optional-dependencies"])
    wheel = parsed["tool"]["hatch"]["build"]["targets"]["wheel"]
    modules = {*(Path(folder).name for folder in wheel["packages"]), *wheel["force-include"].values()}
    public_modules = modules & {"etcd_aws_cdk"}
    yield "package", [parsed["project"]["name"], *extras, *parsed["project"]["scripts"], *public_modules]
    targets = r"^(install|synth|acceptance|agent-image|demo|lab-\w+):"
    yield "command make", re.findall(targets, Path("Makefile").read_text(encoding="utf-8"), re.MULTILINE)


def settings() -> Promises:
    """The keys in cdk.json, which are also arguments of ``EtcdCluster``."""
    import etcd_aws_cdk.settings.model as module  # noqa: PLC0415
    from etcd_aws_cdk.settings.deprecated import RENAMED  # noqa: PLC0415

    fields = module.Settings.model_fields
    old_names = RENAMED
    for name, field in {**fields, **{old: fields[new] for old, new in old_names.items()}}.items():
        default = json.dumps(field.default).strip('"')
        if name == "etcd_version":  # a newer patch release breaks no promise
            default = ".".join(default.split(".")[:2])
        limits = [
            f"{word}={getattr(limit, key)}"
            for limit in field.metadata
            for word, key in (("min", "ge"), ("max", "le"))
            if hasattr(limit, key)
        ]
        # The pattern of the marker Spelled says what is rewritten, not what is accepted.
        constraints = [each for each in field.metadata if not hasattr(each, "replacement")]
        patterns = [each.pattern.replace(" ", r"\x20") for each in constraints if getattr(each, "pattern", None)]
        choices = [each for each in get_args(field.annotation) if isinstance(each, str | int)]
        words = [f"default={default}", *limits, *(f"pattern={each}" for each in patterns), *choices]
        yield f"setting {module.KEY_PREFIX}{name}", words


def endpoints() -> Promises:
    """The VPC endpoints that the owners of a VPC without internet access have created."""
    from etcd_aws_cdk.settings.model import Settings  # noqa: PLC0415
    from etcd_aws_cdk.settings.rules import needed_endpoints  # noqa: PLC0415

    http: dict[str, Any] = {"etcd_client_scheme": "http", "etcd_peer_scheme": "http"}
    for name, given in {"own": {}, "attached": {"attach": True}, "attached-http": {"attach": True, **http}}.items():
        yield f"endpoints {name}", [f"needs={'+'.join(needed_endpoints(Settings(**given)))}"]


def commands() -> Promises:
    """Commands with their options, variables and exit codes."""
    import etcd_aws.__main__ as command  # noqa: PLC0415
    import etcd_aws_agent.__main__ as agent  # noqa: PLC0415
    import etcd_aws_cdk.attach.__main__ as attach  # noqa: PLC0415
    from etcd_aws_agent.errors import ExitCode  # noqa: PLC0415
    from etcd_aws_agent.settings import SETTINGS  # noqa: PLC0415

    parser = _parser_of(command.main)
    yield from _options("etcd-aws", parser)
    yield from _options("etcd-aws-agent", _parser_of(agent.main))
    yield from _options("python -m infra.attach", _parser_of(attach.main))
    yield "exit-code etcd-aws", re.findall(r"^ +(\d+)  ", parser.epilog or "", re.MULTILINE)
    yield "exit-code etcd-aws-agent", (f"{int(code)}={code.name}" for code in ExitCode)
    yield "variable", (f"{name}={setting.default}" for name, setting in SETTINGS.items())


def _parser_of(main: Callable[[list[str]], object]) -> ArgumentParser:
    stopped = patch.object(ArgumentParser, "parse_args", autospec=True, side_effect=SystemExit)
    with stopped as parse, suppress(SystemExit):
        main([])
    parser: ArgumentParser = parse.call_args.args[0]
    return parser


def _options(name: str, parser: ArgumentParser) -> Promises:
    words: list[str] = []
    needed: list[str] = []
    for action in parser._actions:
        if isinstance(action, _SubParsersAction):
            for word, subparser in action.choices.items():
                yield from _options(f"{name} {word}", subparser)
            return
        if not isinstance(action, _HelpAction) and action.help != SUPPRESS:
            options = action.option_strings or [action.dest]
            words += [*options, *(f"{options[-1]}={choice}" for choice in action.choices or ())]
            needed += options[-1:] if action.required else []
    yield f"command {name}", [*words, f"needs={'+'.join(needed)}"]


def answers() -> Promises:
    """What programs read: JSON from the command, and what its function answers to commands that are installed."""
    from etcd_aws.__main__ import main  # noqa: PLC0415
    from etcd_aws.client.functions import Function  # noqa: PLC0415
    from etcd_aws_cluster.buckets.snapshots import list_snapshots  # noqa: PLC0415
    from etcd_aws_cluster.runtime.settings import FunctionSettings  # noqa: PLC0415
    from etcd_aws_cluster.status.backups import last_backup  # noqa: PLC0415
    from etcd_aws_cluster.status.function import describe  # noqa: PLC0415
    from tests.builders import NOW, a_view  # noqa: PLC0415

    version = {"LastModified": datetime.fromtimestamp(0, UTC), "Key": "hourly.db", "VersionId": "1", "Size": 1}
    s3 = MagicMock()
    s3.get_paginator.return_value.paginate.return_value = [{"Versions": [version]}]
    backups = list_snapshots(s3, "bucket")
    view = a_view()
    pause = _import_from_core("stored", "record").Pause(until=NOW + 60, reason="disk test")
    view = replace(view, stored=replace(view.stored, pause=pause))
    policy = {"launch_hook_name": "", "terminate_hook_name": "", "policy": {}}
    function = FunctionSettings.from_environment(
        {"SETTINGS": json.dumps({"cluster_name": "etcd", "parameter_prefix": "/etcd", **policy})}
    )
    status = {**describe(view, function), "backup": last_backup(lambda: (backups[-1], backups[0]))}
    for command, answer in {"status": status, "plan": status, "backup --list": backups}.items():
        with patch.object(Function, "invoke", return_value=answer), redirect_stdout(StringIO()) as printed:
            main([*command.split(), "etcd", "--region", _REGION, "--output", "json"])
        yield f"json etcd-aws {command}", _keys(json.loads(printed.getvalue()))
    yield "closed", [f"backups={'+'.join(sorted(backups[0]))}"]


def stored() -> Promises:
    """What is in Parameter Store and DNS, and what the agent writes on each instance."""
    from etcd_aws_agent.plan import Identity  # noqa: PLC0415
    from etcd_aws_agent.record import parse_record  # noqa: PLC0415
    from etcd_aws_agent.render import peers_file  # noqa: PLC0415
    from etcd_aws_agent.settings import Settings  # noqa: PLC0415
    from etcd_aws_cluster.aws.route53 import Domain, wanted_records  # noqa: PLC0415
    from tests.builders import a_member, a_record, a_view  # noqa: PLC0415

    record_module = _import_from_core("stored", "record")
    existing = replace(a_record([a_member(n) for n in (1, 2, 3)]), previous_version=1, restored_at=1)
    # Read from JSON, because the names of the record's fields differ between releases.
    snapshot = {"key": "hourly.db", "version": "1", "requested_at": 1, "revision": 1}
    document = json.loads(existing.to_json()) | {"state": "restoring", "snapshot": snapshot}
    restoring = record_module.ClusterRecord.from_json(json.dumps(document))
    parsed = [json.loads(record.to_json()) for record in (existing, restoring)]
    yield "parameter record", sorted({key for record in parsed for key in _keys(record)})
    yield "closed", [f"record.schema={parsed[0]['schema']}"]
    states = sorted({parsed[1]["state"], *record_module.RecordState})
    yield "closed", [f"record.state={'+'.join(states)}"]

    me = Identity(instance_id=str(existing.members[0].instance), private_ip="10.0.0.1", region=_REGION)
    environ = {"CLUSTER_NAME": "etcd", "CERTIFICATE_SIGNER": "signer", "ETCD_PEER_CN_CHECK": "on"}
    record = parse_record(existing.to_json(), parameter="record")
    lines = peers_file(record, "existing", me, Settings(environ)).splitlines()
    yield "peers-file", (line.partition("=")[0] for line in lines)
    records = wanted_records(a_view(), Domain("Z1", "etcd.internal", "owner"), ["http", "https"], 2379)
    yield "dns", (f"{each['Name']}{each['Type']}" for each in records)


def _import_from_core(folder: str, name: str) -> ModuleType:
    """Import a module of the core. Up to 0.6.0, the core has no folders."""
    try:
        return importlib.import_module(f"etcd_aws_cluster.core.{folder}.{name}")
    except ModuleNotFoundError:
        return importlib.import_module(f"etcd_aws_cluster.core.{name}")


def _keys(value: object, path: str = "") -> Iterator[str]:
    """Return the keys of a JSON document as the docs write them, such as ``members[].id``."""
    if isinstance(value, list):
        for each in value:
            yield from _keys(each, f"{path}[]")
    elif isinstance(value, dict):
        for name, each in value.items():
            key = f"{path}.{name}".removeprefix(".")
            yield key
            yield from _keys(each, key)


def metrics() -> Promises:
    """What users' own alarms and dashboards show."""
    from etcd_aws_cluster.api.metrics import Metric  # noqa: PLC0415
    from etcd_aws_cluster.api.names import METRICS_NAMESPACE  # noqa: PLC0415

    yield f"metric {METRICS_NAMESPACE}", Metric
    yield "reason", (reason.name for reason in _import_from_core("rules", "actions").Reason)


def thresholds() -> Promises:
    """The constants that decide what a metric's value means. docs/monitoring.md#metrics describes them."""
    from etcd_aws_cluster.api import alarms, restore, symptoms  # noqa: PLC0415
    from etcd_aws_cluster.api.metrics import SLOW_SYNC_S  # noqa: PLC0415
    from etcd_aws_cluster.controller.tasks import image_age, performance  # noqa: PLC0415

    yield "threshold SlowWalSyncs", [f"slow_s={SLOW_SYNC_S}"]
    for metric in ("WalSyncLatency", "CommitLatency", "PeerLatency"):
        yield f"threshold {metric}", [f"quantile={performance._QUANTILE}"]
    yield "threshold MemberCountMismatch", [f"starts={symptoms.FAILING_STARTS}"]
    yield "threshold MemberCountMismatch", [f"within_min={symptoms.STARTS_WINDOW_MIN}"]
    yield "threshold ToleratedBlindRuns", [f"for_min={alarms.TOLERATED_BLINDNESS_MIN}"]
    yield "threshold RestoreStuck", [f"after_s={restore.STUCK_AFTER.total_seconds():.0f}"]
    yield "threshold OutdatedImageAge", [f"abandoned_days={image_age._ABANDONED_DAYS}"]
    yield "threshold OutdatedImageAge", [f"deregistered_days={image_age._DEREGISTERED_DAYS}"]


def warnings() -> Promises:
    """The warnings that each setting causes at its limits and with each of its choices, as ``id@value``.

    This needs no synthesis, because it runs only the checks of the settings. ``templates`` has the other warnings.
    """
    import aws_cdk as cdk  # noqa: PLC0415

    from etcd_aws_cdk import checks  # noqa: PLC0415
    from etcd_aws_cdk.settings.model import KEY_PREFIX, Settings, SettingsError  # noqa: PLC0415
    from etcd_aws_cdk.settings.rules import read_settings  # noqa: PLC0415

    stack = cdk.Stack()
    # Large values of some settings are valid only with a large volume.
    with_large_volume = _CLUSTERS[-1] | {"volume_gib": 200}
    changes = [(name, value) for name, field in Settings.model_fields.items() for value in _extreme_values(field)]
    for cluster, (name, value) in itertools.product((*_CLUSTERS, with_large_volume), changes):
        context = {KEY_PREFIX + key: given for key, given in (cluster | {name: value}).items()}
        try:
            changed = read_settings(context)
        except SettingsError:
            continue

        annotations = Mock()
        with patch.object(checks, "Annotations", annotations):
            checks.check_cluster(stack, changed, has_own_stack=True)
        calls = annotations.of.return_value.add_warning_v2.call_args_list
        yield f"warning {KEY_PREFIX}{name}", [f"{call.args[0]}@{json.dumps(value)}" for call in calls]


def _extreme_values(field: Any) -> list[object]:
    """Return a setting's limits, or all its choices."""
    if field.annotation is bool:
        return [False, True]
    limits = [getattr(limit, key) for limit in field.metadata for key in ("ge", "le") if hasattr(limit, key)]
    choices = [choice for choice in get_args(field.annotation) if isinstance(choice, str | int)]
    return limits + choices


def templates() -> Promises:
    """What CloudFormation compares when a stack is upgraded, and the construct."""
    import aws_cdk as cdk  # noqa: PLC0415
    from aws_cdk import aws_ec2 as ec2  # noqa: PLC0415
    from constructs import Construct  # noqa: PLC0415

    from etcd_aws_cdk.parts.members import member_settings  # noqa: PLC0415
    from etcd_aws_cdk.settings.clusters import clusters_from_context  # noqa: PLC0415
    from etcd_aws_cdk.stack import EtcdCluster, EtcdClusterStack  # noqa: PLC0415
    from etcd_aws_cdk.user_data.host_files import host_files  # noqa: PLC0415
    from etcd_aws_cluster.api.names import stack_name  # noqa: PLC0415

    context = json.loads(Path("cdk.json").read_text(encoding="utf-8"))["context"]
    context = {key: value for key, value in context.items() if not key.startswith("etcd:")}  # init writes them there
    context |= {
        "aws:cdk:bundling-stacks": [],  # nothing is built
        f"availability-zones:account={_ACCOUNT}:region={_REGION}": [f"{_REGION}{letter}" for letter in "abc"],
        "etcd:clusters": _CLUSTERS,
    }
    clusters = clusters_from_context(context)
    env = cdk.Environment(account=_ACCOUNT, region=_REGION)
    with tempfile.TemporaryDirectory() as folder:
        app = cdk.App(context=context, outdir=folder)
        for cluster in clusters:
            EtcdClusterStack(app, stack_name(cluster.cluster_name), settings=cluster, env=env)
        shop = cdk.Stack(app, "Shop", env=env)
        vpc = ec2.Vpc.from_vpc_attributes(
            shop,
            "Vpc",
            vpc_id=_VPC,
            availability_zones=[f"{_REGION}a"],
            private_subnet_ids=["subnet-0123456789abcdef0"],
        )
        construct = EtcdCluster(shop, "Orders", vpc=vpc)
        for stack in app.synth().stacks:
            warned = (message for message in stack.messages if message.level.name == "WARNING")
            yield f"warning {stack.id}", [_warning_id(message.entry.data) for message in warned]
        for file in sorted(Path(folder).glob("*.template.json")):
            template = json.loads(file.read_text(encoding="utf-8"))
            yield from _template(file.name.partition(".")[0], template)
            yield from _iam_actions(template["Resources"])
        # The CDK CLI keeps the answers in the user's cdk.context.json under these keys.
        missing = json.loads((Path(folder) / "manifest.json").read_text(encoding="utf-8")).get("missing", ())
        yield "lookup", (each["key"] for each in missing)
    files = host_files(clusters[0], architecture="arm64")
    yield "host-file", (file.path for file in files if file.is_started or file.path.endswith("/agent.env"))
    # These are part of the launch template's logical id. A newer patch release of etcd is meant to replace members.
    yield "launch-template settings", [_checksum(member_settings(clusters[0]) | {"etcd_version": ""})]
    yield "construct", _arguments(EtcdCluster.__init__)
    for name in sorted(set(dir(construct)) - set(dir(Construct))):
        if not name.startswith("_"):
            yield (
                "construct",
                [f".{name}", *(f".{name}({each})" for each in _arguments(getattr(EtcdCluster, name, None)))],
            )


def _warning_id(text: str) -> str:
    """Return the id with which users acknowledge a warning, or its text if it has none."""
    acknowledgement = re.search(r"\[ack: (.+)\]$", text)
    return acknowledgement[1] if acknowledgement else text


def _checksum(document: object) -> str:
    return hashlib.sha256(json.dumps(document, sort_keys=True).encode()).hexdigest()[:16]


def _arguments(function: object) -> list[str]:
    """Return the names of a function's arguments; none if it is no function."""
    found = inspect.signature(function).parameters.values() if inspect.isfunction(function) else ()
    return [each.name for each in found if each.name != "self" and each.kind is not each.VAR_KEYWORD]


def _template(stack: str, template: Mapping[str, Any]) -> Promises:
    yield "stack", [stack]
    yield f"output {stack}", template["Outputs"]
    yield "export", (each["Export"]["Name"] for each in template["Outputs"].values() if "Export" in each)
    yield f"hook {stack}", re.findall(r'"LifecycleHookName": "([^"]+)"', json.dumps(template))
    for name, resource in template["Resources"].items():
        kind, properties = resource["Type"], resource.get("Properties", {})
        fixed = [f"{key}={properties[key]}" for key in _FIXED if isinstance(properties.get(key), str | bool)]
        if kind in LOSSES and (fixed or kind != "AWS::Lambda::Function"):  # users cannot rely on a generated name
            yield f"{kind} {stack}", [f"{name}[{','.join(fixed)}]" if fixed else name]
            kept = (key for key in ("DeletionPolicy", "UpdateReplacePolicy") if "Retain" in resource.get(key, ""))
            yield f"{kind} {stack}", (f"{name}.{key}=Retain" for key in kept)
        if kind == "AWS::AutoScaling::AutoScalingGroup":
            yield f"tag {stack}", (f"{tag['Key']}={tag['Value']}" for tag in properties["Tags"])
        if kind == "AWS::EC2::LaunchTemplate":
            # test_member_replacement.py pins the user data, whose etcd release changes with each patch release.
            data = {key: value for key, value in properties["LaunchTemplateData"].items() if key != "UserData"}
            yield f"launch-template {stack}", [_checksum(data)]
        if "Path" in properties:
            yield "role-path", [properties["Path"]]


def _iam_actions(resources: Mapping[str, Any]) -> Promises:
    """What each role of a stack is allowed to do, with the names of AWS's managed policies."""
    for logical_id, resource in resources.items():
        properties = resource.get("Properties", {})
        if resource["Type"] == "AWS::IAM::Role":
            roles = [_role_name(logical_id)]
            policies = properties.get("Policies", [])
        elif resource["Type"] in {"AWS::IAM::Policy", "AWS::IAM::ManagedPolicy"}:
            # A role of the user's own is given by its name.
            roles = [role if isinstance(role, str) else _role_name(role["Ref"]) for role in properties.get("Roles", [])]
            policies = [properties]
        else:
            continue

        actions = re.findall(r":iam::aws:policy/([\w/-]+)", json.dumps(properties.get("ManagedPolicyArns", [])))
        for policy in policies:
            actions.extend(_allowed_actions(policy["PolicyDocument"]))
        for role in roles:
            yield f"iam {role}", sorted(actions)


def _allowed_actions(policy: Mapping[str, Any]) -> Iterator[str]:
    for statement in policy["Statement"]:
        if statement["Effect"] != "Allow":
            continue
        if isinstance(statement["Action"], str):
            yield statement["Action"]
        else:
            yield from statement["Action"]


def _role_name(logical_id: str) -> str:
    """Return a name such as ``Controller``, which is the same in all stacks."""
    without_hash = logical_id[:-8]
    name = without_hash.removeprefix("Orders").removesuffix("FunctionServiceRole").removesuffix("Role")
    # The id of the DNS function contains the name of its zone.
    return "Dns" if name.startswith("Dns") else name


if __name__ == "__main__":
    found: dict[str, dict[str, None]] = {}
    for part in (project, settings, endpoints, commands, answers, stored, metrics, thresholds, warnings, templates):
        for subject, words in part():
            found.setdefault(subject, {}).update(dict.fromkeys(str(word).replace(" ", "_") for word in words))
    print("\n".join(f"{subject}: {' '.join(words)}" for subject, words in found.items() if words))  # noqa: T201
