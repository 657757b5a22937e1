"""Chooses settings with which an existing group can be deployed, or explains why there are none."""

from collections.abc import Iterable, Iterator, Sequence

from ..settings.model import KEY_PREFIX, Settings, SettingsError
from ..settings.recommended import MEMBERSHIP_ONLY
from ..settings.rules import needed_endpoints, read_settings
from ..support.subnets import Subnet, find_egress, read_subnets
from .check import ExistingGroup
from .guesses import URL_VARIABLES, guess_url_variable

UNDECIDED = "..."
"""The value of a proposed setting that the user has to fill in."""
_STAND_INS = {"members_security_group_id": "sg-00000000", "controller_tls_source": "ssm:/any"}


def propose_settings(group: ExistingGroup) -> dict[str, object]:
    """Return the CDK context that attaches the group. The user has to fill in the values that are ``...``.

    Raises:
        SettingsError: The deployment would fail. Each line of the message is one reason.
    """
    values: dict[str, object] = {
        "attach": True,
        "cluster_name": group.name,
        "vpc_id": group.vpc_id or UNDECIDED,
        "members_security_group_id": group.security_group or UNDECIDED,
        "etcd_client_scheme": "http",
        "etcd_peer_scheme": "http",
    }
    if group.is_attached:
        # Its stack has chosen a VPC and a security group. It may have backups and alarms, which must not be removed.
        return _as_context(values)

    if not group.vpc_id:
        raise SettingsError("the group has neither subnets nor instances, so its VPC is unknown: pass --vpc-id")
    if not group.security_group and group.instances and not group.common_security_groups:
        raise SettingsError(
            "the controller needs a rule in one security group that all instances have, but they have none in "
            "common. Add all instances to one security group"
        )

    values |= _url_settings(group)
    values |= MEMBERSHIP_ONLY

    # The other settings are checked even if the user has not chosen the security group or the certificate yet.
    stand_ins = {name: stand_in for name, stand_in in _STAND_INS.items() if values.get(name) == UNDECIDED}
    settings = read_settings(_as_context(values | stand_ins))
    return _as_context(values | _egress_settings(group, settings))


def advise_on_proposal(group: ExistingGroup) -> Iterator[str]:
    """Yield what the user must decide before deploying the proposed settings."""
    if group.is_attached:  # its owner has already decided
        return

    if not group.security_group:
        shared = ", ".join(sorted(group.common_security_groups)) or "none"
        yield (
            f'replace "..." in {KEY_PREFIX}members_security_group_id, or pass --members-security-group-id. The '
            "controller needs a rule in one security group that all instances have. "
            f"They have these in common: {shared}"
        )

    for variable in URL_VARIABLES:
        guess = guess_url_variable(group.user_data_code, variable)
        if guess.is_doubtful:
            yield (
                f"make sure that {KEY_PREFIX}{variable.setting} matches your etcd. {variable.name} is taken to be "
                f"{guess}"
            )

    if "controller_tls_source" in _url_settings(group):
        yield (
            f'etcd uses https, so replace "..." in {KEY_PREFIX}controller_tls_source with the ARN of a secret that '
            "has a client certificate for the controller (docs/attach.md#settings-that-must-match-your-etcd)"
        )

    names = ", ".join(KEY_PREFIX + name for name in MEMBERSHIP_ONLY)
    yield (
        f"the proposed settings turn off alarms, backups and the DNS name ({names}). Keep your own backups and "
        "monitoring, or leave out these settings (docs/attach.md)"
    )


def _as_context(values: dict[str, object]) -> dict[str, object]:
    return {KEY_PREFIX + name: value for name, value in values.items()}


def _url_settings(group: ExistingGroup) -> dict[str, object]:
    """Return the settings for the schemes and ports that the user data gives to the bash container or etcd."""
    values: dict[str, object] = {}
    for variable in URL_VARIABLES:
        value = guess_url_variable(group.user_data_code, variable).value
        if value != variable.default:
            values[variable.setting] = int(value) if value.isdigit() else value

    if "https" in values.values():
        values["pki"] = "own"  # otherwise the stack would create a CA that no member trusts
    if values.get("etcd_client_scheme") == "https":
        values["controller_tls_source"] = UNDECIDED
    return values


def _egress_settings(group: ExistingGroup, settings: Settings) -> dict[str, str]:
    """Return the settings that put the functions into subnets from which they can call AWS.

    parts/network.py selects the subnets with these settings, and the preflight check then tests the calls.
    """
    subnets, routed, suits_defaults = find_egress(read_subnets(group.ec2, group.vpc_id))
    if suits_defaults:
        return {}  # the stack selects these by default
    if routed:
        return {"subnet_ids": _ids(routed)}

    remedy = "Add private subnets with a route to a NAT gateway"
    if not subnets:
        raise SettingsError(
            f"{group.vpc_id} has only public subnets, from which the controller cannot call AWS. {remedy}. The "
            "instances can stay where they are (docs/network.md#your-own-vpc)"
        )
    if missing := _missing_endpoints(group, needed_endpoints(settings)):
        raise SettingsError(
            f"the subnets of {group.vpc_id} have no egress, so the controller cannot call AWS. {remedy}, or add "
            f"VPC endpoints for {', '.join(missing)} (docs/network.md#without-internet-access)"
        )
    return {"egress": "endpoints", "subnet_ids": _ids(subnets)}


def _ids(subnets: Iterable[Subnet]) -> str:
    """Return a value for ``subnet_ids`` with one subnet of each zone."""
    id_by_zone = {subnet.zone: subnet.subnet_id for subnet in subnets}
    return ",".join(id_by_zone.values())


def _missing_endpoints(group: ExistingGroup, services: Sequence[str]) -> list[str]:
    """Return the services for which the group's VPC has no endpoint."""
    paginator = group.ec2.get_paginator("describe_vpc_endpoints")
    pages = paginator.paginate(Filters=[{"Name": "vpc-id", "Values": [group.vpc_id]}])
    # A service's name looks like com.amazonaws.us-east-1.ssm.
    present = {name.rpartition(".")[2] for name in pages.search("VpcEndpoints[].ServiceName")}
    return [service for service in services if service not in present]
