"""Runs the manual's script that writes a client's secret to files, with the real AWS CLI."""

import json
import os
import stat
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcd_aws_cluster.api.clients import user_secret_name
from lab.client_tls import ClientFiles
from lab.loopback_only import sealed
from lab.paths import LabError
from lab.real_clients.recipes import files_script, ready_made_client

if TYPE_CHECKING:
    from lab import Lab
    from lab.real_clients.install import Programs

_ROLE: Final = "ready-made-role"
_INCOMPLETE_SECRETS: Final = {
    "unfilled": {"username": "traefik"},
    "keyless": {"ca": "-----BEGIN CERTIFICATE-----", "cert": "-----BEGIN CERTIFICATE-----", "key": ""},
}


class SecretFiles:
    """The certificate files of the manual's ready-made program, whose role may only read secrets."""

    def __init__(self, lab: Lab, programs: Programs, folder: Path) -> None:
        self._lab = lab
        self._programs = programs
        self._files = ClientFiles.below(folder)
        self.folder = folder

    def write(self) -> None:
        """Create the role and the files.

        Raises:
            LabError: the script failed, or other users can read the key.
        """
        secret_name = user_secret_name(self._lab.state.cluster, ready_made_client()["user"])
        self._lab.make_role(_ROLE)
        self._grant(secret_name)
        self.folder.mkdir(parents=True)

        result = self._run_script(secret_name)
        if result.returncode:
            raise LabError(f"The manual's script cannot write the files of {secret_name}: {result.stderr.strip()}")
        if self._files.key.stat().st_mode & (stat.S_IRGRP | stat.S_IROTH):
            raise LabError(f"The manual's script lets other users read {self._files.key}.")

    def check_failures_keep_files(self) -> None:
        """Run the script with a secret that the role may not read, and with incomplete secrets.

        Raises:
            LabError: the script did not report the cause, or changed a file.
        """
        self._require_failure(user_secret_name(self._lab.state.cluster, "shop"), "AccessDenied")
        for name, fields in _INCOMPLETE_SECRETS.items():
            self._lab.client("secretsmanager").create_secret(Name=name, SecretString=json.dumps(fields))
            self._grant(name)
            self._require_failure(name, f"The secret {name} has no")

    def _require_failure(self, secret_name: str, error: str) -> None:
        contents = self._contents()
        result = self._run_script(secret_name)
        if not result.returncode or error not in result.stderr:
            raise LabError(
                f'With the secret {secret_name}, the manual\'s script should fail with "{error}". '
                f"It exited with {result.returncode}: {result.stderr.strip()}"
            )
        if self._contents() != contents:
            raise LabError(f"With the secret {secret_name}, the manual's script failed, but changed the old files.")

    def _contents(self) -> list[bytes]:
        return [path.read_bytes() for path in (self._files.ca, self._files.certificate, self._files.key)]

    def _grant(self, secret_name: str) -> None:
        arn = self._lab.client("secretsmanager").describe_secret(SecretId=secret_name)["ARN"]
        policy = {"Statement": [{"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": arn}]}
        self._lab.client("iam").put_role_policy(RoleName=_ROLE, PolicyName="secret", PolicyDocument=json.dumps(policy))

    def _run_script(self, secret_name: str) -> subprocess.CompletedProcess[str]:
        environment = {
            **self._lab._as_client(_ROLE),  # noqa: SLF001 - the lab's own way to assume a role
            "PATH": os.pathsep.join([str(self._programs.conda), os.defpath]),
            "HOME": str(self.folder),
            "ETCD_SECRET": secret_name,
        }
        command = ["sh", "-c", files_script(self.folder)]
        return subprocess.run(command, env=sealed(environment), capture_output=True, text=True, check=False)
