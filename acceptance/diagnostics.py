"""Collects the evidence for one step into a file, within a time limit."""

import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial

from acceptance.evidence import Evidence, Source
from acceptance.leftovers import Leftovers
from acceptance.run_folder import RunFolder, utc_time
from acceptance.waiting import run_with_time_limit

_TIME_LIMIT_S = 60
_LOG_INTERVAL_S = 5
"""A rollback can delete a log group within seconds of its function's error."""
_STATE_INTERVAL_S = 30
_LOOK_BACK_S = 300
"""The cause of a failure may precede its step."""


class StepDiagnostics:
    """Keeps the newest content of each section, also after its source has been deleted or has begun to fail."""

    def __init__(self, evidence: Evidence, leftovers: Leftovers, folder: RunFolder, file_name: str) -> None:
        self._evidence = evidence
        self._leftovers = leftovers
        self._folder = folder
        self._file_name = file_name

        self._began_at = time.time()
        self._log_sources = evidence.log_sources(self._began_at - _LOOK_BACK_S)
        self._all_sources = {**evidence.state_sources(self._began_at - _LOOK_BACK_S), **self._log_sources}
        self._sections_by_source: dict[str, dict[str, str]] = {name: {} for name in self._all_sources}
        self._errors_by_source: dict[str, str] = {}
        self._has_step_ended = threading.Event()
        self._lock = threading.Lock()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Collect periodically during a first deployment, whose rollback deletes the functions and their logs."""
        threading.Thread(target=self._watch, daemon=True).start()
        try:
            yield
        finally:
            with self._lock:
                self._has_step_ended.set()

    def save_failure(self, failure: str) -> None:
        """Collect once more, and save everything with the step's error."""
        self._collect(self._all_sources)
        with self._lock:
            self._save(failure)

    def _watch(self) -> None:
        state_due_at = time.monotonic()
        while not self._has_step_ended.wait(_LOG_INTERVAL_S):
            if not self._may_roll_back():
                continue

            if time.monotonic() < state_due_at:
                self._collect(self._log_sources)
            else:
                self._collect(self._all_sources)
                self._leftovers.observe()
                state_due_at = time.monotonic() + _STATE_INTERVAL_S

            with self._lock:
                if not self._has_step_ended.is_set():
                    self._save("It is still running.")

    def _may_roll_back(self) -> bool:
        with suppress(Exception):
            return self._evidence.is_in_first_deployment()
        return True

    def _collect(self, sources: Mapping[str, Source]) -> None:
        reads = {name: partial(self._read, name, source) for name, source in sources.items()}
        errors = run_with_time_limit(reads, _TIME_LIMIT_S)
        with self._lock:
            for name in sources:
                self._errors_by_source.pop(name, None)
            self._errors_by_source |= errors

    def _read(self, name: str, source: Source) -> None:
        for title, lines in source():
            if lines:
                with self._lock:
                    self._sections_by_source[name][title] = "\n".join([f"-- {title}, read at {utc_time()}", *lines])

    def _save(self, outcome: str) -> None:
        paragraphs = [f"== The step, which began at {utc_time(self._began_at)} UTC", outcome.rstrip()]
        for name, sections in self._sections_by_source.items():
            paragraphs += [f"== {name}", *sections.values()]
            if error := self._errors_by_source.get(name):
                paragraphs.append(f"The last attempt to read this failed: {error}")
            elif not sections:
                paragraphs.append("Nothing was found.")
        self._folder.save(self._file_name, "\n\n".join(paragraphs) + "\n")
