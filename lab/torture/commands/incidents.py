"""What colleagues and AWS do while the operator restores: repairs, deployments, denied launches, stuck hosts."""

import contextlib
import itertools
import threading
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from etcd_aws_cluster.api.names import ACTIVE_REFRESH_STATES, stack_name
from etcd_aws_cluster.api.parameters import Parameter
from lab.control import ControlError
from lab.deployment import ZONES
from lab.paths import LabError
from lab.torture.commands.evidence import Deployment
from lab.torture.commands.plan import SIZE, IncidentKind

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from lab import Lab
    from lab.torture.commands.evidence import Evidence
    from lab.torture.commands.plan import Incident
    from lab.torture.commands.witness import Witness
    from lab.torture.habits import SeedHabits

_TIMEOUT_S: Final = 300.0
_BLOCKED_S: Final = 4.0
"""How long a restore past its point of no return has to wait for launches, or for most old hosts to terminate."""
_FLAGS: Final = "etcd:etcd_flags"


class Stack:
    """A lab's stack. Each deployment changes a flag of etcd, which needs a new launch template and new instances."""

    def __init__(self, lab: Lab, settings: Mapping[str, str]) -> None:
        self.lab = lab
        self._deployed = settings
        self._next: Mapping[str, str] = {**settings, _FLAGS: f"{settings[_FLAGS]} --max-txn-ops=256"}

    def synthesize(self) -> None:
        """Build the next template, so that its deployment can begin at once."""
        self.lab.synthesize(self._next)

    def deploy(self) -> str | None:
        """Deploy the next template. Return CloudFormation's reasons if that fails."""
        try:
            self.lab.deploy(self._next)
        except LabError as error:
            return str(error)
        self._deployed, self._next = self._next, self._deployed
        return None

    def status(self) -> str:
        """Return the stack's status."""
        name = stack_name(self.lab.state.cluster)
        (stack,) = self.lab.client("cloudformation").describe_stacks(StackName=name)["Stacks"]
        return str(stack["StackStatus"])


@dataclass(frozen=True, kw_only=True)
class Scene:
    """What an incident changes and observes.

    Attributes:
        wait_for_clients: Returns when the clients have had a new write acknowledged.
    """

    stack: Stack
    habits: SeedHabits
    witness: Witness
    evidence: Evidence
    wait_for_clients: Callable[[], None]

    def kill_hosts(self, ec2_states: list[str]) -> None:
        """Cut the power of one host for each state that EC2 is to report."""
        self.evidence.begin_outage(time.monotonic())
        lab = self.stack.lab
        powered = [host["instance_id"] for host in lab.hosts() if host["powered"]]
        victims = dict(zip(powered, ec2_states, strict=False))
        for instance_id, state in victims.items():
            with contextlib.suppress(ControlError):  # it was terminated a moment ago
                lab.kill(instance_id, ec2=state)

        if len(victims) > SIZE // 2:
            newest = list(self.witness.clusters.values())[-1]
            newest.has_lost_majority = True


class Script:
    """Carries out one incident, which begins with a healthy cluster."""

    def __init__(self, scene: Scene, incident: Incident) -> None:
        self._scene = scene
        self._lab = scene.stack.lab
        self._incident = incident

    def before_restore(self) -> None:
        """Act before the commands begin."""

    def at_phase(self) -> None:
        """Act when the restore has reached the incident's phase. An open question is answered only afterwards."""

    def after_restore(self) -> None:
        """End the incident, so that the other commands can finish and the cluster can settle."""


class _QuorumRepair(Script):
    """The members cannot reach each other, until a colleague repairs the network."""

    def before_restore(self) -> None:
        self._earlier_report = self._final_snapshot_report()
        self._scene.evidence.begin_outage(time.monotonic())
        self._lab.cut_links(itertools.permutations(self._lab.instances(), 2))
        self._lab.wait_for(lambda: not self._scene.witness.sees_leader(), _TIMEOUT_S, "the leader to step down")

    def at_phase(self) -> None:
        # A quorum that returns after the controller's last observation is a known problem (docs/contributing/lab.md).
        # That observation follows the report of the final snapshot.
        if self._final_snapshot_report() != self._earlier_report:
            return
        self._lab.cut_links([])
        if self._incident.is_at_question:
            self._scene.wait_for_clients()

    def after_restore(self) -> None:
        self._lab.cut_links([])
        self._lab.wait_for(self._has_leader_or_is_stopped, _TIMEOUT_S, "the quorum to return")

    def _has_leader_or_is_stopped(self) -> bool:
        return self._scene.witness.sees_leader() or not self._lab.group()["DesiredCapacity"]

    def _final_snapshot_report(self) -> list[str]:
        name = Parameter.FINAL_SNAPSHOT.of(self._lab.state.cluster)
        return [parameter["Value"] for parameter in self._lab.ssm.get_parameters(Names=[name])["Parameters"]]


class _Deployment(Script):
    """A colleague deploys a new launch template."""

    def before_restore(self) -> None:
        self._scene.stack.synthesize()
        self._thread = threading.Thread(target=self._deploy, daemon=True)
        if self._incident.phase is None:
            self.at_phase()

    def at_phase(self) -> None:
        self._thread.start()
        self._lab.wait_for(lambda: self._is_refreshing() or not self._thread.is_alive(), _TIMEOUT_S, "the refresh")

    def after_restore(self) -> None:
        self._lab.wait_for(lambda: not self._thread.is_alive(), _TIMEOUT_S, "the deployment to end")

    def _deploy(self) -> None:
        deployment = Deployment(began=time.monotonic())
        self._scene.evidence.deployments.append(deployment)
        deployment.error = self._scene.stack.deploy()
        deployment.stack_status = self._scene.stack.status()
        deployment.ended = time.monotonic()

    def _is_refreshing(self) -> bool:
        response = self._lab.autoscaling.describe_instance_refreshes(AutoScalingGroupName=self._lab.state.cluster)
        return any(refresh["Status"] in ACTIVE_REFRESH_STATES for refresh in response["InstanceRefreshes"])


class _DeniedLaunches(Script):
    """EC2 has no capacity. The group's launches have failed already if a host has died."""

    def before_restore(self) -> None:
        self._lab.refuse_launches(ZONES)
        if self._incident.terminated_hosts:
            self._scene.kill_hosts(["terminated"] * self._incident.terminated_hosts)
            self._lab.wait_for(self._has_launch_failed, _TIMEOUT_S, "a launch to fail")
            self._scene.wait_for_clients()

    def at_phase(self) -> None:
        time.sleep(_BLOCKED_S)
        self._lab.refuse_launches([])

    def after_restore(self) -> None:
        self._lab.refuse_launches([])

    def _has_launch_failed(self) -> bool:
        response = self._lab.autoscaling.describe_scaling_activities(AutoScalingGroupName=self._lab.state.cluster)
        return bool(response["Activities"][0]["StatusCode"] == "Failed")


class _StuckHosts(Script):
    """Hosts fail, and stay ``shutting-down`` once they are terminated. A minority stays so until the restore ends."""

    def before_restore(self) -> None:
        self._scene.habits.enable(stuck_terminations=True)
        incident = self._incident
        self._scene.kill_hosts(["impaired"] * incident.stuck_hosts + ["terminated"] * incident.terminated_hosts)

    def at_phase(self) -> None:
        if self._incident.stuck_hosts > SIZE // 2:  # the restore would wait for five minutes
            time.sleep(_BLOCKED_S)
            self._scene.habits.end_stuck_terminations()

    def after_restore(self) -> None:
        self._scene.habits.end_stuck_terminations()


_SCRIPTS: Final[Mapping[IncidentKind, type[Script]]] = {
    IncidentKind.QUORUM_REPAIR: _QuorumRepair,
    IncidentKind.DEPLOYMENT: _Deployment,
    IncidentKind.DENIED_LAUNCHES: _DeniedLaunches,
    IncidentKind.STUCK_HOSTS: _StuckHosts,
}


def script_for(scene: Scene, incident: Incident) -> Script:
    """Return what carries out an incident."""
    return _SCRIPTS[incident.kind](scene, incident)
