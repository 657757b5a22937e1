"""Applies the hosts' filters to log lines, as the CloudWatch agent does.

This follows https://github.com/aws/amazon-cloudwatch-agent/tree/v1.300070.0, the oldest release that reads the journal.
"""

import json
import re

from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.user_data import host_files

_MAX_EVENT_SIZE = 1024 * 1024 - 200


def host_file(name):
    """Return the text of a file on a host that sends its log to CloudWatch."""
    files = host_files(read_settings({"etcd:member_logs": True}), architecture="arm64")
    (text,) = (file.text for file in files if file.path.endswith(f"/{name}"))
    return text


def sent_from_file(lines):
    """Return the events of the boot log. The agent splits long lines before it filters (plugins/inputs/logfile)."""
    events = [line[start : start + _MAX_EVENT_SIZE] for line in lines for start in range(0, len(line), _MAX_EVENT_SIZE)]
    exclusion = _exclusion("files")
    return [event for event in events if not exclusion.search(event)]


def sent_from_journal(entries):
    """Return the entries of ``journalctl --output=json`` that are sent.

    The filter is ``IsMatch(body, ...)`` (translator/translate/otel/processor/journaldfilter). The body is the whole
    entry, which that function converts to JSON.
    """
    exclusion = _exclusion("journald")
    return [entry for entry in entries if not exclusion.search(_as_json_of_go(entry))]


def _as_json_of_go(entry):
    text = json.dumps(entry, separators=(",", ":"), ensure_ascii=False)
    return text.replace("<", r"\u003c").replace(">", r"\u003e").replace("&", r"\u0026")


def _exclusion(source):
    sources = json.loads(host_file("etcd-logs.json"))["logs"]["logs_collected"]
    (stream,) = sources[source]["collect_list"]
    (log_filter,) = stream["filters"]
    assert log_filter["type"] == "exclude"
    return re.compile(log_filter["expression"])
