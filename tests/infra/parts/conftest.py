"""A fixture for the tests of the alarms and of the dashboard."""

import pytest

from tests.infra.parts.template_alarms import AUTH
from tests.support.templates import HTTPS, synthesize


@pytest.fixture(scope="session")
def with_tls():
    """The template of a cluster with TLS, and with each other feature that adds an alarm."""
    features = {"etcd:continuous_backup": True, "etcd:backup_copy": "copy", "etcd:etcd_alarm_days": 120}
    return synthesize(HTTPS | features | AUTH)
