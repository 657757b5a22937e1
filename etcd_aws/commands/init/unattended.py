"""Recommends what an unattended cluster needs: somebody who gets its alarms, patches, and egress in each zone."""

from collections.abc import Iterator, Mapping
from typing import Any

from ...console import say
from ...errors import CommandError
from .account_limits import Advice
from .questions import ANSWERS, ask_for_settings, ask_yes, validate
lazy from ...cost import NAT_GATEWAY_PER_MONTH

_WINDOW = "Sun 03:00"
_WINDOW_REASON = (
    "A maintenance window gives the members the newest image each week. It is experimental, and needs a "
    "CloudFormation service role, which CDK always uses (docs/patching.md#set-a-maintenance-window)."
)
_REFUSALS = {"n", "no", "none", "nobody"}


def ask_for_recipients(settings: Mapping[str, Any], *, is_production: bool) -> Mapping[str, Any]:
    """Ask who gets the alarms. For production, an empty answer does not count as nobody."""

    def as_settings(answer: str) -> Mapping[str, Any]:
        if not answer and is_production:
            raise CommandError("Without a recipient, nobody learns of a failure. If you accept that, answer none.")
        if not answer or answer.lower() in _REFUSALS:
            return {}
        return {"alarm_topic_arn" if answer.startswith("arn:") else "alarm_email": answer}

    question = "Who gets the alarms? Enter e-mail addresses, the ARN of an SNS topic, or none"
    return ask_for_settings(question if is_production else f"{question} [none]", settings, as_settings)


def ask_for_production(settings: Mapping[str, Any], advice: Advice) -> Mapping[str, Any]:
    """Propose a maintenance window and a NAT gateway in each zone, and return the settings that the user accepts."""
    say(_WINDOW_REASON)
    question = f"Maintenance window, in UTC or with a time zone, or none [{_WINDOW}]"
    accepted = dict(ask_for_settings(question, settings, _window_settings))

    gateways = _recommended_gateways(settings, advice)
    if gateways and not advice.gateway_obstacle:
        say(_gateway_reason(gateways))
        if ask_yes(f"Create a NAT gateway in each of the {gateways} zones?", default=True):
            accepted["nat_gateways"] = gateways
    return accepted


def recommendations(settings: Mapping[str, Any], advice: Advice) -> Iterator[str]:
    """Yield what the settings of a production cluster still lack."""
    if "maintenance_window" not in settings:
        yield f'Recommended: set maintenance_window to "{_WINDOW}" (UTC). {_WINDOW_REASON}'

    gateways = _recommended_gateways(settings, advice)
    if not gateways:
        return
    if advice.gateway_obstacle:
        yield (
            f"Recommended once the quota allows it: set nat_gateways to {gateways}. {_gateway_reason(gateways)} "
            f"{advice.gateway_obstacle}."
        )
    else:
        yield f"Recommended: set nat_gateways to {gateways}. {_gateway_reason(gateways)}"


def _window_settings(answer: str) -> Mapping[str, Any]:
    if answer.lower() in _REFUSALS:
        return {}
    accepts_proposal = not answer or ANSWERS.get(answer.lower())
    return {"maintenance_window": _WINDOW if accepts_proposal else answer}


def _recommended_gateways(settings: Mapping[str, Any], advice: Advice) -> int | None:
    """Return the number of zones of a new VPC, if it has fewer NAT gateways than that."""
    complete = validate(settings)
    zone_count = advice.zone_count or complete.az_count
    if complete.vpc_id or complete.nat_gateways >= zone_count:
        return None
    return zone_count


def _gateway_reason(gateways: int) -> str:
    extra_price = (gateways - 1) * NAT_GATEWAY_PER_MONTH
    return (
        "If the zone of the only NAT gateway fails, no member can be replaced, and backups may stop. "
        f"{gateways} gateways cost ${extra_price:.0f} a month more in us-east-1, and each needs an Elastic IP address."
    )
