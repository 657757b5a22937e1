"""A bucket's ReplicationConfiguration, which MiniStack's S3 carries out but its CloudFormation passes over."""

# ruff: noqa: SLF001  # MiniStack has no public API for this

from typing import Any

from ministack.services import s3
from ministack.services.cloudformation import provisioners


def install() -> None:
    """Put the property into MiniStack's CloudFormation."""
    configure = provisioners._s3_apply_configurations

    def with_replication(name: str, props: dict[str, Any], old_props: dict[str, Any] | None = None) -> None:
        configure(name, props, old_props)
        s3._bucket_replication.pop(name, None)
        if replication := props.get("ReplicationConfiguration"):
            rules = [rule | {"Filter": {"Tag": rule["Filter"]["TagFilter"]}} for rule in replication["Rules"]]
            s3._bucket_replication[name] = replication | {"Rules": rules}

    provisioners._s3_apply_configurations = with_replication
