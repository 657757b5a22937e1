"""``python -m tests.explorer``, from the root of the repository."""

import sys

from tests.explorer.cli import main

if __name__ == "__main__":
    sys.exit(main())
