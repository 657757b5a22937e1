"""The example's service keeps a key registered. This measures when the key returns, and when it disappears."""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from lab import Lab
    from lab.real_clients.host import Host
    from lab.real_clients.python_example import PythonExample

SERVICE: Final = "Python, `register`"
_KEY: Final = "/shop/services/cashier"
_PROCESS: Final = "python-service"
_WAIT_S: Final = 300.0


class Service:
    """A process that runs ``stay_registered`` of ``examples/shop/function/service.py``.

    Attributes:
        program: reads the key once for each line of input.
        times: what was measured, as sentences.
    """

    def __init__(self, lab: Lab, host: Host, example: PythonExample) -> None:
        self.program = example.start(host, "service")
        self.times: list[str] = []
        self._lab = lab
        self._host = host

    def lease(self) -> int | None:
        """Return the ID of the key's lease, if the key exists."""
        response = json.loads(self._lab.etcdctl.run("get", _KEY, "--write-out=json"))
        return int(response["kvs"][0]["lease"]) if "kvs" in response else None

    def delete_key(self) -> int | None:
        """Delete the key, wait until the service has registered again, and return the earlier lease."""
        lease = self.lease()
        self._lab.etcdctl.run("del", _KEY)
        self.wait_for_return("it was deleted")
        return lease

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Freeze the process during the block, and until its key has expired. Then wait until the key returns."""
        with self._host.frozen(_PROCESS):
            yield
            self._lab.wait_for(lambda: self.lease() is None, _WAIT_S, "the frozen service's key to expire")
        self.wait_for_return("its frozen process continued")

    def wait_for_return(self, event: str, outdated_lease: int | None = None) -> None:
        """Wait until the key exists, and does not have a lease that the service has given up."""
        began = time.monotonic()
        self._lab.wait_for(lambda: self.lease() not in {None, outdated_lease}, _WAIT_S, f"{_KEY} after {event}")
        self.times.append(f"The registration returned {time.monotonic() - began:.0f} s after {event}.")

    def kill(self) -> None:
        """Kill the process, and wait until its key has expired."""
        self._lab.wait_for(self.lease, _WAIT_S, _KEY)
        self._host.kill(_PROCESS)
        began = time.monotonic()
        self._lab.wait_for(lambda: self.lease() is None, _WAIT_S, "the killed service's key to expire")
        self.times.append(f"The registration disappeared {time.monotonic() - began:.0f} s after its process ended.")
