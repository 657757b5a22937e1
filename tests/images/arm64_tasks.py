"""Runs in the emulated Python: ``arm64_tasks.py FUNCTION ARGUMENT...`` prints the function's result as JSON."""

# ruff: noqa: PLC0415  # imports are slow under emulation, so each task has only its own

import ctypes
import importlib
import json
import os
import sys
import time
from datetime import timedelta
from pathlib import Path


def describe_platform():
    return [os.uname().machine, f"python{sys.version_info.major}.{sys.version_info.minor}"]


def load_libraries(bundle):
    """Load every native library. An import would skip an optional library that is named for another processor."""
    libraries = [*Path(bundle).rglob("*.so"), *Path(bundle).rglob("*.so.*")]
    for library in libraries:
        ctypes.CDLL(str(library))
    return [library.name for library in libraries]


def import_modules(*names):
    return [importlib.import_module(name).__file__ for name in names]


def import_handlers(*handlers):
    """Find each handler as Lambda does, and return the files of their modules."""
    files = []
    for handler in handlers:
        module_name, _, function_name = handler.rpartition(".")
        module = importlib.import_module(module_name)
        assert callable(getattr(module, function_name)), handler
        files.append(module.__file__)
    return files


def issue_certificate(request):
    """Create a CA, store and load it as the signer does, and return its certificate and a member's."""
    from etcd_aws_cluster.certificates import ca

    now = time.time()
    secret = ca.CaGeneration.new("orders", 1, now=now).to_text()
    authority = ca.CaGeneration.from_text(1, secret)
    subject = ca.member("i-1", "10.0.0.1")
    certificate = authority.issue(subject, ca.requested_key(request), valid_for=timedelta(days=1), now=now)
    return [ca.pem(authority.certificate), ca.pem(certificate)]


def read_snapshot(path):
    """Verify a snapshot's checksum, and return its content."""
    from etcd_aws_cluster.snapshot.mvcc import Database

    with Path(path).open("rb") as file:
        database = Database(file, verify_checksum=True)
        values = {key.decode(): value.decode() for key, value, _, _ in database.versions(lambda _: True)}
        return {"key_count": database.read_all().keys, "values": values}


if __name__ == "__main__":
    task, *arguments = sys.argv[1:]
    json.dump(globals()[task](*arguments), sys.stdout)
