"""What a function remembers from one run to the next."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from ..core.model import MemberId, MemberMetrics
from .metrics_history import MetricsHistory
from .recovery import QuorumRecovery


@dataclass(slots=True, kw_only=True)
class ProcessMemory:
    """Lambda keeps this for some hours, but may start a new process at any time. So no safety rule depends on it.

    Each attribute says what a cold start costs.

    Attributes:
        defragmented: The members that were defragmented and have not become smaller, with their number of compactions
            at that time. If forgotten, such a member is defragmented once more.
        metrics_history: The members' earlier metrics. If forgotten, a slow disk is timed from zero again.
        recovery: When the quorum last returned. If forgotten, the quorum counts as long established.
        first_metrics: For each endpoint, the first reading since the member restarted or received a database copy. If
            forgotten, the members' data is compared one compaction later.
        latest_metrics: For each endpoint, the reading at the previous comparison. If forgotten, the data is compared
            one run later.
        matching_lineages: The voters' lineages at a comparison that found the same data on all of them, until the
            record has them. If forgotten, the data is compared again.
        observed_at: When a run last read both AWS and etcd. If forgotten, Parameter Store supplies it.
    """

    defragmented: dict[MemberId, float] = field(default_factory=dict)
    metrics_history: MetricsHistory = field(default_factory=MetricsHistory)
    recovery: QuorumRecovery = field(default_factory=QuorumRecovery)
    first_metrics: Mapping[str, MemberMetrics] = field(default_factory=dict)
    latest_metrics: Mapping[str, MemberMetrics] = field(default_factory=dict)
    matching_lineages: Mapping[MemberId, str] = field(default_factory=dict)
    observed_at: float | None = None
