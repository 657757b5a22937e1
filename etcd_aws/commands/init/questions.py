"""Asks questions until the answers are valid, and validates settings."""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

lazy from etcd_aws_cdk.settings.model import SettingsError
lazy from etcd_aws_cdk.settings.rules import read_settings

from ...console import ask, say
from ...errors import CommandError

if TYPE_CHECKING:
    from etcd_aws_cdk.settings.model import Settings

PREFIX = "etcd:"
RELEASE_SETTINGS = ("etcd_version", "etcd_sha256", "etcd_url")
"""Together they select etcd's archive. A single checksum may be for a build that only this URL has."""
ANSWERS = {"y": True, "yes": True, "n": False, "no": False}


def ask_yes(question: str, *, default: bool = False) -> bool:
    """Repeat a question until the answer is yes, no or empty."""
    choices = "Y/n" if default else "y/N"
    while True:
        answer = ask(f"{question} [{choices}]: ").lower()
        if not answer:
            return default
        if answer in ANSWERS:
            return ANSWERS[answer]
        say("Answer y or n.")


def ask_for_settings(
    question: str, settings: Mapping[str, Any], as_settings: Callable[[str], Mapping[str, Any]]
) -> Mapping[str, Any]:
    """Repeat a question until the answer's settings are valid together with those so far, and return the new ones."""
    while True:
        answer = ask(f"{question}: ")
        try:
            new_settings = as_settings(answer)
            validate({**settings, **new_settings})
        except CommandError as error:
            say(str(error))
        else:
            return new_settings


def with_prefix(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings with the names that they have in CDK's context."""
    return {PREFIX + name: value for name, value in settings.items()}


def validate(settings: Mapping[str, Any]) -> Settings:
    """Validate the settings, and return them with their defaults.

    Raises:
        CommandError: The settings are invalid.
    """
    try:
        return read_settings(with_prefix(settings))
    except SettingsError as error:
        raise CommandError(str(error)) from error
