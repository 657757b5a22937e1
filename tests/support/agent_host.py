"""A host with a disk of its own, on which the agent runs."""

from __future__ import annotations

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
    """The disk and the environment of one instance."""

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
        wal = self.data_dir / "member" / "wal"
        wal.mkdir(parents=True)
        (wal / "0000000000000000-0000000000000000.wal").write_text("precious")

    def write_marker(self, *, incarnation: str = "g1", token: str = INITIAL_CLUSTER_TOKEN) -> None:
        self.marker_file.parent.mkdir(parents=True, exist_ok=True)
        self.marker_file.write_text(json.dumps({"token": token, "incarnation": incarnation}))

    def write_peers_file(self, name: str = INSTANCE) -> str:
        text = f'ETCD_INITIAL_CLUSTER_STATE=existing\nETCD_NAME={name}\nETCD_INITIAL_CLUSTER="{name}=http://x:1"\n'
        self.peers_file.parent.mkdir(parents=True, exist_ok=True)
        self.peers_file.write_text(text)
        return text

    def wal_files(self) -> list[Path]:
        """Return every write-ahead log on this disk."""
        return sorted((self.root / "lib").rglob("*.wal"))

    def contents(self) -> dict[str, str | None]:
        """Return everything on this disk."""
        return {
            str(path.relative_to(self.root)): path.read_text() if path.is_file() else None
            for path in sorted(self.root.rglob("*"))
        }

    def peers_variables(self) -> dict[str, str]:
        """Return the peers file as systemd would read it."""
        lines = self.peers_file.read_text().splitlines()
        return {key: value.strip('"') for key, value in (line.split("=", 1) for line in lines)}

    def run(self, *arguments: str, ends_after_s: float = float("inf")) -> int | None:
        """Run the agent and return its exit code, or None if it still ran after `ends_after_s` of fake time."""
        ended = agent_process.run(arguments, {"PATH": os.environ["PATH"], **self.env}, ends_after_s)
        self.slept_s = ended.slept_s
        sys.stdout.write(ended.stdout)
        sys.stderr.write(ended.stderr)
        return ended.code
