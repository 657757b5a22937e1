"""The Lambda function in the folder ``function``, bundled with its packages by pip, without Docker."""

import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import cast

import aws_cdk as cdk
import jsii
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_lambda as lambda_
from aws_cdk import aws_logs as logs
from constructs import Construct

SOURCE = Path(__file__).with_name("function")


class ShopFunction(lambda_.Function):
    """A function in a VPC. Nothing here is specific to etcd."""

    def __init__(
        self,
        scope: Construct,
        construct_id: str,
        *,
        vpc: ec2.IVpc,
        security_groups: Sequence[ec2.ISecurityGroup] | None = None,
        runtime: str = "python3.15",
        architecture: str = "arm64",
    ) -> None:
        processor = {"arm64": "aarch64", "x86_64": "x86_64"}[architecture]
        pip_options = [
            f"--platform=manylinux2014_{processor}",
            f"--python-version={runtime.removeprefix('python')}",
            "--only-binary=:all:",
        ]
        hashed_words = list(pip_options)
        is_bundled = cdk.Stack.of(scope).bundling_required
        if not is_bundled:
            hashed_words.append("unbundled")  # the output of "cdk ls" must not take the S3 key of the real code
        bundling = cdk.BundlingOptions(
            local=_Pip(pip_options),
            image=cdk.DockerImage.from_registry("none"),  # required, and never used
            command=hashed_words,  # never run, but part of the asset's hash
        )
        super().__init__(
            scope,
            construct_id,
            code=lambda_.Code.from_asset(str(SOURCE), bundling=bundling),
            handler="handler.handle",
            runtime=lambda_.Runtime(runtime, lambda_.RuntimeFamily.PYTHON),
            architecture=lambda_.Architecture.custom(architecture),
            memory_size=256,
            timeout=cdk.Duration.seconds(90),  # longer than the client's retries, so that its error is reported
            log_group=logs.LogGroup(scope, f"{construct_id}Log", removal_policy=cdk.RemovalPolicy.DESTROY),
            vpc=vpc,
            security_groups=security_groups,
        )
        if not is_bundled:  # Lambda refuses a key that does not exist, so the code is never deployed without packages
            resource = cast("lambda_.CfnFunction", self.node.default_child)
            resource.add_property_override("Code.S3Key", "not-built-run-cdk-synth.zip")


@jsii.implements(cdk.ILocalBundling)
class _Pip:
    def __init__(self, options: Sequence[str]) -> None:
        self._options = options

    def try_bundle(self, output_dir: str, *_: object, **__: object) -> bool:
        """Install the packages for Lambda's platform, and copy the code. Lambda's runtime has boto3 already."""
        files = [f"--requirement={SOURCE / 'requirements.txt'}", f"--target={output_dir}"]
        pip_install = [sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--no-user"]
        command = [*pip_install, *self._options, *files]
        subprocess.run(command, check=True, stdout=sys.stderr.fileno())  # noqa: S603
        shutil.copytree(SOURCE, output_dir, dirs_exist_ok=True, ignore=shutil.ignore_patterns("__pycache__"))
        return True
