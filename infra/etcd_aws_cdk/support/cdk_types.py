"""Converts CDK's value types to the strings that the settings read."""

from collections.abc import Mapping

from aws_cdk import Duration, Size, SizeRoundingBehavior, Token
from aws_cdk.aws_ec2 import InstanceType
from aws_cdk.aws_logs import RetentionDays

_DAYS = {
    RetentionDays.ONE_DAY: 1,
    RetentionDays.THREE_DAYS: 3,
    RetentionDays.FIVE_DAYS: 5,
    RetentionDays.ONE_WEEK: 7,
    RetentionDays.TWO_WEEKS: 14,
    RetentionDays.ONE_MONTH: 30,
    RetentionDays.TWO_MONTHS: 60,
    RetentionDays.THREE_MONTHS: 90,
    RetentionDays.FOUR_MONTHS: 120,
    RetentionDays.SIX_MONTHS: 180,
    RetentionDays.ONE_YEAR: 365,
}
"""The periods that ``log_retention_days`` accepts. In Python, the members of this enum have no numbers."""


def plain_value(argument: object) -> object:
    """Return an instance type's name, or an amount with its unit. Return any other argument unchanged.

    Nothing is rounded, so validation refuses an amount that is not a whole number in the setting's unit.
    """
    match argument:
        case InstanceType():
            return argument.to_string()
        case Duration() | Size() if argument.is_unresolved():
            return Token.as_string(Token.as_any(argument))
        case Duration():
            return f"{round(argument.to_seconds(integral=False), 3)}s"  # 8.2 minutes would be 491.99999999999994 s
        case Size():
            return f"{argument.to_mebibytes(rounding=SizeRoundingBehavior.NONE)}MiB"
        case RetentionDays():
            return f"{_DAYS[argument]}d" if argument in _DAYS else argument.name
    return argument


def with_plain_hours(client: Mapping[str, object]) -> Mapping[str, object]:
    """Return a client's entry with ``certificate_hours`` as a number. Validation refuses a fraction and a token."""
    period = client.get("certificate_hours")
    if not isinstance(period, Duration):
        return client
    hours = "a CDK token" if period.is_unresolved() else period.to_hours(integral=False)
    return {**client, "certificate_hours": hours}
