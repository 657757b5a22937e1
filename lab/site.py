"""The ports, addresses and processes of a running lab, kept in ``state.json`` for other processes."""

import dataclasses
import ipaddress
import json
import os
import re
import socket
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from lab.deployment import ACCOUNT
from lab.paths import LabError
from lab.processes import Started

METADATA_PORT: Final = 1338
_NETWORKS: Final = range(64, 127)


@dataclass
class LabState:
    """A lab as it was started.

    Attributes:
        aws_port: port of the local AWS on 127.0.0.1.
        control_port: port of its control.
        cidr: addresses of the lab's VPC; no two labs share one.
        etcd: the etcd binary of hosts whose user data names no release. The lab's etcdctl is beside it.
        account: the id of the lab's AWS account.
        cluster: name of the cluster, once deployed.
        app: the synthesized app, once deployed.
        enforce_iam: whether the local AWS checks signatures and policies.
        links: whether peers reach each other through links that can be cut.
        small_disks: whether each host has a disk of its own that can be full.
        clock_steps: whether the clock of function and agents can be put forward and back.
        processes: what was started, by name.
    """

    aws_port: int
    control_port: int
    cidr: str
    etcd: str
    account: str = ACCOUNT
    cluster: str = "etcd"
    app: str = ""
    enforce_iam: bool = False
    links: bool = False
    small_disks: bool = False
    clock_steps: bool = False
    processes: dict[str, Started] = field(default_factory=dict)

    @property
    def aws_endpoint(self) -> str:
        """URL of the local AWS."""
        return f"http://127.0.0.1:{self.aws_port}"

    @property
    def control_url(self) -> str:
        """URL of its control."""
        return f"http://127.0.0.1:{self.control_port}"

    def plain(self, directory: Path) -> Path:
        """The lab's folder, through a link if its path has characters that the agent refuses, such as a blank."""
        if re.fullmatch(r"[\w/.-]+", str(directory)):
            return directory
        if self.link.resolve() != directory.resolve():
            self.link.unlink(missing_ok=True)
            self.link.symlink_to(directory)
        return self.link

    @property
    def link(self) -> Path:
        """The path of the link that :meth:`plain` may create."""
        return Path(tempfile.gettempdir()) / f"etcd-lab-{self.control_port}"

    def save(self, directory: Path) -> None:
        """Write ``state.json``."""
        directory.mkdir(parents=True, exist_ok=True)
        fresh = directory / f".state.{os.getpid()}"
        fresh.write_text(json.dumps(dataclasses.asdict(self), indent=2), encoding="utf-8")
        fresh.replace(directory / "state.json")

    @classmethod
    def load(cls, directory: Path) -> LabState:
        """Read ``state.json``.

        Raises:
            LabError: there is no lab.
        """
        path = directory / "state.json"
        try:
            saved: dict[str, Any] = json.loads(path.read_text(encoding="utf-8"))
        except FileNotFoundError as error:
            raise LabError(f"no lab in {directory}: start one with python -m lab up (or make lab-up)") from error
        processes = {name: Started(*each) for name, each in saved.pop("processes").items()}
        return cls(**saved, processes=processes)


def reserve_network() -> tuple[str, socket.socket]:
    """Return a loopback network that no other lab uses, and the socket that reserves it until it is closed.

    The socket listens on the network's last address. A lock file would not keep out the labs of another clone.

    Raises:
        LabError: all are taken, or this system binds no loopback addresses but 127.0.0.1.
    """
    for second in _NETWORKS:
        cidr = f"127.{second}.0.0/16"
        last_address = str(ipaddress.ip_network(cidr)[-2])
        try:
            return cidr, socket.create_server((last_address, METADATA_PORT))
        except OSError as error:
            last = error
    raise LabError(f"no loopback network is free ({last}); the lab needs Linux, where all of 127.0.0.0/8 can be bound")
