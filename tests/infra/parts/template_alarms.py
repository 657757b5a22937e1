"""Reads the alarms in a stack's template."""

from tests.support.templates import alarms_by_name

AUTH = {"etcd:auth": True, "etcd:etcd_version": "3.7"}


def alarms(template):
    """Return each alarm's properties by its name, in the form of an alarm on a single metric."""
    return {name: _as_single_metric(alarm) for name, alarm in alarms_by_name(template).items()}


def _as_single_metric(alarm):
    """Rewrite an alarm on an expression as if the expression were a statistic of its first metric."""
    if "Metrics" not in alarm:
        return alarm

    expression, *queries = alarm["Metrics"]
    queries.sort(key=lambda query: query["Id"] == "exempt")
    first = queries[0]["MetricStat"]
    assert {query["MetricStat"]["Period"] for query in queries} == {first["Period"]}

    statistic = expression["Expression"]
    for query in queries:
        operand = query["MetricStat"]["Stat"]
        metric = query["MetricStat"]["Metric"]
        if metric != first["Metric"]:
            operand += f"({metric['MetricName']})"
        statistic = statistic.replace(query["Id"], operand)
    return alarm | first["Metric"] | {"Statistic": statistic, "Period": first["Period"]}
