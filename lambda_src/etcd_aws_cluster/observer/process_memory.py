"""What a function remembers from one run to the next."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from ..api.metrics import START_KEY
from ..core.facts.model import Group, InstanceId, MemberId, MemberMetrics
from ..core.facts.stall import Stall
from ..core.stored.record import Stored
from .metrics_history import MetricsHistory
from .overload import OverloadedVoters
from .quorum_loss import QuorumLoss
from .recovery import QuorumRecovery
from .silence import SilentVoters
from .stopped_launches import StoppedLaunches


@dataclass(slots=True, kw_only=True)
class ProcessMemory:
    """Lambda keeps this for some hours, but may start a new process at any time. So no safety rule depends on it.

    It holds all that a view, a plan or a page takes from earlier runs. A background task keeps what only that task
    needs, such as the DNS records that it wrote last. Each attribute says what a cold start costs.

    Attributes:
        defragmented: The members that were defragmented and have not become smaller, with their number of compactions
            at that time. If forgotten, such a member is defragmented once more.
        metrics_history: The members' earlier metrics. If forgotten, a slow disk is timed from zero again.
        quorum_loss: For how long no reading has found a quorum. If forgotten, a deletion waits for one again.
        recovery: When the quorum last returned. If forgotten, the quorum counts as long established.
        silent_voters: How long each busy voter has been silent. If forgotten, a hung disk is timed from zero again.
        overloaded_voters: What the other members have received from each voter that times out. If forgotten, its
            grace period runs until they are seen to receive more.
        leaving_unhealthy_since: The monotonic time since which each leaving voter has been unhealthy. If forgotten, its
            grace period begins again.
        stopped_launches: How long each launching instance has been stopped. If forgotten, its launch is abandoned a
            minute later.
        first_metrics: For each endpoint, the first reading since the member restarted or received a database copy. If
            forgotten, the members' data is compared one compaction later.
        latest_metrics: For each endpoint, the reading at the previous comparison. If forgotten, the data is compared
            one run later.
        matching_lineages: The voters' lineages at a comparison that found the same data on all of them, until the
            record has them. If forgotten, the data is compared again.
        observed_at: When a run last read both AWS and etcd. If forgotten, Parameter Store supplies it.
        stored: The last parameters with a valid record, for a run that cannot read AWS. If forgotten while Parameter
            Store fails, the members cannot be found, and ControllerNotRunning pages.
        group: The last description of the group, for such a run. If forgotten, the recorded addresses are used.
        start_began_at: When the unfinished start of a cluster began. If forgotten, Parameter Store supplies it.
        member_starts: When each member's etcd has started lately. If forgotten, only the record's starts count.
        stall: The stall at the end of the last run. If forgotten, Parameter Store supplies it.
    """

    defragmented: dict[MemberId, float] = field(default_factory=dict)
    metrics_history: MetricsHistory = field(default_factory=MetricsHistory)
    quorum_loss: QuorumLoss = field(default_factory=QuorumLoss)
    recovery: QuorumRecovery = field(default_factory=QuorumRecovery)
    silent_voters: SilentVoters = field(default_factory=SilentVoters)
    overloaded_voters: OverloadedVoters = field(default_factory=OverloadedVoters)
    leaving_unhealthy_since: Mapping[MemberId, float] = field(default_factory=dict)
    stopped_launches: StoppedLaunches = field(default_factory=StoppedLaunches)
    first_metrics: Mapping[str, MemberMetrics] = field(default_factory=dict)
    latest_metrics: Mapping[str, MemberMetrics] = field(default_factory=dict)
    matching_lineages: Mapping[MemberId, str] = field(default_factory=dict)
    observed_at: float | None = None
    stored: Stored | None = None
    group: Group | None = None
    start_began_at: float | None = None
    member_starts: Mapping[InstanceId, Sequence[int]] = field(default_factory=dict)
    stall: Stall | None = None

    def for_next_process(self) -> Mapping[str, float]:
        """Return what must survive a cold start, for the parameter ``last-run``. That holds only numbers."""
        numbers = dict(self.stall.to_numbers()) if self.stall else {}
        if self.start_began_at is not None:
            numbers[START_KEY] = self.start_began_at
        return numbers
