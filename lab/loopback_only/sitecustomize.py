"""Refuses connections and name lookups beyond loopback. Python runs this at start if its folder is in PYTHONPATH."""

import atexit
import errno
import gc
import ipaddress
import os
import socket
import sys
import time

_SENDS = frozenset({"socket.connect", "socket.sendto", "socket.sendmsg"})
_LOOKUPS = frozenset({"socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"})


def is_loopback(host: object) -> bool:
    """Whether a name or an address is certain to be this machine's loopback interface."""
    text = host.decode(errors="replace") if isinstance(host, bytes) else str(host)
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return text == "localhost"
    return (getattr(address, "ipv4_mapped", None) or address).is_loopback


def check(event: str, arguments: tuple[object, ...]) -> None:
    """Raise the error of a machine without a network if an audit event would leave loopback."""
    if event in _SENDS:
        sender, address = arguments
        is_ip = getattr(sender, "family", None) in {socket.AF_INET, socket.AF_INET6}
        if is_ip and isinstance(address, tuple) and not is_loopback(address[0]):
            raise OSError(errno.ENETUNREACH, f"the lab reaches only loopback, not {address[0]}")
    elif event in _LOOKUPS and arguments[0] is not None and not is_loopback(arguments[0]):
        raise socket.gaierror(socket.EAI_NONAME, f"the lab resolves only localhost, not {arguments[0]!r}")


def drop_if_cut_off(event: str, arguments: tuple[object, ...]) -> None:
    """Let a connection time out if the folder ``LAB_CUT_OFF`` has a file with the name of its address."""
    if event != "socket.connect":
        return
    sender, address = arguments
    if isinstance(address, tuple) and os.access(f"{os.environ['LAB_CUT_OFF']}/{address[0]}", os.F_OK):
        time.sleep(getattr(sender, "timeout", None) or 0)
        raise TimeoutError("timed out")


def collect_less_garbage() -> None:
    """Keep the garbage collector from scanning boto3's API models again and again, and once more at exit.

    A lab starts hundreds of short processes, and Python runs only one ``sitecustomize`` in each.
    """
    gc.set_threshold(50_000)
    atexit.register(gc.freeze)


# pip is the one exception: `cdk synth` runs it to install the functions' packages, by their checksums.
if __name__ == "sitecustomize" and sys.orig_argv[1:3] != ["-m", "pip"]:
    collect_less_garbage()
    sys.addaudithook(check)
    if "LAB_CUT_OFF" in os.environ:
        sys.addaudithook(drop_if_cut_off)
