"""A network namespace for a lab, in which a host that is off sends no packets, as on EC2. Creating it needs root.

In any other network, the kernel closes the connections of a killed etcd, so its clients notice at once.
"""

import ctypes
import os
import subprocess
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Final, Self

from lab.paths import LabError

NAMESPACE_VARIABLE: Final = "LAB_NETWORK_NAMESPACE"
"""Has the namespace's ID, for the hosts' process."""
_CLONE_NEWNET: Final = 0x40000000
_SILENCE_PRIORITY: Final = 10
_LOCAL_DELIVERY_PRIORITY: Final = 20


class PrivateNetwork:
    """Changes the routing rules and kernel parameters of one namespace, and refuses to change any other."""

    def __init__(self, namespace: str) -> None:
        self._namespace = namespace
        self._silent_addresses: set[str] = set()
        self._lock = threading.Lock()

    @classmethod
    def enter(cls) -> Self:
        """Move this thread, and all that it starts later, into a new namespace. Nothing can be downloaded there.

        Raises:
            LabError: this process may not create a namespace.
        """
        if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET):
            raise LabError(f"Cannot create a network namespace: {os.strerror(ctypes.get_errno())}. Run this as root.")
        namespace = _current_namespace()
        os.environ[NAMESPACE_VARIABLE] = namespace

        network = cls(namespace)
        network._run("ip link set lo up")
        # By default, local delivery has priority 0, so no other rule would see packets between loopback addresses.
        network._run(f"ip rule add priority {_LOCAL_DELIVERY_PRIORITY} lookup local")
        network._run("ip rule delete priority 0")
        return network

    @classmethod
    def inherited(cls) -> Self | None:
        """Return the network that a parent process has entered, if there is one."""
        namespace = os.environ.get(NAMESPACE_VARIABLE)
        return cls(namespace) if namespace else None

    def set_tcp_parameters(self, parameters: Mapping[str, str]) -> None:
        """Set kernel parameters such as ``net.ipv4.tcp_retries2``.

        Raises:
            LabError: a parameter is not one of TCP, so it could apply to the whole machine.
        """
        for name, value in parameters.items():
            if not name.startswith("net.ipv4.tcp_"):
                raise LabError(f"{name} is not a TCP parameter, so the lab does not set it.")
            self._run(f"sysctl --write {name}={value}")

    def silence(self, address: str) -> None:
        """Drop all packets from an address, including the kernel's resets."""
        with self._lock:
            if address not in self._silent_addresses:
                self._run(f"ip rule add priority {_SILENCE_PRIORITY} from {address} blackhole")
                self._silent_addresses.add(address)

    def reconnect(self, address: str) -> None:
        """Deliver the packets from an address again."""
        with self._lock:
            if address in self._silent_addresses:
                self._run(f"ip rule delete priority {_SILENCE_PRIORITY} from {address} blackhole")
                self._silent_addresses.remove(address)

    def _run(self, command: str) -> None:
        if _current_namespace() != self._namespace:
            raise LabError(f'Refusing to run "{command}" outside the lab\'s network namespace.')
        result = subprocess.run(command.split(), capture_output=True, text=True, check=False)
        if result.returncode:
            raise LabError(f"{command}: {result.stderr.strip()}")


def _current_namespace() -> str:
    return str(Path("/proc/thread-self/ns/net").readlink())
