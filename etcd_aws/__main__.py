"""``etcd-aws``: operate a cluster from a laptop."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from .clock import SYSTEM_CLOCK, Clock


def main(arguments: Sequence[str] | None = None, clock: Clock = SYSTEM_CLOCK) -> int:
    """Run a command and return its exit code."""
    if arguments is None:
        arguments = sys.argv[1:]

    try:
        # Importing boto3 takes long enough for the operator to press Ctrl-C.
        from .cli import run_command  # noqa: PLC0415

        return run_command(arguments, clock)
    except KeyboardInterrupt:
        return 130  # as a shell reports SIGINT


if __name__ == "__main__":
    sys.exit(main())
