"""Runs the simulated Auto Scaling in real time. One thread advances it and sends its events."""

import logging
import threading
import time
import uuid
from collections import deque
from typing import TYPE_CHECKING, Any, Final

from .autoscaling.machine import AutoScaling
from .autoscaling.operations import OPERATIONS
from .autoscaling.ports import ApiError, Pace

if TYPE_CHECKING:
    from collections.abc import Callable
    from contextlib import AbstractContextManager

    from .autoscaling.model import Group
    from .autoscaling.ports import Fleet
    from .journal import Journal

_LOGGER: Final = logging.getLogger("lab.simulator")
_BUSY_S: Final = 0.02
_IDLE_S: Final = 0.2


class Post:
    """Queues events, and sends them from the simulator's thread.

    Args:
        put_event: puts an event on the default bus.
        journal: takes the transitions.
    """

    def __init__(self, *, put_event: Callable[[dict[str, Any]], None], journal: Journal) -> None:
        self._put_event = put_event
        self._journal = journal
        self._events: deque[tuple[float, dict[str, Any]]] = deque()
        self.delay_s = 0.0
        self.drop = 0
        self.duplicate = 0

    def event(self, event: dict[str, Any]) -> None:
        """Put an event on the default bus; lost, doubled or late if a fault says so."""
        if self.drop > 0:
            self.drop -= 1
            return
        self._events.append((time.monotonic(), event))
        if self.duplicate > 0:
            self.duplicate -= 1
            self._events.append((time.monotonic(), event))

    def transition(self, record: dict[str, Any]) -> None:
        """Note a change of lifecycle state."""
        self._journal.add(record)

    def flush(self) -> None:
        """Send the events that have waited for ``delay_s``."""
        while self._events and time.monotonic() - self._events[0][0] >= self.delay_s:
            self._put_event(self._events.popleft()[1])


class Simulator:
    """The simulated Auto Scaling of one account and region.

    Args:
        fleet: EC2.
        post: takes events and transitions.
        arn_prefix: ``arn:aws:autoscaling:<region>:<account>``.
        scope: pins MiniStack's account and region around whatever happens outside of a request.

    Attributes:
        version_after_rollback: of a launch template that a stack changed in place: ``old``, ``new`` (the old content
            under a new number) or ``failed``, since AWS does not say which it is.
    """

    def __init__(
        self, *, fleet: Fleet, post: Post, arn_prefix: str, scope: Callable[[], AbstractContextManager[None]]
    ) -> None:
        self.pace = Pace()
        self.version_after_rollback = "failed"
        self.post = post
        self.lock = threading.RLock()
        self.scaling = AutoScaling(
            fleet=fleet,
            outbox=post,
            pace=self.pace,
            clock=time.time,
            new_id=lambda: str(uuid.uuid4()),
            arn_prefix=arn_prefix,
        )
        self._scope = scope
        self._wake = threading.Event()

    def call(self, operation: str, request: dict[str, Any]) -> dict[str, Any]:
        """Do an operation of the API.

        Raises:
            ApiError: what AWS would answer.
        """
        with self.lock:
            response = OPERATIONS[operation](self.scaling, request)
        self.wake()
        return response

    def wait_until(self, name: str, holds: Callable[[Group], bool], timeout_s: float) -> Group:
        """Wait until a condition is true for a group, and return the group.

        Raises:
            ApiError: the time ran out, or all instances are retained. The message lists the instances.
        """
        deadline = time.monotonic() + timeout_s
        while time.monotonic() < deadline:
            with self.lock:
                group = self.scaling.group(name)
                if holds(group):
                    return group
                left = [f"{i.instance_id} {i.state}" for i in group.instances]
            if left and all(each.endswith("Retained") for each in left):
                break
            time.sleep(_BUSY_S)
        raise ApiError("ValidationError", f"Group did not stabilize: {name} has {', '.join(left) or 'no instance'}")

    def wake(self) -> None:
        """Check the groups now."""
        self._wake.set()

    def start(self) -> None:
        """Let time pass, in a thread."""
        threading.Thread(target=self._run, daemon=True, name="auto-scaling").start()

    def _run(self) -> None:
        busy = False
        while True:
            self._wake.wait(_BUSY_S if busy else _IDLE_S)
            self._wake.clear()
            try:
                with self._scope():
                    with self.lock:
                        busy = self.scaling.tick()
                    self.post.flush()
            except Exception:
                _LOGGER.exception("auto scaling: a step failed")
