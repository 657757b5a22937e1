"""Certificates: the signer with the cluster's CA, or the permission to read your own certificates."""

import json
from collections.abc import Mapping
from typing import cast

from aws_cdk import Duration, Stack
from aws_cdk import aws_events as events
from aws_cdk import aws_events_targets as targets
from aws_cdk import aws_iam as iam
from aws_cdk import aws_lambda as lambda_
from aws_cdk import aws_secretsmanager as secretsmanager
from constructs import Construct

from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.api.names import ca_markers_prefix, domain, signer_name

from ..settings.model import Settings
from ..support.encryption import allow_key, encrypt
from ..support.functions import Functions, allow_wildcard, create_after_policy, invoke_statement, role_arn
from ..support.nag import acknowledge, acknowledge_wildcard

_OTHER_WRITE_ACTIONS = [
    "secretsmanager:UpdateSecretVersionStage",
    "secretsmanager:RotateSecret",  # its caller chooses the ID of a new version
    "secretsmanager:StopReplicationToReplica",  # makes a replica an independent secret
]


class Certificates(Construct):
    """Gives members and functions access to their certificates, and lets the functions read the etcd user's password.

    Args:
        members_role: The members' role. None for an existing group, where ``etcd:members_role_name`` names it.

    Attributes:
        signer: None if the stack issues no certificates.
    """

    def __init__(
        self,
        scope: Construct,
        construct_id: str,
        *,
        settings: Settings,
        functions: Functions,
        members_role: iam.Role | None = None,
    ) -> None:
        super().__init__(scope, construct_id)
        self._settings = settings
        self.signer: lambda_.Function | None = None
        self._function_roles = [function.role for function in functions.etcd_clients if function.role]

        if settings.has_signer:
            self._make_signer(functions, members_role)
        for role in self._function_roles:
            self._grant_read(role, settings.controller_tls_source)
            self._grant_read(role, settings.etcd_user_secret_arn)
        if members_role:  # None for an attached group, whose role the stack does not change
            self._grant_read(members_role, settings.host_tls_source)

    def change_after(self, guard: Construct) -> None:
        """Make the signer and its CA wait for the guard. The guard itself needs the policy for invoking the signer."""
        for child in self.node.children:
            if not isinstance(child, iam.Policy):
                child.node.add_dependency(guard)

    def _make_signer(self, functions: Functions, members_role: iam.Role | None) -> None:
        """Create the secret for the CA, and the function that issues certificates with it."""
        settings = self._settings
        secret = secretsmanager.Secret(self, "Ca", description=f"CA of the etcd cluster {settings.cluster_name}")
        encrypt(secret, settings)
        reason = "Replacing the CA takes several deployments (docs/tls.md), so it is not rotated on a schedule."
        acknowledge(secret, "SMG4", reason)

        members_role_name = members_role.role_name if members_role else settings.members_role_name
        dns_names = []
        if settings.dns_zone_name:
            cluster_domain = domain(settings.cluster_name, settings.dns_zone_name)
            dns_names = ["{instance_id}." + cluster_domain, cluster_domain]  # the signer fills in the placeholder
        signer_settings = {
            "cluster": settings.cluster_name,
            "account": Stack.of(self).account,
            "ca_secret": secret.secret_arn,
            "ca_generations": settings.ca_generations,
            "member_role": _without_path(members_role_name),
            "member_hours": settings.certificate_hours,
            "dns_names": dns_names,
            # Despite its name, this key lists the roles of the stack's own functions, each with an empty etcd user.
            "client_roles": {role.role_name: "" for role in self._function_roles},
        }

        # The signer runs outside the VPC, which may have no endpoints for STS and IAM.
        signer = functions.add(
            self,
            Handler.SIGNER,
            description=f"Issues certificates of the etcd cluster {settings.cluster_name}",
            function_name=signer_name(settings.cluster_name),
            timeout=Duration.seconds(30),
            # Callers prove their identity with a request that they have signed for the region's STS endpoint.
            environment={"SETTINGS": json.dumps(signer_settings), "AWS_STS_REGIONAL_ENDPOINTS": "regional"},
        )
        self.signer = signer

        self._restrict_ca_to_signer(signer, secret)
        members_role_arn = members_role.role_arn if members_role else role_arn(self, members_role_name)
        signer.add_to_role_policy(iam.PolicyStatement(actions=["iam:GetRole"], resources=[members_role_arn]))
        describe = ["autoscaling:DescribeAutoScalingInstances", "ec2:DescribeInstances"]
        allow_wildcard(signer, describe, "*", "AWS has no resource-level permissions for describe calls.")
        self._allow_invocations(signer, functions, members_role)
        self._warm_up_at_launch(signer)

    def _restrict_ca_to_signer(self, signer: lambda_.Function, secret: secretsmanager.Secret) -> None:
        """Let the signer read and write the CA and its parameters. Deny the CA's secret to everybody else."""
        signer_role = cast("iam.IRole", signer.role)
        read = "secretsmanager:GetSecretValue"
        write = "secretsmanager:PutSecretValue"
        signer.add_to_role_policy(iam.PolicyStatement(actions=[read, write], resources=[secret.secret_arn]))

        generation_parameters = Stack.of(self).format_arn(
            service="ssm", resource="parameter", resource_name=f"{ca_markers_prefix(self._settings.cluster_name)[1:]}/*"
        )
        reason = "There is one parameter for each generation of the CA."
        allow_wildcard(signer, ["ssm:GetParameters", "ssm:PutParameter"], generation_parameters, reason)
        allow_key(signer_role, self._settings, writes=True)

        def deny_to_others(actions: list[str], conditions: Mapping[str, object]) -> None:
            """Deny these actions on the secret to everybody but the signer, for requests that meet the conditions."""
            denial = iam.PolicyStatement(
                effect=iam.Effect.DENY, principals=[iam.AnyPrincipal()], actions=actions, resources=["*"]
            )
            denial.add_conditions({"ArnNotEquals": {"aws:PrincipalArn": signer_role.role_arn}, **conditions})
            secret.add_to_resource_policy(denial)

        # CloudFormation must be able to read the secret's current version, which is only an unused password. The CA is
        # in other versions. So deny requests for those versions, and all writes, which could make one of them current.
        request_has_version_id = {"Null": {"secretsmanager:VersionId": "false"}}  # IAM's way to say "is present"
        request_has_ca_label = {"StringLike": {"secretsmanager:VersionStage": "generation-*"}}
        deny_to_others([read], request_has_version_id)
        deny_to_others([read], request_has_ca_label)
        deny_to_others([write, *_OTHER_WRITE_ACTIONS], {})

    def _warm_up_at_launch(self, signer: lambda_.Function) -> None:
        """Invoke the signer when an instance launches, so that its cold start is over when the instance needs it."""
        name = self._settings.cluster_name
        events.Rule(
            self,
            "WarmUp",
            description=f"Starts the signer when an instance of {name} launches",
            event_pattern=events.EventPattern(
                source=["aws.autoscaling"],
                detail_type=["EC2 Instance-launch Lifecycle Action"],
                detail={"AutoScalingGroupName": [name]},
            ),
            targets=[targets.LambdaFunction(signer, event=events.RuleTargetInput.from_object({"warm_up": True}))],
        )

    def _allow_invocations(self, signer: lambda_.Function, functions: Functions, members_role: iam.Role | None) -> None:
        """Allow the members and the stack's functions to invoke the signer."""
        callers = list(self._function_roles)
        if members_role:
            callers.append(members_role)
        # The policy is separate from the roles' own, so that an update which removes the signer deletes it only at
        # the end, when no caller needs it any more.
        invoke = invoke_statement(self, signer_name(self._settings.cluster_name))
        policy = iam.Policy(self, "Invoke", roles=callers, statements=[invoke])
        for function in functions.etcd_clients:
            create_after_policy(function, policy)

        # The stack does not change an attached group's role, so the signer's resource policy has to admit that role.
        if not members_role:
            role_name = self._settings.members_role_name
            signer.add_permission(role_name, principal=iam.ArnPrincipal(role_arn(self, role_name)))

    def _grant_read(self, role: iam.IRole, source: str) -> None:
        """Allow a role to read ``source``, which is a secret's ARN, or ``ssm:/`` and a parameter's name.

        An empty ``source`` is a setting that is not set, and grants nothing.
        """
        if not source:
            return

        # Each host may have its own secret or parameter, so placeholders become wildcards.
        source = source.replace("{instance_id}", "*").replace("{private_ip}", "*")
        if source.startswith("ssm:/"):
            name = source.removeprefix("ssm:/")
            action = "ssm:GetParameter"
            resources = [Stack.of(self).format_arn(service="ssm", resource="parameter", resource_name=name)]
        else:
            action = "secretsmanager:GetSecretValue"
            # The ARN may lack the six characters that Secrets Manager adds to a name.
            resources = [source, f"{source}-??????"]
        role.add_to_principal_policy(iam.PolicyStatement(actions=[action], resources=resources))

        if "*" in source:
            reason = "The secret or parameter is named after an instance's id or IP, which is unknown until launch."
            for resource in resources:
                acknowledge_wildcard(role, resource, reason)


def _without_path(role: str) -> str:
    return role.rpartition("/")[2]
