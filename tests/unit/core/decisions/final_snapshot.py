"""The decisions of core/rules/final_snapshot.py. A case is a sentence, a view, and the whole decision."""

# ruff: noqa: E501 - each decision is one line

from dataclasses import replace

from etcd_aws_cluster.core.facts.etcd_alarms import write_fence
from etcd_aws_cluster.core.stored.record import FinalSnapshot
from tests.builders import FINAL_SNAPSHOT, NOW, SAVING, a_record, a_view, saving
from tests.unit.core.decisions.views import HOOK_DEADLINE, STOPPING, VOTERS

CASES = [
    # Requesting the snapshot
    (
        "the final snapshot is requested when the attempt is recorded",
        saving(STOPPING, final_snapshot=None),
        f"RequestLastSnapshot({SAVING:x}): SAVING_DATA",
    ),
    (
        "a report on an earlier attempt does not count",
        saving(STOPPING, final_snapshot=replace(FINAL_SNAPSHOT, attempt=SAVING - 60)),
        f"RequestLastSnapshot({SAVING:x}): SAVING_DATA",
    ),
    (
        "the final snapshot is requested once in each run",
        saving(STOPPING, final_snapshot=None, is_requested=True),
        f"Wait: SAVING_DATA the snapshot is being taken. {HOOK_DEADLINE} (soon)",
    ),
    (
        "the final snapshot is not requested while it is being taken",
        saving(STOPPING, final_snapshot=FinalSnapshot(attempt=SAVING)),
        f"Wait: SAVING_DATA the snapshot is being taken. {HOOK_DEADLINE} (soon)",
    ),
    (
        "an attempt that has failed in this run is reported",
        saving(STOPPING, final_snapshot=FinalSnapshot(attempt=SAVING, error="S3 refuses"), is_requested=True),
        f"Refuse: DATA_NOT_SAVED S3 refuses. {HOOK_DEADLINE} (soon)",
    ),
    (
        "the next run begins another attempt",
        saving(STOPPING, final_snapshot=FinalSnapshot(attempt=SAVING, error="S3 refuses")),
        "PublishRecord(existing: i-01, i-02, i-03; i-01 leaving for 0 s; i-02 leaving for 0 s; i-03 leaving for 0 s; saving +0 s): SAVING_DATA S3 refuses",
    ),
    (
        "each attempt has a unique number, regardless of the clock",
        saving(STOPPING, attempt=int(NOW) + 5, final_snapshot=FinalSnapshot(attempt=int(NOW) + 5, error="S3 refuses")),
        "PublishRecord(existing: i-01, i-02, i-03; i-01 leaving for 0 s; i-02 leaving for 0 s; i-03 leaving for 0 s; saving +6 s): SAVING_DATA S3 refuses",
    ),
    (
        "an attempt that the function never finished has failed",
        saving(
            STOPPING, attempt=int(NOW) - 960, final_snapshot=FinalSnapshot(attempt=int(NOW) - 960), is_requested=True
        ),
        "Refuse: DATA_NOT_SAVED the snapshot took too long (the backup function may have run out of memory or time; see etcd:function_memory_mib). AWS delays the instances' termination until 1970-01-14 13:30 UTC (soon)",
    ),
    # Resuming writes
    (
        "if the group grows before it is empty, the record announces that writes resume",
        saving(a_view()),
        "PublishRecord(existing: i-01, i-02, i-03; resuming -30 s): WRITES_RESUMED",
    ),
    (
        "the write fence is disarmed once the record has announced it",
        saving(a_view(record=replace(a_record(VOTERS), unfencing_attempt=SAVING)), attempt=0),
        f"DisarmAlarm(EtcdAlarm(member_id={write_fence(SAVING).member_id}, kind='CORRUPT')): WRITES_RESUMED",
    ),
    (
        "resuming is removed from the record when the alarm is gone",
        a_view(record=replace(a_record(VOTERS), unfencing_attempt=SAVING)),
        "PublishRecord(existing: i-01, i-02, i-03): MEMBERS_CHANGED i-01=peer-1,i-02=peer-2,i-03=peer-3",
    ),
]
