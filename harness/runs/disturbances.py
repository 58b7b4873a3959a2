"""Collects the signs that something outside a run has interfered with it.

A sign is no proof: a system may stop itself too. ``execute.py`` therefore repeats a run that has one and did not pass.
"""

import errno
import os
from collections.abc import Iterable
from pathlib import Path

from harness.backends.contract import Backend, HasProcesses
from harness.backends.exits import KILL_NOTE, fatal_signal
from harness.host.files import is_disk_full
from harness.runs.watchdog import TICK_S
from nemesis.backend_interface import Evidence

NO_SPACE = tuple(os.strerror(number) for number in (errno.ENOSPC, errno.EDQUOT))
_TICKS_PER_LOOK = round(1 / TICK_S)


def blames_full_disk(errors: Iterable[str]) -> bool:
    return any(words in error for error in errors for words in NO_SPACE)


class Disturbances:
    def __init__(self, directory: Path, *, deterministic: bool) -> None:
        self.sign = ""
        """The first sign, as a clause."""
        self.disk_was_full = False
        self._directory = directory
        self._deterministic = deterministic
        self._senders: set[str] = set()
        """The nodes whose programs have sent a fatal signal themselves."""
        self._stopped: set[str] = set()
        self._ticks = 0

    def take_note(self, kind: str, names: tuple[str, ...], evidence: Evidence) -> None:
        """Look at a note of the run. A deterministic backend knows the origin of every signal, and needs no signs."""
        if self.sign or self._deterministic:
            return
        if kind == KILL_NOTE:
            self._senders.update(names)
        elif kind == "stopped":
            self.sign = f"the harness was suspended for {evidence['harness_ms'] / 1000:.1f} s"
        elif kind == "exit" and (name := fatal_signal(evidence.get("code"))):
            node, _, _ = names[0].partition(".")
            if node not in self._senders:
                self.sign = f"{names[0]} died of a {name} that the plan did not send"

    def look_around(self, backend: Backend) -> None:
        """Call this at each tick of the watchdog."""
        if is_disk_full(self._directory):
            self.disk_was_full = True
        self._ticks += 1
        if self._ticks % _TICKS_PER_LOOK or not isinstance(backend, HasProcesses):
            return
        stopped = backend.stopped_processes()
        if lasting := stopped & self._stopped:  # a single look may coincide with the start or end of a fault
            self.sign = self.sign or f"{min(lasting)} was stopped, and not by the plan"
        self._stopped = stopped
