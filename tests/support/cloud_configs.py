"""Whole cloud-configs of CoreOS that run the bash container, and the edits that ``--agent-lines`` names for them."""

import re

from tests.support import attach_guide

_START = """\
#cloud-config
coreos:
  etcd2:
    advertise-client-urls: http://$private_ipv4:2379
    initial-advertise-peer-urls: http://$private_ipv4:2380
    listen-client-urls: http://0.0.0.0:2379
    listen-peer-urls: http://$private_ipv4:2380
  units:
    - name: update-engine.service
      command: stop
"""
_OTHER_FILES = """\
write_files:
  - path: /etc/motd
    content: |
      This host runs etcd.
"""
_ETCD = "    - name: etcd2.service\n"
_STOP = "      command: stop\n"
_CONTAINER_THAT_STARTS_ETCD = """\
    - name: etcd-peers.service
      command: start
      content: |
        [Service]
        ExecStartPre=/usr/bin/docker run --rm -v /etc/sysconfig/:/etc/sysconfig/ monsantoco/etcd-aws-cluster
        ExecStart=/usr/bin/systemctl start etcd2
"""
_CONTAINER_BEFORE_ETCD = """\
    - name: etcd-peers.service
      command: start
      content: |
        [Service]
        Type=oneshot
        RemainAfterExit=yes
        ExecStart=/usr/bin/docker run --rm -v /etc/sysconfig/:/etc/sysconfig/ monsantoco/etcd-aws-cluster
"""
_IN_DROP_INS = """\
      drop-ins:
        - name: 30-peers.conf
          content: |
            [Service]
            EnvironmentFile=/etc/sysconfig/etcd-peers
"""
_IN_WRITE_FILES = """\
  - path: /etc/systemd/system/etcd2.service.d/30-peers.conf
    content: |
      [Service]
      EnvironmentFile=/etc/sysconfig/etcd-peers
"""
_REQUIRES_CONTAINER = """\
        - name: 40-order.conf
          content: |
            [Unit]
            Requires=etcd-peers.service
            After=etcd-peers.service
"""

WITH_CONTAINER = {
    "write_files-stop": _START + _ETCD + _STOP + _CONTAINER_THAT_STARTS_ETCD + _OTHER_FILES + _IN_WRITE_FILES,
    "write_files-no-stop": _START + _CONTAINER_THAT_STARTS_ETCD + _OTHER_FILES + _IN_WRITE_FILES,
    "drop-ins-stop": _START + _ETCD + _STOP + _IN_DROP_INS + _CONTAINER_THAT_STARTS_ETCD + _OTHER_FILES,
    "drop-ins-no-stop": (
        _START + _CONTAINER_BEFORE_ETCD + _ETCD + "      command: start\n" + _IN_DROP_INS + _REQUIRES_CONTAINER
    ),
}
"""By the place of the old drop-in, and by whether etcd's unit has ``command: stop``."""


def add_files(config, lines):
    if "write_files:\n" in config:
        return config.replace("write_files:\n", lines)
    return config + lines


def remove_container(config):
    config = config.replace(_CONTAINER_THAT_STARTS_ETCD, "").replace(_CONTAINER_BEFORE_ETCD, "")
    return re.sub(r" *Requires=etcd-peers\.service\n", "", config)


def remove_old_drop_in(config):
    config = config.replace(_IN_WRITE_FILES, "")
    _key, _, drop_in = _IN_DROP_INS.partition("\n")
    return config.replace(drop_in, "")


def start_etcd(config):
    entry = f"{_ETCD}      command: start\n"
    if _ETCD in config:
        return config.replace(_ETCD + _STOP, entry)
    return config.replace(_START, _START + entry)


def converted(config, lines=attach_guide.COREOS_FILES, *, forget=None):
    """Return the config with the agent's lines and the three edits, except for the edit ``forget``."""
    config = add_files(config, lines)
    for edit in (remove_container, remove_old_drop_in, start_etcd):
        if edit is not forget:
            config = edit(config)
    return config
