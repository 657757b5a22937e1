"""A folder that stands in for an instance's disk, on which tests run the real agent."""

import json
import os
import sys
from dataclasses import dataclass
from pathlib import Path

from tests.fakes.fake_host_aws import INSTANCE
from tests.support import agent_process
from tests.support.agent_records import INITIAL_CLUSTER_TOKEN


@dataclass
class AgentHost:
    """The disk and the environment variables of one instance.

    Attributes:
        slept_s: How long the agent slept in its last run, in fake time.
    """

    root: Path
    env: dict[str, str]
    slept_s: float = 0.0

    @property
    def data_dir(self) -> Path:
        return self.root / "lib" / "etcd"

    @property
    def peers_file(self) -> Path:
        return self.root / "sysconfig" / "etcd-peers"

    @property
    def marker_file(self) -> Path:
        return self.root / "lib" / "etcd.incarnation"

    def write_wal(self) -> None:
        """Create a write-ahead log, as if etcd had run here before."""
        wal = self.data_dir / "member" / "wal"
        wal.mkdir(parents=True)
        (wal / "0000000000000000-0000000000000000.wal").write_text("precious")

    def write_marker(self, *, incarnation: str = "g1", token: str = INITIAL_CLUSTER_TOKEN) -> None:
        """Record which cluster and which incarnation the data belongs to, as the agent does."""
        self.marker_file.parent.mkdir(parents=True, exist_ok=True)
        self.marker_file.write_text(json.dumps({"token": token, "incarnation": incarnation}))

    def write_peers_file(self, name: str = INSTANCE) -> str:
        """Write the peers file of an earlier run, and return its content."""
        text = f'ETCD_INITIAL_CLUSTER_STATE=existing\nETCD_NAME={name}\nETCD_INITIAL_CLUSTER="{name}=http://x:1"\n'
        self.peers_file.parent.mkdir(parents=True, exist_ok=True)
        self.peers_file.write_text(text)
        return text

    def wal_files(self) -> list[Path]:
        """Return every write-ahead log on this disk."""
        return sorted((self.root / "lib").rglob("*.wal"))

    def contents(self) -> dict[str, str | None]:
        """Return the content of each file on this disk by its path. A folder has None."""
        return {
            str(path.relative_to(self.root)): path.read_text() if path.is_file() else None
            for path in sorted(self.root.rglob("*"))
        }

    def peers_variables(self) -> dict[str, str]:
        """Return the variables in the peers file, as systemd would read them."""
        assignments = (line.split("=", 1) for line in self.peers_file.read_text().splitlines())
        return {name: value.strip('"') for name, value in assignments}

    def run(self, *arguments: str, ends_after_s: float = float("inf")) -> int | None:
        """Run the agent. Return its exit code, or None if it was still running after ``ends_after_s`` of fake time."""
        environ = {"PATH": os.environ["PATH"], **self.env}
        result = agent_process.run(arguments, environ, ends_after_s)

        self.slept_s = result.slept_s
        sys.stdout.write(result.stdout)
        sys.stderr.write(result.stderr)
        return result.exit_code
