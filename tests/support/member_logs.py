"""Members' log lines in the two forms in which the CloudWatch agent sends them (docs/monitoring.md)."""

import json

import boto3.session
from botocore.stub import Stubber

from acceptance.logs import LogReader
from acceptance.names import CLUSTER
from etcd_aws_cluster.api.names import member_log_group


def journal_event(instance, line):
    body = {"MESSAGE": line, "PRIORITY": "6", "_SYSTEMD_UNIT": "etcd.service"}
    return {"logStreamName": instance, "message": json.dumps({"body": body})}


def boot_event(instance, line, time="2026-10-01T12:34:56+0000"):
    return {"logStreamName": f"{instance}-boot", "message": f"{time} ip-10-0-0-1.ec2.internal etcd[812]: {line}"}


FORMS = (journal_event, boot_event)


def summaries_by_instance(form, lines_by_instance):
    """Return what the diagnostics keep of instances that log these lines at the same time."""
    events = [
        form(instance, line) | {"timestamp": number}
        for instance, lines in lines_by_instance.items()
        for number, line in enumerate(lines)
    ]
    events.sort(key=lambda event: event["timestamp"])

    logs = boto3.session.Session("key", "secret", region_name="eu-west-1").client("logs")
    with Stubber(logs) as stubber:
        stubber.add_response("describe_log_groups", {"logGroups": [{"logGroupName": member_log_group(CLUSTER)}]})
        stubber.add_response("filter_log_events", {"events": events})
        sections = list(LogReader(logs, since_s=0).read())
    return {title.split()[0].removesuffix("-boot"): "\n".join(lines) for title, lines in sections}
