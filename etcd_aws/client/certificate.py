"""Gets a client certificate. It uses the agent's code, which does the same on hosts (docs/tls.md)."""

from __future__ import annotations

import os
from pathlib import Path

from boto3.session import Session

from etcd_aws_cluster.api.names import signer_name

from ..clock import SYSTEM_CLOCK, Clock
from ..errors import InconclusiveError
from .credentials import current_keys
from .retries import is_transient, retry

_RETRY_TIMEOUT_S = 10


def get_certificate(
    session: Session, profile: str | None, cluster: str, folder: Path, clock: Clock = SYSTEM_CLOCK
) -> dict[str, str]:
    """Write a key, a certificate and the CA into a folder. Return the variables with which etcdctl uses them."""
    # Imported here because the agent's code needs Linux or macOS, and the other commands do not.
    from etcd_aws_agent.aws import Aws  # noqa: PLC0415
    from etcd_aws_agent.certificates import Certificates  # noqa: PLC0415
    from etcd_aws_agent.errors import AgentError, SignerFailedError  # noqa: PLC0415
    from etcd_aws_agent.settings import Settings  # noqa: PLC0415

    class AwsWithSessionCredentials(Aws):
        """The agent would look for credentials again, and so ask for a second MFA code."""

        def _reset_session(self) -> None:
            super()._reset_session()
            self._session.set_credentials(*current_keys(session))

    environment = {
        "CERTIFICATE_SIGNER": signer_name(cluster),
        "ETCD_PKI_DIR": str(folder.expanduser().absolute()),
        "ETCD_USER": str(os.getuid()),
    }

    def write_files() -> Path:
        try:
            settings = Settings(environment, is_client=True)
            aws = AwsWithSessionCredentials(session.region_name, profile=profile)
            Certificates(settings, identity=None, aws=aws, log=lambda *_, **__: None).renew()
        except SignerFailedError as error:
            raise InconclusiveError(str(error), is_transient=True) from error
        except (AgentError, OSError) as error:
            raise InconclusiveError(str(error), is_transient=_has_transient_cause(error)) from error
        return settings.pki_dir

    pki_dir = retry(write_files, clock, timeout_s=_RETRY_TIMEOUT_S)  # the agent's code makes only one attempt
    files = {"CACERT": "ca.crt", "CERT": "client.crt", "KEY": "client.key"}
    return {f"ETCDCTL_{name}": str(pki_dir / file) for name, file in files.items()}


def _has_transient_cause(error: BaseException | None) -> bool:
    """Whether the agent's error wraps an error of botocore that another attempt may not have."""
    while isinstance(error, Exception):
        if is_transient(error):
            return True
        error = error.__cause__
    return False
