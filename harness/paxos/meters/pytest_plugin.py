"""Records the outcome of each test, and the probed lines that it has executed.

``unit_tests`` copies this file into a folder beside the request, so it imports nothing of the tested revision.
"""

import inspect
import json
import os
import sys
import time
from pathlib import Path
from types import FrameType
from typing import Any

SETTINGS = "settings.json"
OUTCOMES = "outcomes.jsonl"
OUT_OF_TIME = "out-of-time"
WAITING_SHARE = 1 / 3
"""Tests that mostly wait are charged this share of their real time."""


def pytest_configure(config: Any) -> None:
    folder = Path(__file__).parent
    config.pluginmanager.register(_Recorder(folder, **json.loads((folder / SETTINGS).read_text())))


def reason(output: str) -> str:
    """The first line that pytest marks as the error, or else the last line."""
    lines = output.strip().splitlines() or ["no message"]
    errors = (line.removeprefix("E ") for line in lines if line.startswith("E "))
    return next(errors, lines[-1]).strip()


class _Recorder:
    def __init__(self, folder: Path, marks_file: str, first: str, allowed_s: float, watched: list[str]) -> None:
        self._folder = folder
        self._marks_file = marks_file
        self._first = first
        self._allowed_s = allowed_s
        self._watched = set(watched)
        self._entered_watched = False
        self._example = ""
        self._began_s = time.monotonic()
        self._session: Any = None
        self._outcome: dict[str, str] = {}

    def pytest_collection_finish(self, session: Any) -> None:
        self._session = session
        session.items.sort(key=lambda item: item.nodeid != self._first)

    def pytest_collectreport(self, report: Any) -> None:
        if report.failed:
            self._record({"test": report.nodeid, "failure": reason(report.longreprtext)})

    def pytest_runtest_logstart(self) -> None:
        self._entered_watched = False
        self._example = ""
        if self._watched:
            sys.settrace(self._note_call)

    def _note_call(self, frame: FrameType, _event: str, _argument: object) -> None:
        is_function = frame.f_code.co_flags & inspect.CO_OPTIMIZED  # unlike the body of a module or a class
        if is_function and frame.f_code.co_filename in self._watched:
            self._entered_watched = True
            sys.settrace(None)

    def pytest_runtest_makereport(self, call: Any) -> None:
        """Hypothesis adds the example to the exception as a note."""
        if call.excinfo and not self._example:
            self._example = "\n".join(getattr(call.excinfo.value, "__notes__", ()))

    def pytest_runtest_logreport(self, report: Any) -> None:
        if report.failed:
            self._outcome.setdefault("failure", reason(report.longreprtext))
        if report.failed or (report.passed and report.when == "call"):
            self._outcome["test"] = report.nodeid

    def pytest_runtest_logfinish(self, nodeid: str) -> None:
        """Until now, the test may have patched the clock or the file system."""
        if self._watched:
            sys.settrace(None)
        if self._outcome:
            self._record({**self._outcome, "example": self._example, "entered_watched": self._entered_watched})
        self._outcome = {}
        processor_s = sum(os.times()[:4])
        waited_s = WAITING_SHARE * (time.monotonic() - self._began_s)
        if max(processor_s, waited_s) > self._allowed_s and nodeid != self._session.items[-1].nodeid:
            (self._folder / OUT_OF_TIME).touch()
            self._session.shouldstop = "the gate has no more time for these tests"

    def _record(self, outcome: dict[str, Any]) -> None:
        with (self._folder / OUTCOMES).open("a") as file:
            print(json.dumps({**outcome, "executed": self._take_marks()}), file=file)

    def _take_marks(self) -> list[int]:
        if not self._marks_file:
            return []
        with Path(self._marks_file).open("r+b") as file:
            marks = file.read()
            file.seek(0)
            file.write(bytes(len(marks)))
        return [index for index, mark in enumerate(marks) if mark]
