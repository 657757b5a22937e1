"""Synthesizes the real CDK app, and deploys it into the account of the local AWS."""

import hashlib
import json
import os
import platform
import shlex
import shutil
import subprocess
import sys
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from lab.asset_cache import AssetCache
from lab.cloud_assembly import CloudAssembly
from lab.environment import NO_ACCOUNT, NO_RELEASE_PAGE, isolated, project_home
from lab.loopback_only import sealed
from lab.paths import CACHE, ROOT, LabError
from lab.processes import one_at_a_time
from lab.setup import cdk_command, fingerprint, function_runtime, is_runtime_deployable, python_path
from lab.warm_cdk import Request, warm_cdk
from tools import function_python

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

ACCOUNT: Final = "000000000000"
REGION: Final = "us-east-1"
ZONES: Final = [f"{REGION}{letter}" for letter in "abc"]
IMAGE: Final = "ami-0c2023a1b2c3d4e5f"
# Unique to the lab, because the CDK CLI remembers the account of an access key id between runs.
ACCESS_KEY_ID: Final = "etcd-aws-cluster-lab"
SECRET_ACCESS_KEY: Final = "lab"  # noqa: S105  # not a real key

_SYNTH_TIMEOUT_S: Final = 800.0
_DEPLOY_TIMEOUT_S: Final = 1200.0
_OUTPUT_TAIL_LENGTH: Final = 3000


class CdkDeployer:
    """Runs ``cdk synth``, ``cdk deploy`` and ``cdk destroy``, or faster equivalents.

    A failure raises a LabError with CloudFormation's reasons, or with the end of the CDK CLI's output.

    Args:
        endpoint: The URL of the local AWS.
        log: The file for the output of the CDK CLI.
        sources: The checkout whose app is deployed.
    """

    def __init__(self, endpoint: str, log: Path, sources: Path = ROOT) -> None:
        self._endpoint = endpoint
        self._log = log
        self._sources = sources

    def synth(self, context: Mapping[str, str], *app: str, cdk_cli: bool = False) -> Path:
        """Synthesize an app, and return the folder of its cloud assembly. The result is cached by sources and context.

        Args:
            context: The app's settings.
            app: Python's arguments for running the app. The default is the project's ``app.py``.
            cdk_cli: Run the real ``cdk synth``, even if a process that keeps CDK loaded would be faster.
        """
        scripts = [Path(argument).read_text(encoding="utf-8") for argument in app if argument.endswith(".py")]
        inputs = json.dumps([dict(context), app, scripts, cdk_cli, function_runtime()], sort_keys=True)
        inputs_digest = hashlib.sha256(inputs.encode()).hexdigest()[:8]
        assembly = CACHE / "lab-build" / f"synth-{fingerprint(sources=self._sources)}-{inputs_digest}"
        if (assembly / "manifest.json").exists():
            return assembly

        is_project_app = not app and self._sources == ROOT
        needs_vpc_lookup = "etcd:vpc_id" in context and not self._earlier_lookups()
        needs_cli = cdk_cli or not is_project_app or needs_vpc_lookup or not is_runtime_deployable()

        # Labs that start together would all build the same bundles, so they wait for the first one.
        assets = AssetCache(self._sources)
        bundling_lock = nullcontext() if assets.exists() else one_at_a_time(CACHE / "lab-bundling.lock")
        staging = assembly.with_name(f"{assembly.name}.{os.getpid()}")
        with bundling_lock:
            try:
                assets.link_into(staging)
                if needs_cli or not self._synth_in_warm_process(context, staging):
                    self._synth_with_cli(context, app or [str(self._sources / "app.py")], staging)
                assets.save_from(staging)

                shutil.rmtree(assembly, ignore_errors=True)
                staging.rename(assembly)
            finally:
                shutil.rmtree(staging, ignore_errors=True)
        return assembly

    def deploy(self, assembly: Path, *, exclusively: str = "") -> None:
        """Run ``cdk deploy`` on all stacks of a cloud assembly, or exclusively on one."""
        stacks = ["--exclusively", exclusively] if exclusively else ["--all"]
        self._cdk("deploy", "--app", str(assembly), *stacks, "--require-approval", "never", timeout_s=_DEPLOY_TIMEOUT_S)
        AssetCache(self._sources).save_from(assembly)

    def deploy_through_api(self, assembly: Path, client: Callable[[str], Any]) -> None:
        """Deploy a cloud assembly by calling CloudFormation directly, which is faster than the CDK CLI.

        Args:
            client: Returns the boto3 client for a service of the local AWS.
        """
        try:
            CloudAssembly(assembly, client, ACCOUNT, _DEPLOY_TIMEOUT_S).deploy()
        finally:
            AssetCache(self._sources).save_from(assembly)

    def destroy(self, assembly: Path) -> None:
        """Run ``cdk destroy`` on a cloud assembly."""
        self._cdk("destroy", "--app", str(assembly), "--all", "--force", timeout_s=_DEPLOY_TIMEOUT_S)

    def _synth_in_warm_process(self, context: Mapping[str, str], output: Path) -> bool:
        """Synthesize in the process that keeps CDK loaded. Return False if the CLI has to do it instead."""
        self._log.parent.mkdir(parents=True, exist_ok=True)
        request = Request(
            context={**self._cdk_json()["context"], **self._earlier_lookups(), **context},
            output=str(output),
            environment=sealed(self._environment()) | {"CDK_DEFAULT_ACCOUNT": ACCOUNT, "CDK_DEFAULT_REGION": REGION},
            log=str(self._log),
        )
        return warm_cdk().synth(request, _SYNTH_TIMEOUT_S)

    def _synth_with_cli(self, context: Mapping[str, str], app: Sequence[str], output: Path) -> None:
        # The CLI writes cdk.context.json into its working directory, so that must not be the project.
        project = self._log.with_name("cdk-project")
        shutil.rmtree(project, ignore_errors=True)
        project.mkdir(parents=True)
        if not is_runtime_deployable() and context.get("etcd:function_runtime") != function_python.OLDER_RUNTIME:
            app = ["-m", "lab.newer_python", *app]
        config = self._cdk_json() | {"app": shlex.join([sys.executable, *app])}
        (project / "cdk.json").write_text(json.dumps(config), encoding="utf-8")

        flags = []
        for name, value in context.items():
            flags += ["--context", f"{name}={value}"]
        self._cdk("synth", "--quiet", "--output", str(output), *flags, timeout_s=_SYNTH_TIMEOUT_S, folder=project)

    def _earlier_lookups(self) -> dict[str, Any]:
        """Return what the CLI looked up during its last synthesis in this lab, such as a VPC."""
        path = self._log.with_name("cdk-project") / "cdk.context.json"
        return json.loads(path.read_text(encoding="utf-8")) if path.exists() else {}

    def _cdk_json(self) -> dict[str, Any]:
        """Return the project's cdk.json, without settings.

        The result has the account's zones and the newest image as context. Without them, the CLI would look them up
        and run the app twice.
        """
        config: dict[str, Any] = json.loads((self._sources / "cdk.json").read_text(encoding="utf-8"))
        # `etcd-aws init` writes the settings of the user's own cluster into that file.
        config["context"] = {key: value for key, value in config["context"].items() if not key.startswith("etcd:")}

        config["context"][f"availability-zones:account={ACCOUNT}:region={REGION}"] = ZONES
        for variant in ("6.1-arm64", "6.1-x86_64", "default-arm64", "default-x86_64"):
            parameter = f"/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-{variant}"
            config["context"][f"ssm:account={ACCOUNT}:parameterName={parameter}:region={REGION}"] = IMAGE
        return config

    def _cdk(self, *arguments: str, timeout_s: float, folder: Path = ROOT) -> None:
        self._log.parent.mkdir(parents=True, exist_ok=True)
        command = [*cdk_command(), *arguments, "--no-notices"]
        with self._log.open("a+", encoding="utf-8") as log:
            output_offset = log.tell()
            result = subprocess.run(
                command,
                cwd=folder,
                env=sealed(self._environment()),
                stdout=log,
                stderr=log,
                timeout=timeout_s,
                check=False,
            )
            if result.returncode:
                log.seek(output_offset)
                summary = failure_summary(log.read())
                raise LabError(f"cdk {arguments[0]} failed (full output: {self._log}):\n{summary}")

    def _environment(self) -> dict[str, str]:
        inherited = isolated(os.environ)
        inherited.pop("PYTHONDONTWRITEBYTECODE", None)
        path = [
            str(Path(sys.executable).parent),
            str(function_python.LINK.parent),  # synthesis compiles the functions' code if it finds their Python
            inherited.get("PATH", os.defpath),
        ]
        return {
            **inherited,
            **aws_environment(self._endpoint),
            **project_home(),
            "PYTHONPATH": python_path(self._sources),
            "PATH": os.pathsep.join(path),
            "CDK_DISABLE_CLI_TELEMETRY": "true",
            "CI": "true",
            # CDK's validation takes 4 s to load and only warns. The tests check the same templates with cfn-lint.
            "CDK_VALIDATION": "false",
        }


def failure_summary(output: str) -> str:
    """Return the failed events and the end of the CDK CLI's output.

    The end alone may lack the reason, because the CLI prints a function's log after it.
    """
    failed_events = dict.fromkeys(line for line in output.splitlines() if "_FAILED " in line)
    tail = output[-_OUTPUT_TAIL_LENGTH:].strip()
    return "\n".join([*failed_events, tail])


def create_toolkit_stack(cloudformation: Any) -> None:  # noqa: ANN401  # a boto3 client
    """Deploy the template of ``cdk bootstrap`` directly, because the CDK CLI starts and polls slowly."""
    template = ROOT / "node_modules/aws-cdk/lib/api/bootstrap/bootstrap-template.yaml"
    with suppress(cloudformation.exceptions.AlreadyExistsException):
        cloudformation.create_stack(
            StackName="CDKToolkit",
            TemplateBody=template.read_text(encoding="utf-8"),
            Parameters=[{"ParameterKey": "FileAssetsBucketKmsKeyId", "ParameterValue": "AWS_MANAGED_KEY"}],
            Capabilities=["CAPABILITY_NAMED_IAM"],
        )

    waiter_config = {"Delay": 0.1, "MaxAttempts": 1200}
    cloudformation.get_waiter("stack_create_complete").wait(StackName="CDKToolkit", WaiterConfig=waiter_config)


def aws_environment(endpoint: str) -> dict[str, str]:
    """Return the environment variables that make any AWS tool use the local AWS."""
    return {
        "AWS_ENDPOINT_URL": endpoint,
        "AWS_ACCESS_KEY_ID": ACCESS_KEY_ID,
        "AWS_SECRET_ACCESS_KEY": SECRET_ACCESS_KEY,
        "AWS_REGION": REGION,
        "AWS_DEFAULT_REGION": REGION,
        **NO_ACCOUNT,
        **NO_RELEASE_PAGE,
    }


def function_platform() -> dict[str, str]:
    """Return the settings that build the functions' compiled dependencies for MiniStack's Python on this machine.

    If that Python is too new for the settings, they name the default runtime, and ``newer_python.py`` builds the code.
    """
    runtime = function_runtime() if is_runtime_deployable() else function_python.RUNTIME
    machine = platform.machine()
    architecture = "arm64" if machine == "aarch64" else machine
    return {"etcd:function_architecture": architecture, "etcd:function_runtime": runtime}
