"""The stacks in which functions and their permissions must be ready in time."""

from etcd_aws_cdk.settings.recommended import MEMBERSHIP_ONLY
from tests.support.templates import ATTACHED, HTTPS

FUNCTION = "AWS::Lambda::Function"
CONTEXTS = {
    "everything": HTTPS
    | {
        "etcd:backup_interval_min": 1440,
        "etcd:continuous_backup": True,
        "etcd:dns_zone_name": "etcd.internal",
        "etcd:kms_key": "arn:aws:kms:eu-west-1:111122223333:key/11111111-2222-3333-4444-555555555555",
        "etcd:clients": [{"role": "Shop", "user": "shop", "read": ["/shop/"], "secret": True}],
    },
    "attached": ATTACHED | HTTPS | {"etcd:members_role_name": "etcd-host"},
    "membership only": ATTACHED | {f"etcd:{key}": value for key, value in MEMBERSHIP_ONLY.items()},
}


def logical_id(arn):
    """Return the logical id of the resource that an ``Fn::GetAtt`` refers to."""
    return arn["Fn::GetAtt"][0]
