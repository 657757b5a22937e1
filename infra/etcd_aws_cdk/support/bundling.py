"""Builds the functions' code and the agent's file, without Docker (decision 0004)."""

import functools
import hashlib
import runpy
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import cast

import jsii
from aws_cdk import AssetHashType, BundlingOptions, DockerImage, IgnoreMode, ILocalBundling, Stack, Stage, Token
from aws_cdk import aws_lambda as lambda_
from aws_cdk import aws_s3_assets as s3_assets
from constructs import Construct

from etcd_aws_cluster.api.names import AGENT_FILE

from ..settings.model import Settings

_HERE = Path(__file__).parents[1]
SOURCES = _HERE if (_HERE / "lambda_src").exists() else _HERE.parents[1]
"""The folder with ``lambda_src`` and ``bootstrap_agent``: this package if it is installed, or the root of a clone."""
_IGNORED = ("__pycache__", "*.pyc", ".*")
"""Caches, and hidden files such as macOS's .DS_Store. They are neither bundled, nor part of the asset's hash."""


class AgentFile(s3_assets.Asset):
    """The agent's file in S3.

    Attributes:
        sha256: The file's checksum. Hosts verify it, so that write access to the bucket does not let anyone run code
            on them.
        all_versions: An ARN that matches the agent of each release.
    """

    WILDCARD_REASON = (
        "The wildcard covers all versions of the agent, which are the only .pyz files in the asset bucket."
    )

    def __init__(self, scope: Construct, construct_id: str) -> None:
        file = Path(cast("Stage", Stage.of(scope)).outdir) / AGENT_FILE
        if Stack.of(scope).bundling_required:
            build_script = runpy.run_path(str(SOURCES / "bootstrap_agent" / "build.py"))
            build_script["build"](file)
        else:
            # An empty file is enough for "cdk destroy", and for stacks that are not deployed now. It needs another
            # name: CDK caches assets by path, so a stack that is deployed would otherwise get the empty file too.
            file = file.with_name("not-built.pyz")
            file.touch()

        super().__init__(scope, construct_id, path=str(file))
        self.sha256 = hashlib.sha256(file.read_bytes()).hexdigest()
        self.all_versions = self.bucket.arn_for_objects("*.pyz")


def function_code(source: Path, lock_file: str, settings: Settings, *, stack: Stack) -> lambda_.Code:
    """Return a function's code: the folder ``source``, plus the packages in its requirements file named ``lock_file``.

    CDK builds the code again only when the folder, the runtime or the architecture has changed.
    """
    hashed_words = [*_pip_options(settings), lock_file]
    if not stack.bundling_required:
        # For "cdk ls", the asset is the bare folder, which "cdk deploy --app cdk.out" would upload. It needs another
        # S3 key than the real code, because CDK never uploads a key that exists.
        hashed_words.append("unbundled")

    return lambda_.Code.from_asset(
        str(source),
        asset_hash_type=AssetHashType.SOURCE,
        exclude=list(_IGNORED),
        ignore_mode=IgnoreMode.GIT,
        bundling=BundlingOptions(
            image=DockerImage.from_registry("none"),  # required, and never used
            local=_Bundling(source, lock_file, settings),
            command=hashed_words,  # never run, but part of the asset's hash
        ),
    )


def prevent_unbundled_deployment(function: lambda_.Function) -> None:
    """If CDK skips bundling, give the function an S3 key that is never uploaded. Lambda refuses it, and keeps its code.

    Synthesis must not fail instead, because "cdk ls", "cdk destroy" and users' tests of their templates skip bundling.
    """
    stack = Stack.of(function)
    if stack.bundling_required:
        return

    resource = cast("lambda_.CfnFunction", function.node.default_child)
    uploaded_key = Token.as_string(stack.resolve(resource.code)["s3Key"])
    resource.add_property_override("Code.S3Key", f"{uploaded_key}.not-built-run-cdk-synth")


@jsii.implements(ILocalBundling)
class _Bundling:
    def __init__(self, source: Path, lock_file: str, settings: Settings) -> None:
        self._source = source
        self._lock_file = lock_file
        self._settings = settings

    def try_bundle(self, output_dir: str, *_: object, **__: object) -> bool:
        """Build the code in ``output_dir``. A failure raises, because False would make CDK fall back to Docker."""
        build_code(Path(output_dir), self._source, self._lock_file, self._settings)
        return True


def build_code(output: Path, source: Path, lock_file: str, settings: Settings) -> None:
    """Build a function's code in ``output``: install its packages, copy the folder ``source``, and compile both.

    ``lock_file`` is the name of the requirements file in ``source``.
    """
    options = (*_pip_options(settings), f"--requirement={source / lock_file}", f"--target={output}")
    # With "user = true" in its settings, pip would refuse --target.
    _run([sys.executable, "-m", "pip", "install", "--no-user", *options])
    shutil.copytree(source, output, dirs_exist_ok=True, ignore=shutil.ignore_patterns("requirements*", *_IGNORED))
    compile_for(settings.function_runtime, output)

    # Lambda runs the code as another user, so everyone must be able to read it, whatever the umask is here.
    for path in output.rglob("*"):
        readable_by_all = 0o555 if path.is_dir() else 0o444
        path.chmod(path.stat().st_mode | readable_by_all)


def compile_for(runtime: str, folder: Path) -> bool:
    """Compile a function's code. Lambda cannot cache bytecode, so otherwise each cold start would compile it.

    Returns:
        Whether this machine has the Python version of that runtime. Without it, cold starts take longer.
    """
    python = _find_python(runtime)
    if python is None:
        _report_missing_python_once(runtime)
        return False

    # Record /var/task, Lambda's folder for the code, in place of the local folder, so that tracebacks are right.
    path_options = ("-s", str(folder), "-p", "/var/task")
    # The deployed files do not change, so Python need not compare them with their sources.
    cache_options = ("--invalidation-mode", "unchecked-hash")
    _run([python, "-m", "compileall", "-q", "-j", "0", *cache_options, *path_options, str(folder)])
    return True


@functools.cache
def _report_missing_python_once(runtime: str) -> None:
    sys.stderr.write(
        f"{runtime} is not installed here, so the functions' code is not compiled and their cold starts take "
        f"longer. `uv python install {runtime.removeprefix('python')}` installs it for later builds.\n"
    )


def _find_python(runtime: str) -> str | None:
    """Return the path of an installed Python for a runtime such as ``python3.14``, or None. Nothing is downloaded."""
    if runtime == f"python{sys.version_info.major}.{sys.version_info.minor}":
        return sys.executable

    if on_path := shutil.which(runtime):
        # A version manager may have a launcher for a Python that is not installed, so check that it runs.
        probe = subprocess.run([on_path, "-c", ""], check=False, capture_output=True)  # noqa: S603 - no user input
        if probe.returncode == 0:
            return on_path

    if uv := shutil.which("uv"):  # uv also finds the Pythons that it has installed, and those in Windows's registry
        command = [uv, "python", "find", "--no-project", runtime.replace("python", "cpython@")]
        search = subprocess.run(command, check=False, capture_output=True, text=True)  # noqa: S603 - no user input
        return search.stdout.strip() or None
    return None


def _pip_options(settings: Settings) -> tuple[str, ...]:
    """Return the options with which pip installs exactly the locked packages, built for Lambda's platform."""
    processor = {"arm64": "aarch64", "x86_64": "x86_64"}[settings.function_architecture]
    return (
        "--quiet",
        "--no-compile",
        "--disable-pip-version-check",
        "--require-hashes",
        "--no-deps",
        "--implementation=cp",
        f"--python-version={settings.function_runtime.removeprefix('python')}",
        *(f"--platform={tag}_{processor}" for tag in ("manylinux_2_17", "manylinux2014")),
        "--only-binary=:all:",
    )


def _run(command: Sequence[str]) -> None:
    # The output goes to stderr, because synthesis may write its template to stdout.
    subprocess.run(command, check=True, stdout=2)  # noqa: S603 - fixed commands, and paths of this project
