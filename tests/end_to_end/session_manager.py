"""Stands in for ``aws ssm start-session`` with port forwarding, because the lab has no Session Manager.

``make acceptance`` runs ``etcd-aws connect`` with the real one.
"""

import argparse
import os
import shlex
import socket
import sys
import threading
from contextlib import suppress
from pathlib import Path

import boto3


def install(folder: Path, aws: Path | str = "false") -> Path:
    """Put the programs that a tunnel needs into a folder. Other commands of the AWS CLI go to ``aws``."""
    folder.mkdir(exist_ok=True)
    pid_file = shlex.quote(str(folder / "pid"))
    this_program = shlex.join([sys.executable, __file__])
    forward = f'echo $$ >{pid_file}; exec {this_program} "${{@:3}}"'
    scripts = {
        "aws": f'if [ "$2" = start-session ]; then {forward}; fi\nexec {shlex.quote(str(aws))} "$@"',
        "session-manager-plugin": "",  # it only has to exist
    }
    for name, script in scripts.items():
        (folder / name).write_text(f"#!/bin/bash\n{script}\n")
        (folder / name).chmod(0o755)
    return folder


def is_open(folder: Path) -> bool:
    """Whether the last tunnel's process still runs."""
    pid = (folder / "pid").read_text().strip()
    return Path("/proc", pid).exists()


def _copy(source, target):
    with suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


def _parse_arguments():
    parser = argparse.ArgumentParser()
    for name in ("--target", "--parameters", "--region"):
        parser.add_argument(name, required=True)
    parser.add_argument("--document-name", required=True, choices=["AWS-StartPortForwardingSession"])
    return parser.parse_args()


def _private_address(instance_id):
    # This uses the lab's own keys, because the caller's role need not be allowed to describe instances.
    keys = {"aws_access_key_id": "etcd-aws-cluster-lab", "aws_secret_access_key": "lab"}
    ec2 = boto3.client("ec2", endpoint_url=os.environ["AWS_ENDPOINT_URL"], **keys)
    response = ec2.describe_instances(InstanceIds=[instance_id])
    return response["Reservations"][0]["Instances"][0]["PrivateIpAddress"]


def main():
    arguments = _parse_arguments()
    assignments = (parameter.split("=") for parameter in arguments.parameters.split(","))
    ports = {name: int(value) for name, value in assignments}
    address = _private_address(arguments.target)

    with socket.create_server(("127.0.0.1", ports["localPortNumber"])) as server, suppress(KeyboardInterrupt):
        while True:
            client, _ = server.accept()
            member = socket.create_connection((address, ports["portNumber"]))
            threading.Thread(target=_copy, args=(client, member), daemon=True).start()
            threading.Thread(target=_copy, args=(member, client), daemon=True).start()


if __name__ == "__main__":
    main()
