"""The lab's control API: journal, instances, and faults on demand. JSON over HTTP, on loopback."""

import json
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import parse_qs, urlsplit

from .autoscaling.ports import ApiError
from .computers import NEVER_S
from .faults import Fault

if TYPE_CHECKING:
    from collections.abc import Callable

    from .alarms import Alarms
    from .computers import Computers
    from .faults import Faults
    from .fleet import Ec2Fleet
    from .function import Function
    from .habits.service import BadHabits
    from .journal import Journal
    from .new_account import Limits
    from .orders import Orders
    from .recorder import Recorder
    from .simulator import Simulator

_LONGEST_WAIT_S: Final = 30.0


class Control:
    """The requests that the control API handles.

    Args:
        simulator: the simulated Auto Scaling.
        fleet: EC2.
        computers: the hosts.
        journal: what happened.
        faults: injected failures of AWS calls.
        habits: what AWS does wrong unasked.
        function: the function's processes.
        orders: what the hosts' process is to do.
        recorder: which role called what.
        limits: what the account allows.
        alarms: CloudWatch's.
        publish_image: makes a machine image the newest.
    """

    def __init__(
        self,
        *,
        simulator: Simulator,
        fleet: Ec2Fleet,
        computers: Computers,
        journal: Journal,
        faults: Faults,
        habits: BadHabits,
        function: Function,
        orders: Orders,
        recorder: Recorder,
        limits: Limits,
        alarms: Alarms,
        publish_image: Callable[[dict[str, Any]], None],
    ) -> None:
        self._simulator = simulator
        self._fleet = fleet
        self._computers = computers
        self._journal = journal
        self._faults = faults
        self._habits = habits
        self._function = function
        self._orders = orders
        self._recorder = recorder
        self._limits = limits
        self._alarms = alarms
        self._publish_image = publish_image

    def get(self, path: str, query: dict[str, str]) -> Any:  # noqa: ANN401  # JSON
        """Handle a request to read something.

        Raises:
            KeyError: there is nothing at that path.
        """
        after, wait = int(query.get("after", "0")), min(float(query.get("wait_s", "0")), _LONGEST_WAIT_S)
        match path:
            case "/transitions":
                return self._journal.after(after, wait)
            case "/instances":
                return self._computers.listing(after, wait)
            case "/calls":
                return self._faults.calls
            case "/habits":
                return self._habits.strikes
            case "/permissions":
                return self._recorder.calls()
            case "/orders":
                return self._orders.after(after, wait)
        raise KeyError(path)

    def post(self, path: str, request: dict[str, Any]) -> Any:  # noqa: ANN401, C901, PLR0912  # JSON; one case a path
        """Handle a request to change something.

        Raises:
            KeyError: there is nothing at that path.
            TypeError: a field is unknown.
            ApiError: the instance is unknown, or the hosts refuse.
        """
        match path.split("/")[1:]:
            case ["account"]:
                return self._change_account(request)
            case ["alarms"]:
                return self._alarms.start()
            case ["habits"]:
                self._habits.enable(request)
            case ["transitions"]:
                self._journal.add(request)
            case ["pace"]:
                self._pace(request)
            case ["faults"]:
                self._faults.pending.append(Fault(**request))
            case ["faults", "clear"]:
                action = request.get("action")
                self._faults.pending = [each for each in self._faults.pending if action not in {None, each.action}]
            case ["calls", "clear"]:
                self._faults.calls.clear()
            case ["boot"]:
                self._computers.boot_delay_s = float(request.get("delay_s", 0.0))
                self._computers.next_boot_delays_s = [float(each) for each in request.get("next_s", [])]
            case ["events"]:
                self._simulator.post.delay_s = float(request.get("delay_s", 0))
                self._simulator.post.drop = int(request.get("drop", 0))
                self._simulator.post.duplicate = int(request.get("duplicate", 0))
            case ["instances", instance_id, "power-off"]:
                self._power_off(instance_id, str(request.get("ec2", "terminated")))
            case ["groups", name, "age"]:
                with self._simulator.lock:
                    self._simulator.scaling.group(name).created_at -= float(request["seconds"])
            case ["instances", instance_id, "expire"]:
                self._expire(instance_id)
            case _:
                return self._inject_fault(path, request)
        return {}

    def _change_account(self, request: dict[str, Any]) -> dict[str, Any]:
        """Change some of the account's limits, and return all."""
        vars(self._limits).update(vars(replace(self._limits, **request)))
        return vars(self._limits)

    def _kill_function(self, *, after_calls: int = 0, after_effect: bool = False) -> bool:
        if after_calls:
            self._function.aim(after_calls, after_effect=after_effect)
            return False
        return self._function.kill()

    def _inject_fault(self, path: str, request: dict[str, Any]) -> dict[str, Any]:  # noqa: C901  # one case a path
        """Inject a fault into hosts, the function or a stack, or publish an image."""
        match path.split("/")[1:]:
            case ["function", "kill"]:
                return {"busy": self._kill_function(**request)}
            case ["boot", "never"]:
                self._computers.next_boot_delays_s[:0] = [NEVER_S] * int(request["count"])
            case ["boot", "foreign"]:
                self._computers.foreign_boots = int(request["count"])
            case ["zones"]:
                self._fleet.refused_zones = frozenset(request["refused"])
            case ["rules", "hold"]:
                self._faults.held_rules.add(request["name"])
            case ["rollback"]:
                self._simulator.version_after_rollback = request["version"]
            case ["images"]:
                self._publish_image(request)
            case ["renew"]:
                self._orders.give("renew")
            case [("cut-links" | "reject-links") as what]:
                self._orders.give(what, links=request["links"])
            case ["instances", instance_id, ("fill-disk" | "free-disk") as what]:
                self._orders.give(what, instance_id=instance_id)
            case ["orders", seq, "done"]:
                self._orders.done(int(seq), str(request["error"]))
            case _:
                raise KeyError(path)
        return {}

    def _pace(self, request: dict[str, Any]) -> None:
        for name, seconds in request.items():
            if not hasattr(self._simulator.pace, name):
                raise TypeError(f"pace: {name} is not one of {', '.join(vars(self._simulator.pace))}")
            setattr(self._simulator.pace, name, float(seconds))

    def _power_off(self, instance_id: str, state: str) -> None:
        """The host dies; EC2 says ``terminated``, or ``impaired`` (running, with failing status checks), or nothing."""
        if state not in {"terminated", "impaired", "running"}:
            raise TypeError(f"power-off: ec2 {state!r} is not terminated, impaired or running")
        self._computers.power_off(instance_id)
        with self._simulator.lock:
            if state == "terminated":
                self._fleet.set_state(instance_id, "terminated")
            elif state == "impaired":
                self._fleet.impair(instance_id)
        self._simulator.wake()

    def _expire(self, instance_id: str) -> None:
        """The instance's pending lifecycle actions reach their timeout now."""
        with self._simulator.lock:
            _, instance = self._simulator.scaling.instance(instance_id)
            for action in instance.actions.values():
                action.deadline = 0.0
        self._simulator.wake()


class ControlServer:
    """Serves the control of a lab.

    Args:
        control: answers.
        port: port on 127.0.0.1.
    """

    def __init__(self, control: Control, port: int) -> None:
        class Handler(_Handler):
            """Answers for this lab."""

        Handler.control = control
        self._server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
        self._server.daemon_threads = True

    def serve(self) -> None:
        """Serve until the process ends."""
        self._server.serve_forever(poll_interval=1)


class _Handler(BaseHTTPRequestHandler):
    control: Control
    protocol_version = "HTTP/1.1"
    wbufsize = -1  # head and body leave together: in two parts the second would wait 40 ms for the client's ACK

    def do_GET(self) -> None:
        """Handle a request to read something."""
        url = urlsplit(self.path)
        query = {name: values[-1] for name, values in parse_qs(url.query).items()}
        self._answer(lambda: self.control.get(url.path, query))

    def do_POST(self) -> None:
        """Handle a request to change something."""
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self._answer(lambda: self.control.post(self.path, json.loads(body or b"{}")))

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002  # http.server's signature
        """Log nothing: what matters is in the journal."""

    def _answer(self, work: Any) -> None:  # noqa: ANN401  # a callable that answers JSON
        try:
            status, answer = 200, work()
        except KeyError as error:
            status, answer = 404, {"error": f"nothing at {error.args[0]}"}
        except (ApiError, TypeError, ValueError) as error:
            status, answer = 400, {"error": str(error)}
        body = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
