"""The CDK app: reads the settings from CDK context and creates a stack for each cluster."""

import json
import os
import sys
from importlib.util import find_spec
from pathlib import Path

# The CDK CLI starts the python3 on the PATH, but `make install` has put the packages into .venv. So restart there.
_VENV = Path(__file__).resolve().with_name(".venv")
_HAS_OWN_ENVIRONMENT = sys.prefix != sys.base_prefix and find_spec("aws_cdk") is not None
if not _HAS_OWN_ENVIRONMENT and (_VENV / ".installed").exists() and Path(sys.prefix).resolve() != _VENV.resolve():
    os.environ["PATH"] = os.pathsep.join([str(_VENV / "bin"), *os.get_exec_path()])
    os.execv(_VENV / "bin/python", [str(_VENV / "bin/python"), *sys.argv])  # noqa: S606 - this same program

import aws_cdk as cdk
import cdk_nag

import infra  # noqa: F401 - puts the packages of this clone on the path

# isort: split
from etcd_aws.messages.first_deployment import lacks_clients, no_client_notice
from etcd_aws_cdk.attach.at_synth import check_group
from etcd_aws_cdk.settings.clusters import clusters_from_context
from etcd_aws_cdk.settings.lookalikes import lookalikes
from etcd_aws_cdk.settings.model import KEY_PREFIX, Settings, SettingsError, problem
from etcd_aws_cdk.stack import EtcdClusterStack
from etcd_aws_cdk.support.aws_session import create_session
from etcd_aws_cdk.support.failed_creation import is_first_deployment, memory_limit_notice, protected_failed_creation
from etcd_aws_cdk.support.resource_counts import count_stack_resources
from etcd_aws_cluster.api.names import stack_name


def main() -> None:
    """Synthesize, or exit with a message that names the invalid settings."""
    app = cdk.App()
    try:
        _make_stacks(app)
    except SettingsError as error:
        sys.exit(str(error))
    cdk.Validations.of(app).add_plugins(cdk_nag.AwsSolutionsChecks(app))
    app.synth()


def _make_stacks(app: cdk.App) -> None:
    """Validate the settings and create a stack for each cluster, with the findings of read-only checks in AWS."""
    # The CDK CLI sets both variables if it has credentials. It then looks up zones, the newest image and existing VPCs.
    env = cdk.Environment(account=os.environ.get("CDK_DEFAULT_ACCOUNT"), region=os.environ.get("CDK_DEFAULT_REGION"))
    has_environment = bool(env.account and env.region)

    context = app.node.get_all_context()
    clusters = clusters_from_context(context)
    for warning in (*lookalikes(context), *_ignored_setting_warnings()):
        sys.stderr.write(f"Warning: {warning}\n")

    for settings in clusters:
        if settings.vpc_id and not has_environment:
            expectation = "AWS credentials and a region, because CDK looks up this VPC"
            raise SettingsError(problem("vpc_id", settings.vpc_id, expectation))

    stack_env = env if has_environment else None
    for settings in clusters:
        stack = EtcdClusterStack(app, stack_name(settings.cluster_name), settings=settings, env=stack_env)
        if settings.attach:  # the stack is to manage an existing Auto Scaling group
            check_group(stack, settings, env)
        if env.account and env.region:  # the same as has_environment, in a form that mypy can follow
            _advise_on_first_deployment(stack, settings, env.account, env.region)


def _advise_on_first_deployment(stack: cdk.Stack, settings: Settings, account: str, region: str) -> None:
    """Add advice for a stack's first deployment, and nothing once the stack has been created successfully.

    Notices report that no client is declared, and warn of Lambda's memory limit. As CDK warnings, they would fail
    ``cdk deploy --strict``. An error says what to do if the stack's creation has failed, and deletion protection keeps
    CDK from deleting the stack to try again.
    """
    session = create_session(region_name=region)
    is_first = is_first_deployment(session, stack.stack_name)
    # The CDK CLI does not pass its --profile to the app, which may then have no credentials to look for the stack.
    may_be_first = is_first is not False
    if may_be_first and lacks_clients(settings):
        cdk.Annotations.of(stack).add_info(no_client_notice(settings, count_stack_resources(stack)))
    if not is_first:
        return

    if not settings.function_memory_mib:  # the notice is needless once the setting that it recommends is set
        cdk.Annotations.of(stack).add_info(memory_limit_notice(stack.stack_name))

    if settings.deletion_protection:
        remedy = protected_failed_creation(session, stack.stack_name, account)
        if remedy:
            cdk.Annotations.of(stack).add_error(remedy)


def _ignored_setting_warnings() -> list[str]:
    """Return a warning for each setting in cdk.json that CDK silently ignores."""
    warnings: list[str] = []

    def note_repeated_keys(pairs: list[tuple[str, object]]) -> dict[str, object]:
        """Build a JSON object as the parser would, and warn of a setting that is repeated with another value."""
        last_values = dict(pairs)
        for key, value in pairs:
            if key.startswith(KEY_PREFIX) and value != last_values[key]:
                warnings.append(f"{key} is in cdk.json twice, and only the last value counts. Keep only one")
        return last_values

    try:
        config = json.loads(Path("cdk.json").read_bytes(), object_pairs_hook=note_repeated_keys)
    except (OSError, ValueError):  # there is no readable cdk.json, so there is nothing to warn of
        return []

    outside_context = [key for key in config if key.lower().startswith("etcd")]
    warnings += [f'{key} has no effect, because it is outside "context" in cdk.json' for key in outside_context]
    return warnings


main()
