"""Records an incident from two sides: what clients experienced, and what the status and the alarms said."""

from __future__ import annotations

import io
import math
from datetime import timedelta
from typing import NamedTuple
from unittest.mock import patch

import pytest
from rich.console import Console

from etcd_aws.client.status import parse_status
from etcd_aws.commands.status import show_status
from etcd_aws_cluster.api.alarms import ALARMS
from etcd_aws_cluster.status import function as status_function
from lab.local_aws.alarm_rules import ALARM
from tests.fakes.fake_gateway import FakeGateway
from tests.infra.monitored import Monitored
from tests.infra.stacks import settings_of
from tests.unit.controller.troubles import poll_every
from tests.world import OneAfterTheOther

_WRITE_INTERVAL_S = 5
_POLL_INTERVAL_S = 6
_RUN_S = 45
"""Most of a minute, as on AWS, so that a run can see a member fail and return."""


class Minute(NamedTuple):
    """One minute of an incident.

    Attributes:
        outage_share: The share of the minute in which no client could write.
        can_write: Whether a client could write when the status was read, at the end of the minute.
        alarms: The alarms that were on then.
        status: What ``etcd-aws status`` printed.
        log: The outages that the controller has logged.
    """

    outage_share: float
    can_write: bool
    alarms: frozenset[str]
    status: str
    log: str

    @property
    def pages(self) -> set[str]:
        return {name for name in self.alarms if ALARMS[name].is_urgent}


class Incident(Monitored):
    """A cluster with authentication, and with a client that is connected to each member."""

    ETCD_VERSION = "3.7.4"

    def __init__(self, template, began) -> None:
        super().__init__(template, began)
        self.gateway = FakeGateway(self.world.etcd)
        self.read_member = self.gateway.read
        self.run_s = _RUN_S
        self._patch("runtime.members._ELECTION_S", 0)  # the backup function would wait in real time
        poll_every(self.enter_context(pytest.MonkeyPatch.context()), _POLL_INTERVAL_S)
        self._settings = settings_of(template)
        self._attempts: list[bool] = []
        self._next_write_at = self.now
        self._advance_at_once = self.world.clock.advance
        self.world.clock.advance = self._advance_with_writes

    def record(self, minutes: int) -> list[Minute]:
        """Let time pass, and return each minute."""
        return [self._record_minute() for _ in range(minutes)]

    def _record_minute(self) -> Minute:
        self._attempts.clear()
        with patch.object(self.world.telemetry, "outage") as log_outage:
            self.live(1)

        alarms = frozenset(name for name, alarm in self.alarms.items() if alarm.evaluate(self.now) == ALARM)
        return Minute(
            outage_share=self._attempts.count(False) / len(self._attempts),
            can_write=self._can_write(),
            alarms=alarms,
            status=self._status(alarms),
            log="\n".join(call.args[0] for call in log_outage.call_args_list),
        )

    def _advance_with_writes(self, by: timedelta) -> None:
        end = self.now + by.total_seconds()
        while self._next_write_at <= end:
            self._advance_at_once(timedelta(seconds=max(self._next_write_at - self.now, 0)))
            self._next_write_at += _WRITE_INTERVAL_S
            self._attempts.append(self._can_write())
        self._advance_at_once(timedelta(seconds=max(end - self.now, 0)))

    def _can_write(self) -> bool:
        etcd = self.world.etcd
        return any(math.isfinite(etcd.write_s(name)) for name in etcd.processes)

    def _status(self, alarms: frozenset[str]) -> str:
        """Return the status of this moment. No time passes, so the function does not wait for an election."""
        world = self.world
        with patch.multiple(
            status_function,
            retry_while=lambda _should_retry, read, _clock: read(),
            ThreadPoolExecutor=lambda: OneAfterTheOther(1),
        ):
            view = status_function.observe(world.etcd, world.group, world.store, world.clock, world.policy)
        response = status_function.describe(view, self._settings)
        response = status_function.add_alarms(response, sorted(alarms))
        response = status_function.add_metrics(response, self.performance.values)

        output = io.StringIO()
        Console(file=output, width=1000).print(show_status(parse_status(response)), soft_wrap=True)
        return output.getvalue()
