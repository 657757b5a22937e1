"""The records of a generation before and after it has formed."""

from dataclasses import replace

from etcd_aws_cluster.core.stored.record import Restore
from tests.builders import a_member, a_record

EMPTY = a_record([a_member(1)], state="new", generation=2)
RESTORING = replace(EMPTY, next_snapshot=Restore(key="imported.db", version="v1", requested_at=1))
FORMED = a_record([a_member(1)], generation=2)
