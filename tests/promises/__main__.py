"""``python -m tests.promises VERSION``: write down what a release promises. See CONTRIBUTING.md."""

import sys

from tests.promises.comparison import record

if __name__ == "__main__":
    record(sys.argv[1])
