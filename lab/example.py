"""Runs an app of ``examples/`` as it is, with the settings that the lab needs: ``python -m lab.example NAME``."""

import functools
import importlib
import runpy
import sys
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

from aws_cdk import aws_ec2 as ec2

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import KEY_PREFIX
from lab.deployment import function_platform
from lab.paths import ROOT
from lab.setup import function_runtime

if TYPE_CHECKING:
    from constructs import Construct

_VPC = ec2.Vpc


def _settings(scope: Construct) -> dict[str, Any]:
    context = scope.node.get_all_context()
    return {key.removeprefix(KEY_PREFIX): value for key, value in context.items() if key.startswith(KEY_PREFIX)}


def _vpc(scope: Construct, construct_id: str, **given: Any) -> ec2.Vpc:
    return _VPC(scope, construct_id, ip_addresses=ec2.IpAddresses.cidr(scope.node.get_context("lab:vpc_cidr")), **given)


def _cluster(scope: Construct, construct_id: str, **given: Any) -> EtcdCluster:
    return EtcdCluster(scope, construct_id, **{**given, **_settings(scope)})


def _build_shop_function_for_this_machine() -> None:
    """Make the function of ``examples/shop`` fit the Python and the processor with which the lab runs functions."""
    platform = {"architecture": function_platform()["etcd:function_architecture"], "runtime": function_runtime()}
    sys.path.append(str(ROOT / "examples" / "shop"))
    module = vars(importlib.import_module("shop_function"))
    module["ShopFunction"] = functools.partial(module["ShopFunction"], **platform)


if __name__ == "__main__":
    _build_shop_function_for_this_machine()
    vars(sys.modules["etcd_aws_cdk"])["EtcdCluster"] = _cluster
    with patch.object(ec2, "Vpc", _vpc):
        runpy.run_path(str(ROOT / "examples" / f"{sys.argv[1]}.py"), run_name="__main__")
