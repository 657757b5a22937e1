"""Runs ``make acceptance`` against the lab instead of an AWS account."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from acceptance.names import CLUSTER, STACK
from acceptance.settings import NONEXISTENT_ETCD
from etcd_aws_cluster.api.names import member_log_group
from lab import Lab
from lab.deployment import aws_environment, function_platform
from lab.paths import HOME, ROOT
from lab.threads import in_background
from tests.end_to_end import session_manager
from tests.support.aws_cli import aws_cli
from tests.support.lab_harness import TIMEOUTS

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(3000)]


def send_boot_logs(lab: Lab, has_ended: threading.Event) -> None:
    """Stand in for the CloudWatch agent, which the lab's hosts lack: send the first line of each instance's log."""
    logs = lab.client("logs")
    autoscaling = lab.client("autoscaling")
    instances_with_log = set()
    while not has_ended.wait(5):
        for instance in autoscaling.describe_auto_scaling_instances()["AutoScalingInstances"]:
            instance_id = instance["InstanceId"]
            if instance_id in instances_with_log:
                continue
            stream = {"logGroupName": member_log_group(CLUSTER), "logStreamName": f"{instance_id}-boot"}
            first_line = {"timestamp": int(time.time() * 1000), "message": "setup[7]: downloading s3://assets/agent"}
            with suppress(logs.exceptions.ResourceNotFoundException):  # the stack has no log group at the moment
                logs.create_log_stream(**stream)
                logs.put_log_events(**stream, logEvents=[first_line])
                instances_with_log.add(instance_id)


def test_all_steps_pass_and_nothing_is_left(tmp_path: Path) -> None:
    with (
        Lab(tmp_path, etcds={NONEXISTENT_ETCD["etcd:etcd_version"]: Path("/bin/false")}) as lab,
        in_background(partial(send_boot_logs, lab)),
    ):
        lab.control.tell("/pace", terminate_s=2)  # so that the program can see it
        lab.control.tell("/alarms")
        settings = {
            **TIMEOUTS,  # the program itself runs etcd-aws init --production
            **function_platform(),
            "etcd:vpc_cidr": lab.state.cidr,
            "etcd:dns_zone_name": "",  # functions in the lab do not use its DNS
            "etcd:join_timeout_s": "40",
            "etcd:unresponsive_grace_s": "60",
        }
        stand_ins = session_manager.install(tmp_path / "bin", aws_cli() / "aws")
        programs = (Path(sys.executable).parent, stand_ins, os.environ["PATH"])
        (tmp_path / "bin" / "etcdctl").symlink_to(Path(lab.state.etcd).with_name("etcdctl"))
        path = os.pathsep.join(map(str, programs))
        done = subprocess.run(
            [sys.executable, "-m", "acceptance", "--yes", *(f"-c{name}={value}" for name, value in settings.items())],
            cwd=ROOT,
            env=os.environ | aws_environment(lab.state.aws_endpoint) | {"HOME": str(HOME), "PATH": path, "CI": "true"},
            check=False,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert done.returncode == 0, done.stdout
        assert "skipped" not in done.stdout.rpartition("Deploy three members")[2]
        assert "NOT TRIED" not in done.stdout
        assert "init has chosen: etcd 3." in done.stdout
        assert "3 of 3 old instances are left" in done.stdout, "the rollback removed voters"
        assert not [each for each in lab.client("s3").list_buckets()["Buckets"] if CLUSTER in each["Name"]]
        assert not lab.client("ssm").get_parameters_by_path(Path="/etcd-aws-cluster", Recursive=True)["Parameters"]
        logs = lab.client("logs").describe_log_groups(logGroupNamePattern=f"cloudformation/{STACK}")
        assert not logs["logGroups"]
