"""The CloudWatch dashboard of one cluster."""

from collections.abc import Mapping, Sequence

from aws_cdk import aws_cloudwatch as cloudwatch
from aws_cdk.aws_cloudwatch import GraphWidget, HorizontalAnnotation, IMetric, MathExpression
from constructs import Construct

from etcd_aws_cluster.api.alarms import CA_ALARM_DAYS, COPY_ALARM_S, DATABASE_ALARM_PERCENT, MEMORY_ALARM_PERCENT
from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.api.names import signer_name

from ..settings.model import Settings
from .backup import has_restore_test
from .controller import Controller
from .monitoring import Metrics, certificate_alarm_hours

_WIDTH = 24
_HOUR_S = 3600
_DAY_S = 24 * _HOUR_S


class Dashboard(Construct):
    """Shows the alarms first, then etcd itself, then the group and the controller. Each alarm's metric has a graph."""

    def __init__(
        self,
        scope: Construct,
        construct_id: str,
        *,
        settings: Settings,
        controller: Controller,
        alarms: Sequence[cloudwatch.IAlarm],
    ) -> None:
        super().__init__(scope, construct_id)
        status = cloudwatch.AlarmStatusWidget(
            title=f"Alarms of etcd cluster {settings.cluster_name}", alarms=alarms, width=_WIDTH, height=4
        )
        metrics = Metrics(settings)
        sections = {
            "Health": _health_graphs(metrics),
            "Latency": _latency_graphs(metrics),
            "Load": _load_graphs(settings, metrics),
            "Capacity": _capacity_graphs(settings, metrics),
            "Backups": _backups_graphs(settings, metrics),
            "Security": _security_graphs(settings, metrics),
            "Members": _members_graphs(settings, metrics),
            "Controller": _controller_graphs(settings, metrics, controller),
        }

        rows: list[list[cloudwatch.IWidget]] = [[status]]
        for title, graphs in sections.items():
            if graphs:
                heading = cloudwatch.TextWidget(markdown=f"## {title}", width=_WIDTH, height=1)
                rows.append([heading])
                rows.append(list(graphs))
        cloudwatch.Dashboard(self, "Resource", widgets=rows)


def _graph(title: str, *metrics: IMetric, lines: Mapping[str, float] | None = None) -> GraphWidget:
    """Return a graph of these metrics. ``lines`` has the values of horizontal lines, by their labels."""
    annotations = [HorizontalAnnotation(label=label, value=value) for label, value in (lines or {}).items()]
    return GraphWidget(title=title, left=list(metrics), left_annotations=annotations, width=_WIDTH // 4, height=6)


def _aws_metric(namespace: str, name: str, statistic: str, **dimensions: str) -> cloudwatch.Metric:
    return cloudwatch.Metric(namespace=namespace, metric_name=name, statistic=statistic, dimensions_map=dimensions)


def _health_graphs(metrics: Metrics) -> list[GraphWidget]:
    return [
        _graph(
            "Voters",
            metrics.get(Metric.DESIRED_MEMBERS, label="desired"),
            metrics.get(Metric.VOTERS, label="voters"),
            metrics.get(Metric.HEALTHY_VOTERS, "Minimum", label="healthy voters"),
            metrics.get(Metric.FAILURE_TOLERANCE, "Minimum", label="failures tolerated"),
        ),
        _graph(
            "Leader and quorum (1: yes)",
            metrics.get(Metric.HAS_LEADER, "Minimum", label="has a leader"),
            metrics.get(Metric.QUORUM_AT_RISK, label="quorum at risk"),
            metrics.get(Metric.QUORUM_LOST, label="quorum lost"),
            metrics.get(Metric.QUORUM_IN_ONE_ZONE, label="quorum in one zone"),
        ),
        _graph("Raft term (rises with each election)", metrics.get(Metric.RAFT_TERM)),
        _graph(
            "Why writes fail",
            metrics.get(Metric.FAILED_PROPOSALS, "Sum", label="failed proposals"),
            metrics.get(Metric.NO_SPACE, label="members with NOSPACE"),
            metrics.get(Metric.CORRUPT, label="members with CORRUPT"),
        ),
    ]


def _latency_graphs(metrics: Metrics) -> list[GraphWidget]:
    # The lines are etcd's advice: https://etcd.io/docs/v3.6/faq/#performance
    return [
        _graph(
            "WAL sync, p99 of the slowest member (ms)",
            metrics.get(Metric.WAL_SYNC_LATENCY),
            lines={"advised limit": 10},
        ),
        _graph(
            "Commit, p99 of the slowest member (ms)", metrics.get(Metric.COMMIT_LATENCY), lines={"advised limit": 25}
        ),
        _graph("Round trip between members, p99 (ms)", metrics.get(Metric.PEER_LATENCY)),
        _graph("WAL syncs slower than 64 ms (%)", metrics.get(Metric.SLOW_WAL_SYNCS)),
    ]


def _load_graphs(settings: Settings, metrics: Metrics) -> list[GraphWidget]:
    cpu = _aws_metric("AWS/EC2", "CPUUtilization", "Maximum", AutoScalingGroupName=settings.cluster_name)
    return [
        _graph("Reads per second", metrics.get(Metric.READS, "Average")),
        _graph("Writes per second", metrics.get(Metric.WRITES, "Average")),
        _graph("Watchers", metrics.get(Metric.WATCHERS)),
        _graph("CPU of the busiest instance (%)", cpu),
    ]


def _capacity_graphs(settings: Settings, metrics: Metrics) -> list[GraphWidget]:
    return [
        _graph(
            "Largest database (bytes)", metrics.get(Metric.DATABASE_SIZE), lines={"quota": settings.quota_mib * 1024**2}
        ),
        _graph("Quota used (%)", metrics.get(Metric.DATABASE_USAGE), lines={"alarm": DATABASE_ALARM_PERCENT}),
        _graph(
            "Host memory that etcd holds (%)", metrics.get(Metric.MEMORY_USAGE), lines={"alarm": MEMORY_ALARM_PERCENT}
        ),
    ]


def _backups_graphs(settings: Settings, metrics: Metrics) -> list[GraphWidget]:
    graphs = []
    if settings.has_backups:
        graphs.append(_graph("Newest snapshot (bytes)", metrics.get(Metric.BACKUP_SIZE)))
    if has_restore_test(settings):
        graphs.append(_graph("Keys in the daily restore test", metrics.get(Metric.BACKUP_KEYS)))

    stuck_stop = metrics.get(Metric.DATA_NOT_SAVED, label="stop without a final snapshot")
    stuck_restore = metrics.get(Metric.RESTORE_STUCK, label="restore")
    graphs.append(_graph("Stuck stop or restore (1: yes)", stuck_stop, stuck_restore))

    if settings.continuous_backup:
        stored = metrics.get(Metric.CHANGES_STORED, "Minimum", label="changes stored (1: yes)")
        failed_verifications = metrics.get(Metric.FAILED_VERIFICATIONS, label="failed verifications")
        graphs.append(_graph("Continuous backup", stored, failed_verifications))
    if settings.backup_copy:
        graphs.append(_graph("Copy behind (s)", metrics.get(Metric.COPY_LAG), lines={"alarm": COPY_ALARM_S}))
    return graphs


def _security_graphs(settings: Settings, metrics: Metrics) -> list[GraphWidget]:
    def time_left(metric: Metric, unit_s: int) -> MathExpression:
        """Return a metric of seconds until expiry, converted to a larger unit."""
        seconds_left = metrics.get(metric, "Minimum")
        name = metric.name.lower()
        return MathExpression(
            expression=f"{name} / {unit_s}",
            using_metrics={name: seconds_left},
            label="left",
            period=seconds_left.period,
        )

    graphs = []
    if settings.uses_tls:
        certificate_hours = time_left(Metric.CERTIFICATE_TIME_TO_EXPIRY, _HOUR_S)
        alarm_hours = certificate_alarm_hours(settings)
        graphs.append(_graph("First certificate to expire (hours)", certificate_hours, lines={"alarm": alarm_hours}))
        ca_days = time_left(Metric.CA_TIME_TO_EXPIRY, _DAY_S)
        graphs.append(_graph("First CA to expire (days)", ca_days, lines={"alarm": CA_ALARM_DAYS}))

    if settings.has_signer:
        signer = signer_name(settings.cluster_name)
        invocations = _aws_metric("AWS/Lambda", "Invocations", "Sum", FunctionName=signer)
        errors = _aws_metric("AWS/Lambda", "Errors", "Sum", FunctionName=signer)
        graphs.append(_graph("Requests for certificates", invocations, errors))

    if settings.has_image_alarm:
        age = metrics.get(Metric.OUTDATED_IMAGE_AGE)
        graphs.append(_graph("Age of an outdated image (days)", age, lines={"alarm": settings.image_alarm_days}))
    if settings.has_etcd_alarm:
        age = metrics.get(Metric.ETCD_AGE)
        graphs.append(_graph("Age of the etcd release (days)", age, lines={"alarm": settings.etcd_alarm_days}))
    if settings.auth:
        graphs.append(_graph("Authentication disabled (1: yes)", metrics.get(Metric.AUTHENTICATION_DISABLED)))
    return graphs


def _members_graphs(settings: Settings, metrics: Metrics) -> list[GraphWidget]:
    group = settings.cluster_name
    states = ("DesiredCapacity", "InServiceInstances", "PendingInstances", "TerminatingInstances")
    instance_counts = [
        _aws_metric("AWS/AutoScaling", f"Group{state}", "Maximum", AutoScalingGroupName=group) for state in states
    ]
    return [
        _graph("Auto Scaling group", *instance_counts),
        _graph(
            "Membership changes",
            metrics.get(Metric.MEMBERSHIP_CHANGES, "Sum", label="changes"),
            metrics.get(Metric.LEARNERS, label="learners"),
        ),
        _graph(
            "What holds up changes",
            metrics.get(Metric.CHANGES_REFUSED, label="changes refused (1: yes)"),
            metrics.get(Metric.PAUSED, label="controller paused (1: yes)"),
            metrics.get(Metric.MEMBER_COUNT_MISMATCH, label="members missing or too many"),
        ),
        _graph(
            "Longest time to join (s)", metrics.get(Metric.JOIN_DURATION), lines={"timeout": settings.join_timeout_s}
        ),
    ]


def _controller_graphs(settings: Settings, metrics: Metrics, controller: Controller) -> list[GraphWidget]:
    function = controller.function
    return [
        _graph(
            "Runs and errors",
            metrics.get(Metric.RUNS_COMPLETED, "Sum", label="completed runs"),
            metrics.get(Metric.TOLERATED_BLIND_RUNS, "Sum", label="runs that could not read AWS, before a page"),
            metrics.get(Metric.RECONCILE_ERRORS, "Sum", label="failed AWS calls"),
            metrics.get(Metric.BACKGROUND_TASK_ERRORS, "Sum", label="failed background tasks"),
        ),
        _graph(
            "Duration of a run (ms)",
            function.metric_duration(statistic="p50"),
            function.metric_duration(statistic="Maximum"),
            lines={"timeout": settings.function_timeout_s * 1000},
        ),
        _graph("Invocations", function.metric_invocations(), function.metric_errors(), function.metric_throttles()),
        _graph(
            "Queue",
            controller.queue.metric_approximate_age_of_oldest_message(label="oldest message (s)"),
            controller.dead_letters(label="dead letters"),
        ),
    ]
