"""Recognizes the placeholders of CDK's lookups.

A lookup returns a placeholder while its result is missing from cdk.context.json. The CDK CLI then looks up the value,
and runs the app again. An app that refuses the placeholder never gets the real value.
https://docs.aws.amazon.com/cdk/v2/guide/context.html

CDK's list of pending lookups is private, so the placeholders are recognized by their values.
"""

_PARAMETER = "dummy-value-for-"  # followed by the SSM parameter's name
_HOSTED_ZONE = "DUMMY"
_MACHINE_IMAGE = "ami-1234"
_ROLE = ":role/DUMMY_ARN"


def is_placeholder(value: object, *, is_from_construct: bool) -> bool:
    """Return whether an id, a name or an ARN stands in for the result of a pending lookup.

    Args:
        is_from_construct: False if the app has passed a string, in which ``ami-1234`` is a typing mistake.
    """
    if not isinstance(value, str):
        return False
    if _PARAMETER in value:
        return True
    return is_from_construct and (value in {_HOSTED_ZONE, _MACHINE_IMAGE} or value.endswith(_ROLE))
