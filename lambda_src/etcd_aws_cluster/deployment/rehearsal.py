"""The entry point of the function that several custom resources share. Templates know it by this name."""

from collections.abc import Mapping
from typing import Any

from ..aws.custom_resource import respond_to
from . import preflight
from .client_secrets import fill_secrets


def handle(event: Mapping[str, Any], context: object) -> None:
    """Handle a request from CloudFormation. The resources differ in their properties."""
    if "Signer" in event["ResourceProperties"]:
        respond_to(event, lambda: fill_secrets(event))
    else:
        preflight.handle(event, context)
