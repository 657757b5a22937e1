"""The saved files of one run."""

import tempfile
import time
from contextlib import suppress
from pathlib import Path

from acceptance.masking import LineMasker, mask

REPORT = "report.txt"
LOG = "output.log"


def utc_time(seconds: float | None = None) -> str:
    """Return a time of day as all saved files show it. The default is now."""
    return time.strftime("%H:%M:%S", time.gmtime(seconds))


class RunFolder:
    """A new folder whose files are all masked. A failed write raises nothing, so a full disk cannot stop a clean-up.

    Args:
        link_name: The name of a link in ``parent`` that leads to the newest report of this kind of run.
    """

    def __init__(self, parent: Path, link_name: str) -> None:
        runs = parent / "runs"
        runs.mkdir(parents=True, exist_ok=True)
        self.path = Path(tempfile.mkdtemp(dir=runs, prefix=time.strftime("%Y-%m-%d-%H%M%S-", time.gmtime())))
        self._log_masker = LineMasker()

        link = parent / link_name
        link.unlink(missing_ok=True)
        link.symlink_to(self.path.relative_to(parent) / REPORT)

    def save(self, name: str, text: str) -> None:
        """Replace a file atomically."""
        unfinished = self.path / f".{name}"
        try:
            unfinished.write_text(mask(text), encoding="utf-8", errors="replace")
            unfinished.replace(self.path / name)
        except OSError as error:
            print(f"Warning: {name} was not saved: {error}")

    def remove(self, name: str) -> None:
        """Delete a file if it exists."""
        with suppress(OSError):
            (self.path / name).unlink()

    def log(self, line: str) -> None:
        """Append a line to the log."""
        masked = self._log_masker.mask(line)
        with suppress(OSError), (self.path / LOG).open("a", encoding="utf-8", errors="replace") as log:
            log.write(f"{utc_time()}  {masked}\n")
