"""Refuses a change of ``etcd_http_port`` after which the functions could not read a member. This module is pure.

The functions read members that have no HTTP port, or the port of the functions' own deployment. CloudFormation updates
them before the group, in a rollback too. So the port can change only while no instance uses an HTTP port.
"""

from collections.abc import Callable, Iterator, Sequence

from ...core.facts.model import Instance
from .properties import Deployment, template_id
from .rules import GuardedSettings


def http_port_switch_problems(
    proposed: GuardedSettings, deployed: GuardedSettings, is_rollback: Callable[[], bool]
) -> Iterator[str]:
    """Let members start or stop using an HTTP port only if both deployments set that port.

    A stopped cluster is no exception, because it can start during the deployment.
    """
    changes_port = proposed.etcd_http_port != deployed.etcd_http_port
    is_port_in_use = proposed.members_use_http_port or deployed.members_use_http_port
    if changes_port and is_port_in_use and not is_rollback():
        yield _switch_refusal(proposed, deployed)


def http_port_removal_problems(
    proposed: Deployment, deployed: Deployment, read_instances: Callable[[], Sequence[Instance]]
) -> Iterator[str]:
    """Refuse to remove or change the port while an instance may still use it. Any other deployment reads nothing."""
    port = deployed.settings.etcd_http_port
    if port in {"0", proposed.settings.etcd_http_port}:
        return

    running = [instance for instance in read_instances() if not instance.ec2_state.has_begun_terminating]
    possibly_unreadable = [instance for instance in running if not _runs_template_of(proposed, instance)]
    if deployed.settings.members_use_http_port:  # the operator goes back from a deployment that had no rollback
        if possibly_unreadable:
            yield _switch_refusal(proposed.settings, deployed.settings)
        return

    outdated = [instance for instance in possibly_unreadable if not _runs_template_of(deployed, instance)]
    if outdated:
        names = ", ".join(f"{instance.instance_id} ({instance.lifecycle_raw})" for instance in outdated)
        yield (
            f"etcd:etcd_http_port must stay {port}, because these instances run an earlier launch template, and may "
            f"still use that port: {names}. Wait for instances that launch or terminate. Return those on standby to "
            f"service, and then reset the group's size to {deployed.size} (docs/runbook.md#stop-an-instance). If any "
            f"of these instances remain, run `etcd-aws refresh {deployed.cluster}`. Then deploy again."
        )


def _runs_template_of(deployment: Deployment, instance: Instance) -> bool:
    """Whether the instance runs any version of the launch template. All its versions have the same user data."""
    return template_id(instance.launch_template) == template_id(deployment.launch_template)


def _switch_refusal(proposed: GuardedSettings, deployed: GuardedSettings) -> str:
    """Return the refusal, with the deployments that lead to the proposed settings."""
    steps = [
        f"etcd:etcd_http_port={settings.etcd_http_port} with etcd:http_port_transition=true"
        for settings in (deployed, proposed)
        if settings.members_use_http_port
    ]
    steps.append(
        f"etcd:etcd_http_port={proposed.etcd_http_port} with etcd:http_port_transition={proposed.http_port_transition}"
    )
    return (
        f"etcd:etcd_http_port cannot change from {deployed.etcd_http_port} to {proposed.etcd_http_port} in one "
        f"deployment, because the controller could lose contact with members. First deploy {', then '.join(steps)}. "
        "See docs/capacity.md#throughput."
    )
