"""Templates, made once: with NAT gateways (the default), with endpoints, and with endpoints and names."""

import os
from typing import Any

import pytest

from tests.support.templates import ENDPOINTS, synthesize

# The tests of the hosts' disks run blkid and mkfs.ext4 on files. Debian has them on root's PATH only.
os.environ["PATH"] += f"{os.pathsep}/usr/sbin{os.pathsep}/sbin"


@pytest.fixture(scope="session")
def template() -> dict[str, Any]:
    """The template of the default settings."""
    return synthesize()


@pytest.fixture(scope="session")
def template_with_endpoints() -> dict[str, Any]:
    """The template of a VPC without internet access, with etcd from S3."""
    return synthesize(ENDPOINTS)


@pytest.fixture(scope="session")
def template_with_names() -> dict[str, Any]:
    """The template of such a VPC with DNS names and https."""
    return synthesize({**ENDPOINTS, "etcd:dns_zone_name": "example.internal", "etcd:etcd_client_scheme": "https"})
