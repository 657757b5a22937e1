"""Says how a pin reaches the cluster. Only the files beside the settings show how the user deploys."""

import shlex
from collections.abc import Iterator

from etcd_aws_cluster.api.names import stack_name

from ...client.clone import default_settings_path, is_clone
from .file import ClusterFile

_MANUAL = "docs/patching.md#upgrade-etcd"


def next_step(file: ClusterFile, introduction: str) -> Iterator[str]:
    """Yield the lines that say how to deploy the settings. The first line begins with ``introduction``."""
    template_path = file.path.with_name(f"{file.cluster}.template.json")
    url_path = template_path.with_suffix(".url")
    cdk_command = _cdk_command(file)

    if template_path.exists() or url_path.exists():
        yield f"{introduction}: {_template_command(file)}"
        yield "  Add --profile, --region or --stack if you used them before."
        yield "  If the stack is not deployed yet, also repeat any --bucket."
        yield f"  Then deploy the new template ({_MANUAL})."
        if cdk_command:  # the template may be left from a trial
            yield f"  If you deploy with CDK instead: {cdk_command}"
    elif cdk_command:
        yield f"{introduction}: {cdk_command}"
        yield f"  For what to check before and afterwards, see {_MANUAL}."
    else:
        yield f"{introduction}: deploy as usual ({_MANUAL})."
        yield f"  If you deploy the plain template, first write it again: {_template_command(file)}"


def _cdk_command(file: ClusterFile) -> str | None:
    """Return the command that deploys a clone's settings, or None if these are other settings."""
    if not is_clone() or not file.path.samefile("cdk.json"):
        return None
    if file.has_list_of_clusters:
        return f"npx cdk deploy {stack_name(file.cluster)}"
    return "npx cdk deploy"


def _template_command(file: ClusterFile) -> str:
    words = ["etcd-aws", "template", file.cluster]
    if file.path != default_settings_path():
        words += ["--settings", str(file.path)]
    return shlex.join(words)
