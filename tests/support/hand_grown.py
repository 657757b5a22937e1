"""A cluster that has formed without the controller, in a group to which the controller is then attached."""

from etcd_aws_cluster.core.facts.model import InstanceId, Result, Transition
from etcd_aws_cluster.core.facts.policy import Policy
from tests.fakes.etcd_hosts import endpoint_of
from tests.world import World

ATTACHED = Policy(group_is_attached=True, has_backups=False)


def launch_without_hooks(group) -> list[InstanceId]:
    """Let the group launch what it lacks, and put it into service at once, as a group without the stack does."""
    group.advance()
    launched = group.held(Transition.LAUNCHING)
    for instance_id in launched:
        group.complete(instance_id, Transition.LAUNCHING, Result.CONTINUE)
    return launched


def detach(group, *instance_ids: InstanceId) -> None:
    """Take instances out of the group, as the runbook advises for proxies."""
    group.api.detach_instances(
        AutoScalingGroupName=group.name, InstanceIds=list(instance_ids), ShouldDecrementDesiredCapacity=True
    )


class HandGrownWorld(World):
    """A world that knows which instance really runs each member, whatever the member's name and addresses say.

    After each run it checks that the controller has given up no member that runs, and no such member's instance.

    Attributes:
        hosts: The instances that were in service before the controller first ran. They have no agent.
        has_agent: Whether new instances have the agent.
        given_up: The instances that the test itself has stopped or replaced.
    """

    def __init__(self, size: int, *, version: str = "3.5.29", policy: Policy = ATTACHED) -> None:
        super().__init__(desired=size, version=version, policy=policy)
        self.group.retains_abandoned = False
        self.has_agent = False
        self.given_up: set[InstanceId] = set()
        self.hosts: list[InstanceId] = []
        self.hosts = launch_without_hooks(self.group)

    def grow(self, instance_ids, *, names=None, peer_hosts=None) -> None:
        """Form a cluster. By default, members have their instances' IDs and addresses, as with the bash container."""
        peer_hosts = peer_hosts or [self.address(instance_id) for instance_id in instance_ids]
        peer_urls = {key: f"http://{host}:2380" for key, host in zip(instance_ids, peer_hosts, strict=True)}
        self.etcd.form(peer_urls)

        for instance_id, name in zip(instance_ids, names or instance_ids, strict=True):
            self.etcd.rename(instance_id, name)
            self.forward(instance_id, to=instance_id)

    def address(self, instance_id: InstanceId) -> str:
        return self.group.instances[instance_id].private_ip

    def forward(self, instance_id: InstanceId, *, to: InstanceId) -> None:
        """Let an instance's client port lead to the member on ``to``, as a proxy or a load balancer does."""
        self.etcd.routes[self._client_url(instance_id)] = self.endpoint(to)

    def close_client_port(self, instance_id: InstanceId) -> None:
        """Refuse connections at an instance's private address, as a member that listens elsewhere does."""
        self.etcd.routes[self._client_url(instance_id)] = "nowhere"

    def crash(self, instance_id: InstanceId) -> None:
        self.given_up.add(instance_id)
        self.etcd.stop(instance_id)

    def replace(self, instance_id: InstanceId) -> None:
        """Terminate an instance through the group, as an instance refresh does."""
        self.given_up.add(instance_id)
        self.group.terminate(instance_id)

    def replace_without_hooks(self, instance_id: InstanceId) -> InstanceId:
        """Replace an instance while the group has no stack, and return its successor, which runs nothing."""
        self.replace(instance_id)
        self.group.complete(instance_id, Transition.TERMINATING, Result.CONTINUE)
        self.group.completed.clear()  # the controller has not done that
        (successor,) = launch_without_hooks(self.group)
        self.hosts.append(successor)
        self.let_hosts_act()
        return successor

    def let_hosts_act(self) -> None:
        super().let_hosts_act()
        addresses = {self._client_url(key) for key, instance in self.group.instances.items() if instance.is_up}
        self.etcd.routes = {source: target for source, target in self.etcd.routes.items() if source in addresses}

    def boot(self, instance_id, record) -> None:
        if self.has_agent and instance_id not in self.hosts:
            super().boot(instance_id, record)

    def check_promises(self) -> None:
        super().check_promises()
        for instance_id in set(self.hosts) & self.etcd.processes.keys() - self.given_up:
            process = self.etcd.processes[instance_id]
            assert process.member_id in process.cluster.members, f"the member on {instance_id} was removed"
            instance = self.group.read(()).find(instance_id)
            assert instance and instance.is_healthy_in_group, f"{instance_id} was given up, although it runs a member"  # noqa: PT018

    def _client_url(self, instance_id: InstanceId) -> str:
        return endpoint_of(f"http://{self.address(instance_id)}:2380")
