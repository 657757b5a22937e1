"""The real deployment: ``cdk synth`` and ``cdk deploy`` of the real app, into the local AWS."""

from __future__ import annotations

import hashlib
import json
import os
import platform
import shlex
import shutil
import subprocess
import sys
import threading
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from lab.cloud_assembly import CloudAssembly
from lab.environment import NO_ACCOUNT, isolated, project_home
from lab.loopback_only import sealed
from lab.paths import CACHE, ROOT, LabError
from lab.processes import one_at_a_time
from lab.setup import BUNDLED, cdk_command, fingerprint, function_runtime, python_path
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
_SYNTH_S: Final = 800.0
_DEPLOY_S: Final = 1200.0


class Deployment:
    """Deploys the app.

    Args:
        endpoint: URL of the local AWS.
        log: file for the output of the CDK CLI.
        sources: the checkout whose app is deployed.
    """

    def __init__(self, endpoint: str, log: Path, sources: Path = ROOT) -> None:
        self._sources = sources
        self._endpoint = endpoint
        self._log = log

    def bootstrap(self) -> None:
        """Run ``cdk bootstrap``, without the app. :func:`create_toolkit_stack` does the same in less time.

        Raises:
            LabError: it failed; the message has the end of its output.
        """
        self._cdk("bootstrap", f"aws://{ACCOUNT}/{REGION}", "--app", "", timeout_s=_DEPLOY_S)

    def synth(self, context: Mapping[str, str], *app: str, cdk_cli: bool = False) -> Path:
        """Synthesize, and return the output folder. The result is cached by sources and context.

        Args:
            context: settings of the app.
            app: program and arguments; the default is the project's app.
            cdk_cli: run the real ``cdk synth``, even where a process that keeps CDK loaded could do it faster.

        Raises:
            LabError: the synth failed; the message has the end of its output.
        """
        assets = _assets(self._sources)
        inputs = json.dumps([dict(context), app, cdk_cli], sort_keys=True)
        key = f"{fingerprint(sources=self._sources)}-{hashlib.sha256(inputs.encode()).hexdigest()[:8]}"
        folder = CACHE / "lab-build" / f"synth-{key}"
        if (folder / "manifest.json").exists():
            return folder
        # Labs that start together would all build the same bundles, so they wait for the first one.
        with nullcontext() if assets.exists() else one_at_a_time(CACHE / "lab-bundling.lock"):
            fresh = folder.with_name(f"{folder.name}.{os.getpid()}")
            is_this_app = not app and self._sources == ROOT
            needs_cli = cdk_cli or not is_this_app or "etcd:vpc_id" in context  # only the CLI can look up a VPC
            try:
                _link_assets(assets, fresh)
                if needs_cli or not self._synth_in_warm_process(context, fresh):
                    self._synth_with_cli(context, app or [str(self._sources / "app.py")], fresh)
                _link_assets(fresh, assets)
                shutil.rmtree(folder, ignore_errors=True)
                fresh.rename(folder)
            finally:
                shutil.rmtree(fresh, ignore_errors=True)
        return folder

    def deploy(self, app: Path) -> None:
        """Run ``cdk deploy`` of a synthesized app.

        Raises:
            LabError: it failed; the message has the end of its output.
        """
        self._cdk("deploy", "--app", str(app), "--all", "--require-approval", "never", timeout_s=_DEPLOY_S)
        _link_assets(app, _assets(self._sources))

    def deploy_through_api(self, app: Path, client: Callable[[str], Any]) -> None:
        """Do what :meth:`deploy` does without the CDK CLI, which is faster.

        Args:
            app: the output folder of :meth:`synth`.
            client: returns a boto3 client of the local AWS, by the service's name.

        Raises:
            LabError: it failed; the message has CloudFormation's reasons.
        """
        try:
            CloudAssembly(app, client, ACCOUNT, _DEPLOY_S).deploy()
        finally:
            _link_assets(app, _assets(self._sources))

    def destroy(self, app: Path) -> None:
        """Run ``cdk destroy`` of a synthesized app.

        Raises:
            LabError: it failed; the message has the end of its output.
        """
        self._cdk("destroy", "--app", str(app), "--all", "--force", timeout_s=_DEPLOY_S)

    def _synth_in_warm_process(self, context: Mapping[str, str], output: Path) -> bool:
        self._log.parent.mkdir(parents=True, exist_ok=True)
        request = Request(
            context={**self._cdk_json()["context"], **context},
            output=str(output),
            environment=sealed(self._environment()) | {"CDK_DEFAULT_ACCOUNT": ACCOUNT, "CDK_DEFAULT_REGION": REGION},
            log=str(self._log),
        )
        return warm_cdk().synth(request, _SYNTH_S)

    def _synth_with_cli(self, context: Mapping[str, str], app: Sequence[str], output: Path) -> None:
        # The CLI writes cdk.context.json into its working directory, so that must not be the project.
        project = self._log.with_name("cdk-project")
        shutil.rmtree(project, ignore_errors=True)
        project.mkdir(parents=True)
        config = self._cdk_json() | {"app": shlex.join([sys.executable, *app])}
        (project / "cdk.json").write_text(json.dumps(config), encoding="utf-8")

        flags = [word for name, value in context.items() for word in ("--context", f"{name}={value}")]
        self._cdk("synth", "--quiet", "--output", str(output), *flags, timeout_s=_SYNTH_S, folder=project)

    def _cdk_json(self) -> dict[str, Any]:
        """Return the project's cdk.json, without settings.

        Its context has the account's zones and the newest image. Otherwise the CLI would look them up and
        run the app twice.
        """
        config: dict[str, Any] = json.loads((self._sources / "cdk.json").read_text(encoding="utf-8"))
        # `etcd-aws init` writes the settings of the user's own cluster into that file.
        config["context"] = {key: value for key, value in config["context"].items() if not key.startswith("etcd:")}
        config["context"][f"availability-zones:account={ACCOUNT}:region={REGION}"] = ZONES
        for kind in ("6.1-arm64", "6.1-x86_64", "default-arm64", "default-x86_64"):
            image = f"/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-{kind}"
            config["context"][f"ssm:account={ACCOUNT}:parameterName={image}:region={REGION}"] = IMAGE
        return config

    def _cdk(self, *arguments: str, timeout_s: float, folder: Path = ROOT) -> None:
        self._log.parent.mkdir(parents=True, exist_ok=True)
        command = [*cdk_command(), *arguments, "--no-notices"]
        with self._log.open("a+", encoding="utf-8") as log:
            start = log.tell()
            done = subprocess.run(
                command,
                cwd=folder,
                env=sealed(self._environment()),
                stdout=log,
                stderr=log,
                timeout=timeout_s,
                check=False,
            )
            if done.returncode:
                log.seek(start)
                raise LabError(f"cdk {arguments[0]} failed (all of it: {self._log}):\n{why_it_failed(log.read())}")

    def _environment(self) -> dict[str, str]:
        kept = isolated(os.environ)
        kept.pop("PYTHONDONTWRITEBYTECODE", None)
        here = str(Path(sys.executable).parent)
        return {
            **kept,
            **aws_environment(self._endpoint),
            **project_home(),
            "PYTHONPATH": python_path(self._sources),
            # Synthesis compiles the functions' code if it finds their Python.
            "PATH": os.pathsep.join([here, str(function_python.LINK.parent), kept.get("PATH", os.defpath)]),
            "CDK_DISABLE_CLI_TELEMETRY": "true",
            "CI": "true",
            # It takes 4 s to load, only warns, and cfn-lint looks at the same templates in the tests.
            "CDK_VALIDATION": "false",
        }


def why_it_failed(output: str) -> str:
    """Return the failed events and the end of the CDK CLI's output.

    The end alone may lack the reason, because the CLI prints a function's log after it.
    """
    events = dict.fromkeys(line for line in output.splitlines() if "_FAILED " in line)
    return "\n".join([*events, output[-3000:].strip()])


def create_toolkit_stack(cloudformation: Any) -> None:  # noqa: ANN401  # a boto3 client
    """Deploy the template of ``cdk bootstrap``. The CLI needs seconds to start, and polls only every 5 seconds."""
    template = ROOT / "node_modules/aws-cdk/lib/api/bootstrap/bootstrap-template.yaml"
    with suppress(cloudformation.exceptions.AlreadyExistsException):
        cloudformation.create_stack(
            StackName="CDKToolkit",
            TemplateBody=template.read_text(encoding="utf-8"),
            Parameters=[{"ParameterKey": "FileAssetsBucketKmsKeyId", "ParameterValue": "AWS_MANAGED_KEY"}],
            Capabilities=["CAPABILITY_NAMED_IAM"],
        )
    often = {"Delay": 0.1, "MaxAttempts": 1200}
    cloudformation.get_waiter("stack_create_complete").wait(StackName="CDKToolkit", WaiterConfig=often)


def reuse_assets(output: Path) -> None:
    """Put the bundles that labs have built into the output folder of another ``cdk`` command, to save it that work."""
    _link_assets(_assets(ROOT), output)


def _assets(sources: Path) -> Path:
    """The folder of the bundles and zip files that earlier synths and deployments of these sources made."""
    return CACHE / "lab-build" / f"assets-{fingerprint(*BUNDLED, sources=sources)}"


def _link_assets(source: Path, target: Path) -> None:
    """Link one folder's assets into another: bundling and zipping take longer than the rest of a synth."""
    for made in [*source.glob("asset.*"), *source.glob(".cache/*.zip")]:
        place = target / made.relative_to(source)
        if place.exists():
            continue
        place.parent.mkdir(parents=True, exist_ok=True)
        # The dot hides it from other processes until it is complete.
        fresh = place.with_name(f".{place.name}.{os.getpid()}.{threading.get_ident()}")
        if made.is_dir():
            shutil.copytree(made, fresh, copy_function=os.link)
        else:
            os.link(made, fresh)
        try:
            fresh.rename(place)
        except OSError:  # another process has been faster
            shutil.rmtree(fresh, ignore_errors=True)


def aws_environment(endpoint: str) -> dict[str, str]:
    """The variables that make any AWS tool use the local AWS."""
    return {
        "AWS_ENDPOINT_URL": endpoint,
        "AWS_ACCESS_KEY_ID": ACCESS_KEY_ID,
        "AWS_SECRET_ACCESS_KEY": SECRET_ACCESS_KEY,
        "AWS_REGION": REGION,
        "AWS_DEFAULT_REGION": REGION,
        **NO_ACCOUNT,
    }


def function_platform() -> dict[str, str]:
    """The settings with which the function's compiled dependencies fit MiniStack's Python on this machine."""
    architecture = {"aarch64": "arm64"}.get(platform.machine(), platform.machine())
    return {"etcd:function_architecture": architecture, "etcd:function_runtime": function_runtime()}
