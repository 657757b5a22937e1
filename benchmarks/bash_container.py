"""Runs your copy of the bash container's script against the lab (docs/contributing/benchmarks.md#the-bash-container).

The script must reach nothing but the lab. So only one known version is accepted, and each host runs a copy in which the
address of the metadata service and the path of the output file are replaced.
"""

import argparse
import hashlib
import os
import shutil
import time
from pathlib import Path
from typing import Any, Final

import requests

from benchmarks.by_hand import find_leader
from lab import Lab, processes
from lab.deployment import aws_environment
from lab.kv import FAILURES, Kv
from lab.site import METADATA_PORT

_VERSION: Final = "the file etcd-aws-cluster of github.com/Bayer-Group/etcd-aws-cluster at commit a39e96f"
_SHA256: Final = "3621d1ca14db57bcb996f0c64a11f7c39290136bc982ca4910933442a04504fa"
_TIMEOUT_S: Final = 180.0
_NEVER_S: Final = 1e9
# An old AWS CLI ignores AWS_ENDPOINT_URL. The script knows only IMDSv1, and the lab has only IMDSv2.
_BOOT: Final = """
aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL" "$@"; }
curl() { command curl --header "X-aws-ec2-metadata-token: $TOKEN" "$@"; }
export -f aws curl
bash script || exit
set -a
. ./etcd-peers
exec "$0" --enable-v2 --data-dir data --{listen,advertise}-client-urls="http://$ADDRESS:2379" \
    --{listen,initial-advertise}-peer-urls="http://$ADDRESS:2380"
"""


def read_script(path: str) -> str:
    """Return the script's text, if it is the known version and the programs that it calls are installed."""
    if not Path(path).is_file() or hashlib.sha256(text := Path(path).read_bytes()).hexdigest() != _SHA256:
        raise argparse.ArgumentTypeError(f"{path} is not {_VERSION}")
    if missing := [each for each in ("aws", "curl", "jq") if not shutil.which(each)]:
        raise argparse.ArgumentTypeError(f"the script needs {', '.join(missing)} on the PATH")
    return text.decode()


class BashContainer:
    """A group without lifecycle hooks. Each host runs the script and then etcd.

    It uses http without authentication, because the script issues no certificates and cannot log in.

    Args:
        lab: a started lab without a stack.
        script: the result of :func:`read_script`.
    """

    def __init__(self, lab: Lab, script: str) -> None:
        self._lab = lab
        self._script = script
        self._kv = Kv()
        self._running: dict[str, tuple[str, processes.Started]] = {}
        """The client URL and the process of each instance."""
        self.first_boot_s = 0.0
        lab.control.tell("/boot", delay_s=_NEVER_S)  # this class boots the hosts, not the lab
        lab.add_old_group("bash")

    def close(self) -> None:
        """Kill all processes."""
        while self._running:
            processes.kill(self._running.popitem()[1][1])

    def form(self) -> float:
        """Boot three new hosts at once. Return the seconds until each has served a read."""
        self.close()
        self._lab.scale(0)
        self._lab.wait_in_service(0, _TIMEOUT_S)
        began = time.monotonic()
        self._lab.scale(3)
        self._boot_new_hosts()
        return time.monotonic() - began

    def replace(self, *, leader: bool) -> float:
        """Kill a host and report it to the group. Return the seconds until its replacement has served a read."""
        leading, urls = find_leader(self._kv, [url for url, _ in self._running.values()])
        victim = next(each for each, (url, _) in self._running.items() if (url == urls[leading]) is leader)
        began = time.monotonic()
        processes.kill(self._running.pop(victim)[1])
        self._lab.autoscaling.set_instance_health(InstanceId=victim, HealthStatus="Unhealthy")
        self._lab.wait_for(lambda: victim not in self._lab.instances(), _TIMEOUT_S, f"{victim} to terminate")
        (new,) = self._boot_new_hosts()
        self.first_boot_s = (new / "etcd-peers").stat().st_mtime - (new / "script").stat().st_mtime
        return time.monotonic() - began

    def _boot_new_hosts(self) -> list[Path]:
        lab = self._lab
        lab.wait_in_service(3, _TIMEOUT_S)  # the script ignores instances that are not in service
        new = lab.instances().keys() - self._running.keys()
        folders = [self._boot(host) for host in lab.hosts() if host["instance_id"] in new]
        lab.wait_for(lambda: all(map(self._serves, new)), _TIMEOUT_S, "the script's members to serve")
        return folders

    def _boot(self, host: dict[str, Any]) -> Path:
        folder, address = self._lab.folder(host["instance_id"]), host["address"]
        metadata = f"http://{address}:{METADATA_PORT}"
        with requests.Session() as session:
            session.trust_env = False
            session.headers["X-aws-ec2-metadata-token-ttl-seconds"] = "600"
            token = session.put(f"{metadata}/latest/api/token", timeout=10).text
        folder.mkdir(parents=True, exist_ok=True)
        script = self._script.replace("http://169.254.169.254", metadata).replace("/etc/sysconfig/", "./")
        (folder / "script").write_text(script, encoding="utf-8")
        variables = {"PATH": os.environ["PATH"], "HOME": str(folder), "ADDRESS": address, "TOKEN": token}
        _, started = processes.start(
            ["bash", "-c", _BOOT, self._lab.state.etcd],
            log=folder / "boot.log",
            environment=variables | aws_environment(self._lab.state.aws_endpoint),
            directory=folder,
            preexec=processes.dies_with_parent,
        )
        self._running[host["instance_id"]] = f"http://{address}:2379", started
        return folder

    def _serves(self, instance_id: str) -> bool:
        url, started = self._running[instance_id]
        if not started.is_alive:
            log = processes.tail(self._lab.folder(instance_id) / "boot.log")
            raise RuntimeError(f"the script or its etcd ended on {instance_id}:\n{log}")
        try:
            self._kv.get(url, "any")
        except FAILURES:
            return False
        return True
