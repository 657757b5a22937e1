"""Templates that several test files read, and an empty stack for the tests of the construct."""

import os

import aws_cdk as cdk
import pytest
from aws_cdk import aws_ec2 as ec2

from tests.infra.protected import PROTECTED
from tests.support.templates import ENDPOINTS, check_app_with_cdk_nag, make_app, make_stack, synthesize

# The tests of the hosts' disks run blkid and mkfs.ext4 on files. Debian has them on root's PATH only.
os.environ["PATH"] += f"{os.pathsep}/usr/sbin{os.pathsep}/sbin"


@pytest.fixture(scope="session")
def template():
    """The template of the default settings, but without TLS and a DNS name."""
    return synthesize()


@pytest.fixture(scope="session")
def template_with_endpoints():
    """The template of a cluster without internet access, which downloads etcd from S3."""
    return synthesize(ENDPOINTS)


@pytest.fixture(scope="session")
def template_with_names():
    """The template of a cluster without internet access, with DNS names and TLS for clients."""
    return synthesize({**ENDPOINTS, "etcd:dns_zone_name": "example.internal", "etcd:etcd_client_scheme": "https"})


@pytest.fixture(scope="session")
def protected_stack():
    """A stack with every protection that docs/security.md describes."""
    return make_stack(PROTECTED)


@pytest.fixture(scope="session")
def protected_template(protected_stack):
    """The template of the protected stack, which cdk-nag has accepted."""
    return check_app_with_cdk_nag(protected_stack.node.root)


@pytest.fixture
def stack():
    """An empty stack in a user's own app."""
    return cdk.Stack(make_app(), "Shop")


@pytest.fixture
def vpc(stack):
    """A VPC with private and public subnets in two zones, imported into the empty stack."""
    return ec2.Vpc.from_vpc_attributes(
        stack,
        "Vpc",
        vpc_id="vpc-0123456789abcdef0",
        availability_zones=["eu-west-1a", "eu-west-1b"],
        private_subnet_ids=["subnet-0123456789abcdef0", "subnet-0123456789abcdef1"],
        public_subnet_ids=["subnet-0123456789abcdef2", "subnet-0123456789abcdef3"],
    )
