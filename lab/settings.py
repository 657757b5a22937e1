"""The settings with which the tests, the torture runs and the benchmarks deploy a cluster."""

from __future__ import annotations

import json
from typing import Final

from etcd_aws_cluster.api.recommended import as_context, for_administrator

OPERATOR_ROLE: Final = "lab-operator"
"""The administrator's IAM role. The lab creates it with the permissions of an account's administrator."""


def _production() -> dict[str, str]:
    context = as_context(production=True)
    for name, value in for_administrator(OPERATOR_ROLE).items():
        context[f"etcd:{name}"] = value if isinstance(value, str) else json.dumps(value)
    return context


PRODUCTION: Final = _production()
"""What ``etcd-aws init --production --admin-role lab-operator`` writes, as context for ``Lab.deploy``."""
