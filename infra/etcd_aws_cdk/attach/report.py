"""Reports whether the stack can manage an existing group, and with which settings. It changes nothing."""

import json
from collections.abc import Collection, Mapping
from typing import NamedTuple

import boto3.session

from ..settings.model import SettingsError
from .check import ExistingGroup, recommendations, refusals, warn_of_spot_instances, warn_of_stale_bucket
from .proposal import advise_on_proposal, propose_settings


class Report(NamedTuple):
    """The result of a check.

    Attributes:
        found: Lines that describe the group.
        refused: The reasons why the stack must not manage the group.
        recommended: What should be changed.
        settings: The CDK context with which to deploy. Empty if the group is refused.
        is_attached: Whether a stack already manages the group.
    """

    found: list[str]
    refused: list[str]
    recommended: list[str]
    settings: Mapping[str, object]
    is_attached: bool

    def to_json(self) -> str:
        """Return the output of ``etcd-aws check-group -o json``."""
        return json.dumps(
            {"found": self.found, "refused": self.refused, "recommended": self.recommended, "settings": self.settings}
        )

    def __str__(self) -> str:
        lines = list(self.found)  # the description of the group
        lines += [f"REFUSED      {reason}" for reason in self.refused]
        lines += [f"RECOMMENDED  {recommendation}" for recommendation in self.recommended]
        # The proposal is for http. It must not replace the settings of a stack that has since moved to https.
        if self.settings and not self.is_attached:
            lines += [
                (
                    "To manage this group, add these settings to the context in cdk.json or to your settings "
                    "file, and deploy:"
                ),
                *(f"  {json.dumps(name)}: {json.dumps(value)}," for name, value in self.settings.items()),
                (
                    "If the cluster uses https, leave out etcd:etcd_client_scheme and etcd:etcd_peer_scheme, and add "
                    "etcd:pki and etcd:controller_tls_source (docs/tls.md)."
                ),
            ]
        return "\n".join(lines)


def check(session: boto3.session.Session, name: str, *, vpc_id: str, security_group: str) -> Report:
    """Check whether a stack can manage the Auto Scaling group with this name.

    An empty ``vpc_id`` defaults to the VPC of the group's subnets. An empty ``security_group`` defaults to the security
    group that all its instances share.
    """
    group = ExistingGroup(session, name, vpc_id=vpc_id, security_group=security_group)
    group_exists = group.count == 1
    if group_exists:
        group.vpc_id = group.vpc_id or _only_value(group.vpcs)
        group.security_group = group.security_group or _only_value(group.common_security_groups)

    refused = refusals(group)
    settings: Mapping[str, object] = {}
    if group_exists:
        try:
            settings = propose_settings(group)
        except SettingsError as error:
            refused += str(error).splitlines()

    summary = _summary(group) if group_exists else []
    recommended = [*warn_of_stale_bucket(group), *recommendations(group), *warn_of_spot_instances(group)]
    is_attached = group_exists and group.is_attached
    if refused:
        return Report(summary, refused, recommended, {}, is_attached)
    return Report(summary, refused, [*recommended, *advise_on_proposal(group)], settings, is_attached)


def _only_value(values: Collection[str]) -> str:
    """Return the value if there is exactly one, and otherwise an empty string."""
    return next(iter(values)) if len(values) == 1 else ""


def _summary(group: ExistingGroup) -> list[str]:
    """Return the lines that describe the group at the top of the report."""
    description = group.description
    instances = ", ".join(f"{instance_id} {state}" for instance_id, state in sorted(group.states.items()))
    hooks = ", ".join(f"{name} ({hook.transition}, {hook.default_result})" for name, hook in group.hooks.items())
    attached = "yes, by the stack" if group.is_attached else "not yet. Attaching it creates the stack"
    vpcs = ", ".join(sorted(group.vpcs))
    security_groups = ", ".join(sorted(group.common_security_groups))
    return [
        f"group        {group.name}, {description['AutoScalingGroupARN']}",
        f"attached     {attached} {group.own_stack}",
        f"capacity     {description['DesiredCapacity']} desired, {description['MinSize']} to {description['MaxSize']}",
        f"instances    {instances or 'none'}",
        f"template     {_launch_template(group)}",
        f"hooks        {hooks or 'none'}",
        f"VPC          {vpcs or 'none'}",
        f"in common    security groups that all instances have: {security_groups or 'none'}",
    ]


def _launch_template(group: ExistingGroup) -> str:
    template = group.launch_template
    if not template:
        return "none"
    return f"{template['LaunchTemplateId']}, version {template.get('Version') or '$Default'}"
