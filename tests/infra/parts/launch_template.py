"""Reads the launch template in a stack's template."""

from tests.support.templates import LAUNCH_TEMPLATE, only, text


def launch_data(template):
    """Return the properties with which instances are launched."""
    return only(template, LAUNCH_TEMPLATE)["LaunchTemplateData"]


def user_data(template):
    """Return the user data, with placeholders for the values that only a deployment knows."""
    return text(launch_data(template)["UserData"])
