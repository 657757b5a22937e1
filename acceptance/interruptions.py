"""Decides what a signal interrupts: any signal ends a step, but only Ctrl-C ends a clean-up."""

import signal
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager

_REASONS: Mapping[int, str] = {
    signal.SIGINT: "Ctrl-C",
    signal.SIGTERM: "SIGTERM",
    signal.SIGHUP: "a closed terminal or pipe",
}


class Interruptions:
    """Outside :meth:`allowed`, a signal is only recorded, so it cannot make the run skip its report or its clean-up.

    Attributes:
        reason: What has interrupted the run, if anything.
    """

    def __init__(self) -> None:
        self.reason: str | None = None
        self._raising_signals: set[int] = set()

    @contextmanager
    def handling_signals(self) -> Iterator[None]:
        """Handle the signals. One that is ignored, as SIGHUP is under nohup, stays ignored."""
        with ExitStack() as stack:
            for number in _REASONS:
                if signal.getsignal(number) != signal.SIG_IGN:
                    previous_handler = signal.signal(number, self._handle)
                    stack.callback(signal.signal, number, previous_handler)
            yield

    @contextmanager
    def allowed(self, *, is_clean_up: bool) -> Iterator[None]:
        """Let signals raise KeyboardInterrupt in a step."""
        try:
            self._raising_signals = {signal.SIGINT} if is_clean_up else set(_REASONS)
            if self.reason and not is_clean_up:
                raise KeyboardInterrupt
            yield
        finally:
            self._raising_signals = set()

    def _handle(self, number: int, _frame: object) -> None:
        self.reason = self.reason or _REASONS[number]  # Ctrl-C also ends tee, which closes the pipe
        if number in self._raising_signals:
            # The other signals often come twice, from the kernel and from the shell or make.
            self._raising_signals = {signal.SIGINT}
            raise KeyboardInterrupt
