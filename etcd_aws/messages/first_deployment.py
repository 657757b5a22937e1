"""The notice that ``cdk deploy`` prints before it creates a cluster that no client may use."""

from collections.abc import Mapping

from etcd_aws_cdk.settings.model import Settings

from .. import cost


def lacks_clients(settings: Settings) -> bool:
    """Whether clients need a certificate from the stack, and the settings let nobody get one."""
    needs_certificate = settings.has_signer and settings.etcd_client_scheme == "https"
    # init does not write the settings of an attached group.
    return needs_certificate and not settings.all_clients and not settings.attach


def no_client_notice(settings: Settings, resource_counts: Mapping[str, int]) -> str:
    """Return what is missing, what the stack costs, and what to do. ``cost.describe`` defines the counts."""
    *_, price = cost.describe(resource_counts, settings)
    return (
        f"No client is declared, so nobody can read or write the keys of the cluster {settings.cluster_name}.\n"
        f"{price}\n"
        f"Before you deploy, run `etcd-aws init {settings.cluster_name}` for the recommended settings, with the same "
        "--profile and --region as cdk. Or declare a client (docs/users.md#declare-a-client)."
    )
