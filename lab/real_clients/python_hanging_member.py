"""Freezes the member that serves a ``follow``. Its connections stay open, so only gRPC's pings can detect that."""

import json
import signal
import time
from contextlib import closing
from typing import TYPE_CHECKING, Final

from lab.settings import OPERATOR_ROLE

if TYPE_CHECKING:
    from lab import Lab
    from lab.real_clients.host import Host
    from lab.real_clients.python_example import PythonExample

_NAME: Final = "hanging-member"
_WAIT_S: Final = 300.0


def check_follow_leaves_a_hanging_member(lab: Lab, example: PythonExample, host: Host) -> None:
    """Connect ``follow`` to a follower, and freeze that member until ``follow`` has read its keys from another.

    Raises:
        LabError: ``follow`` has not noticed that the member hangs.
    """
    leader_id = lab.wait_for(lab.etcdctl.leader, _WAIT_S, "a leader")
    follower = next(member for member in lab.etcdctl.members() if member["ID"] != leader_id)
    fields = example.secret.read()
    follower_url = next(url for url in follower["clientURLs"] if url != fields["endpoint"])

    secrets = lab.client("secretsmanager")
    secrets.create_secret(Name=_NAME, SecretString=json.dumps({**fields, "endpoint": follower_url}))
    log = host.folder / f"python-{_NAME}.log"

    def has_noticed() -> bool:
        return "again after UNAVAILABLE" in log.read_text("utf-8")

    with closing(example.start(host, _NAME, "next", _NAME, role=OPERATOR_ROLE)) as program:
        program.work()
        secrets.put_secret_value(SecretId=_NAME, SecretString=json.dumps(fields))
        time.sleep(2)  # gRPC also pings just after it has received data, which would hide a missing keep-alive

        lab.signal_etcd(follower["name"], signal.SIGSTOP)
        try:
            program.send_line()
            lab.wait_for(has_noticed, _WAIT_S, f"follow to notice that its member hangs (log: {log})")
            program.require_success()
        finally:
            lab.signal_etcd(follower["name"], signal.SIGCONT)
        host.kill(f"python-{_NAME}")
