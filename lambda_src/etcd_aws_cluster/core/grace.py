"""For how long an instance may be without a healthy voter before it is replaced (docs/contributing/decisions/0027).

A member that is only slow is never replaced: one healthy answer ends its grace period. The period is shorter only if
etcd says nothing at all, and EC2 says that the machine under the instance has failed.
"""

from urllib.parse import urlsplit

from .model import Instance
from .policy import Policy
from .record import ClusterRecord
from .view import View

_BUSY_FACTOR = 5
"""An etcd that runs with a busy database gets a longer grace period: defragmenting 8 GB takes some minutes."""
_SHORT_PAUSE_S = 5
"""Any member may be unresponsive for so long, for example when a cron job starts together with the scheduled run."""


def is_grace_over(view: View, policy: Policy, record: ClusterRecord, instance: Instance) -> bool:
    """Whether the instance has had no healthy voter for its whole grace period, nor since this run began."""
    since = record.unresponsive_since.get(instance.instance_id, view.observed_at)
    return view.seconds_since(since) >= _grace_s(view, policy, instance) and view.run_age_s >= _SHORT_PAUSE_S


def _grace_s(view: View, policy: Policy, instance: Instance) -> float:
    usual_s = policy.unresponsive_grace.total_seconds()
    statuses = [s for s in view.statuses if urlsplit(s.endpoint).hostname == instance.private_ip]
    if any(s.is_busy for s in statuses):
        return usual_s * _BUSY_FACTOR
    is_silent = all(s.cluster_id is None and not s.is_running for s in statuses)
    return min(usual_s, _SHORT_PAUSE_S) if is_silent and instance.instance_id in view.failed_hosts else usual_s
