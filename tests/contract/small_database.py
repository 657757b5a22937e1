"""One real etcd member with a small quota, and the repair function for it."""

from __future__ import annotations

import base64
import math
from datetime import timedelta
from typing import Any

from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.login import User
from etcd_aws_cluster.repair.function import Repair
from lab.kv import Kv
from tests.support.real_etcd import ANSWER_S, RealEtcd

PATIENT = timedelta(seconds=20)
ROOT = User("root", "correct horse")


class Database:
    """One member, whose database has room for 4 MB."""

    def __init__(self, etcd: RealEtcd, client: EtcdClient, version: str) -> None:
        self.version = version
        self.endpoint = etcd.endpoint("a")
        self.repair = Repair(client, [self.endpoint], math.inf)
        self.kv = Kv(timeout_s=ANSWER_S)

    def put(self, key: str, value: str) -> int:
        return self.kv.put(self.endpoint, key, value).revision

    def fill(self, prefix: str, count: int) -> None:
        """Write so many keys, in as few revisions as etcd allows."""
        names = [text(f"{prefix}{number:05}") for number in range(count)]
        for start in range(0, count, 128):
            puts = [{"request_put": {"key": name, "value": name}} for name in names[start : start + 128]]
            self.post("/v3/kv/txn", {"success": puts})

    def delete(self, first: str, end: str) -> int:
        answer = self.post("/v3/kv/deleterange", {"key": text(first), "range_end": text(end)})
        return int(answer["header"]["revision"])

    def post(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        return self.kv.post(self.endpoint, path, body)

    def require_users(self) -> None:
        root = {"name": ROOT.name, "user": ROOT.name, "password": ROOT.password, "role": "root"}
        for step in ("user/add", "role/add", "user/grant", "enable"):
            self.post(f"/v3/auth/{step}", root)

    def values(self, prefix: str) -> dict[str, str]:
        return {key: kept.value for key, kept in self.kv.get_prefix([self.endpoint], prefix).items()}


def text(raw: str) -> str:
    return base64.b64encode(raw.encode()).decode()
