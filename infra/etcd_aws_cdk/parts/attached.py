"""What the stack creates for an existing group: security group rules and lifecycle hooks."""

from aws_cdk import aws_autoscaling as autoscaling
from aws_cdk import aws_ec2 as ec2
from constructs import Construct

from etcd_aws_cluster.api.names import LAUNCH_HOOK, TERMINATE_HOOK

from ..settings.model import Settings
from .network import Network, allow_dns


class AttachedSecurityGroups(Construct):
    """Adds rules to the members' existing security group that admit the controller, and optionally clients."""

    def __init__(self, scope: Construct, construct_id: str, *, settings: Settings, network: Network) -> None:
        super().__init__(scope, construct_id)
        client_port = ec2.Port.tcp(settings.etcd_client_port)
        self.members = ec2.SecurityGroup.from_security_group_id(self, "Members", settings.members_security_group_id)

        self.controller = ec2.SecurityGroup(
            self, "Controller", vpc=network.vpc, description="etcd controller", allow_all_outbound=False
        )
        self.controller.add_egress_rule(ec2.Peer.any_ipv4(), ec2.Port.tcp(443), "AWS APIs")
        allow_dns(self.controller)
        self.members.connections.allow_from(self.controller, client_port, "etcd controller")

        self.metrics = None  # for an attached group, the stack creates no security group for Prometheus
        self.clients: ec2.SecurityGroup | None = None
        if settings.create_client_security_group:
            self.clients = ec2.SecurityGroup(
                self, "Clients", vpc=network.vpc, description="Attach to clients of etcd", allow_all_outbound=False
            )
            self.members.connections.allow_from(self.clients, client_port, "etcd clients")


class AttachedHooks(Construct):
    """Lifecycle hooks of an existing group.

    They are created last and deleted first, so that no instance waits for a controller that does not exist.
    """

    def __init__(self, scope: Construct, construct_id: str, *, settings: Settings) -> None:
        super().__init__(scope, construct_id)

        def hook(construct_id: str, name: str, transition: str, timeout_s: int) -> autoscaling.CfnLifecycleHook:
            return autoscaling.CfnLifecycleHook(
                self,
                construct_id,
                auto_scaling_group_name=settings.cluster_name,
                lifecycle_hook_name=name,
                lifecycle_transition=f"autoscaling:EC2_INSTANCE_{transition}",
                default_result="ABANDON",  # an instance must not proceed without the controller's approval
                heartbeat_timeout=timeout_s,
            )

        launch = hook("Launch", LAUNCH_HOOK, "LAUNCHING", settings.launch_hook_timeout_s)
        terminate = hook("Terminate", TERMINATE_HOOK, "TERMINATING", settings.terminate_hook_timeout_s)
        # With only the terminate hook, the controller could remove a member without being notified of its replacement.
        terminate.add_resource_dependency(launch)
