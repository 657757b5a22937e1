"""etcdctl that finds the members by the cluster's DNS names."""

import subprocess
from pathlib import Path

from lab.resolver import Resolver
from tests.support.lab_harness import LabHarness


class EtcdctlInVpc:
    """etcdctl on a host of the VPC, with the VPC's resolver and the administrator's certificate."""

    def __init__(self, deployed: LabHarness, resolver: Resolver) -> None:
        files = deployed.lab.operator_tls.ready()
        program = Path(deployed.lab.state.etcd).with_name("etcdctl")
        certificates = [f"--cacert={files.ca}", f"--cert={files.certificate}", f"--key={files.key}"]
        timeouts = ["--dial-timeout=30s", "--command-timeout=60s"]
        self._command = ["env", "ETCDCTL_API=3", str(program), *timeouts, *certificates]
        self._resolver = resolver

    def command(self, *arguments: str) -> list[str | Path]:
        """Return the command line, for a test that starts the process itself."""
        return self._resolver.command(*self._command, *arguments)

    def run(self, *arguments: str) -> str:
        """Run etcdctl, assert that it succeeds, and return its output."""
        result = subprocess.run(self.command(*arguments), capture_output=True, text=True, timeout=90, check=False)
        assert result.returncode == 0, result.stderr
        return result.stdout
