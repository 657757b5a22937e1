"""The settings of a stack with every protection that docs/security.md describes."""

from tests.infra.permissions import ACCOUNT
from tests.support.templates import HTTPS, ROOT

KEY, COPY_KEY = (f"arn:aws:kms:eu-west-1:{ACCOUNT}:key/{digit * 8}-2222-3333-4444-555555555555" for digit in "19")
FEATURES = HTTPS | {
    "etcd:etcd_version": "3.7",
    "etcd:auth": True,
    "etcd:clients": [{"role": "app", "user": "app", "write": ["/app/"], "secret": True}],
    "etcd:dns_zone_name": "etcd.internal",
    "etcd:continuous_backup": True,
    "etcd:member_logs": True,
    "etcd:alarm_email": "on-call@example.com",
    "etcd:backup_operator_role": "Operator",
}
PROTECTED = FEATURES | {
    "etcd:kms_key": KEY,
    "etcd:backup_copy": "arn:aws:s3:::the-copy",
    "etcd:backup_copy_kms_key": COPY_KEY,
    "etcd:deletion_protection": True,
    "etcd:tags": {"team": "orders", "cost center": 42},
}
PAGE = (ROOT / "docs" / "security.md").read_text(encoding="utf-8")
