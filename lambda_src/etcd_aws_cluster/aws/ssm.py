"""Reads and writes a cluster's parameters in SSM Parameter Store, for the stores of the record and of the reports."""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from ..api.parameters import Parameter, overwrite
from .errors import aws_call

if TYPE_CHECKING:
    from mypy_boto3_ssm.client import SSMClient
    from mypy_boto3_ssm.type_defs import ParameterTypeDef


def write_parameter(ssm: SSMClient, prefix: str, parameter: Parameter, value: str) -> int:
    """Create or overwrite the parameter, and return its new version."""
    name = f"{prefix}/{parameter}"
    with aws_call("PutParameter", name):
        return overwrite(ssm, name, value)


def read_parameters(ssm: SSMClient, prefix: str, *parameters: Parameter) -> list[ParameterTypeDef | None]:
    """Return the parameters in the given order, with None for each one that does not exist."""
    names = [f"{prefix}/{parameter}" for parameter in parameters]
    existing = get_parameters(ssm, *names)
    return [existing.get(name) for name in names]


def get_parameters(ssm: SSMClient, *names: str) -> dict[str, ParameterTypeDef]:
    """Return the parameters that exist, by their full names."""
    with aws_call("GetParameters", ", ".join(names)):
        parameters = ssm.get_parameters(Names=list(names))["Parameters"]
    return {parameter["Name"]: parameter for parameter in parameters}


def parse_numbers(parameter: ParameterTypeDef | None) -> Mapping[str, float]:
    """Parse a JSON object of numbers. Anything else counts as empty."""
    if parameter is None:
        return {}
    with suppress(ValueError, TypeError, AttributeError, OverflowError, RecursionError):
        return {name: float(value) for name, value in json.loads(parameter["Value"]).items()}
    return {}
