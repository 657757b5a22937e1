"""Reads settings that a test gives as keyword arguments, without the prefix ``etcd:``."""

import pytest

from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.rules import read_settings

SECRET = "arn:aws:secretsmanager:eu-west-1:111122223333:secret:etcd"


def settings(**values):
    """Unless a test sets ``auth``, it is manual, which fits all other settings. test_defaults.py has its default."""
    return read_settings({f"etcd:{name}": value for name, value in {"auth": "manual", **values}.items()})


def refusal(**values):
    """Return the error message for these settings, which must have exactly one problem."""
    with pytest.raises(SettingsError) as refused:
        settings(**values)
    (line,) = str(refused.value).splitlines()
    return line
