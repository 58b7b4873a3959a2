"""The record of a run's language runtimes: their versions, and which of the tracer's patches they have."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

GO = "Go"
JVM = "JVM"
NEWEST_TESTED = {GO: (1, 26), JVM: (25,)}
"""Raise these, and the table in docs/reference/virtual.md, once ``test_runtimes.py`` passes with a newer release."""

BUSY_LOOPS = "busy loops"
SOCKET_CALLS = "socket calls"
FUTEX_CALLS = "futex calls"
LINE_PROBES = "line probes"
_WITHOUT_PATCH = {
    BUSY_LOOPS: "a goroutine that polls can stop the run with exit code 2",
    SOCKET_CALLS: "reads and writes are slower",
    FUTEX_CALLS: "thread wake-ups are slower",
    LINE_PROBES: "there is no line coverage, and no fault can wait for a line",
}
_IF_UNTESTED = {
    GO: "patches to its runtime may be wrong, so confirm any crash of the runtime with --backend boxes",
    JVM: "some classes may have no lines, and you should confirm any crash of the JVM with --backend boxes",
}


@dataclass
class Runtime:
    """The runtime of one executable."""

    name: str
    version: str
    """Empty if unknown."""
    patches: dict[str, bool] = field(default_factory=dict)
    """Each patch that the program needs -> whether it applied."""

    @property
    def applied(self) -> list[str]:
        return [patch for patch, applied in self.patches.items() if applied]

    @property
    def not_applied(self) -> list[str]:
        return [patch for patch, applied in self.patches.items() if not applied]

    def notes(self, program: str) -> Iterator[str]:
        """What the user should know, with its consequence."""
        newest = NEWEST_TESTED[self.name]
        release = _release(self.version)[: len(newest)]
        if not release:
            yield f"{program} has an unknown {self.name} version: {_IF_UNTESTED[self.name]}"
        elif release > newest:
            tested = ".".join(map(str, newest))
            yield (
                f"{program} has {self.name} {self.version}, and the newest tested version is {tested}: "
                f"{_IF_UNTESTED[self.name]}"
            )
        if self.not_applied:
            consequences = "; ".join(_WITHOUT_PATCH[patch] for patch in self.not_applied)
            missing = ", ".join(self.not_applied)
            yield f"the {self.name} runtime of {program} could not be patched for {missing}: {consequences}"


class Runtimes:
    """The runtimes of all programs that a run has executed."""

    def __init__(self) -> None:
        self._by_program: dict[str, Runtime] = {}

    def add(self, pid: int, runtime: Runtime) -> Runtime:
        """Record the runtime of a process. Returns the record that all processes of its executable share."""
        program = printable(executable(pid))
        if self._by_program.get(program, runtime).version != runtime.version:  # in another image, or after an upgrade
            program += f" ({runtime.version})"
        known = self._by_program.setdefault(program, runtime)
        known.patches |= dict.fromkeys(runtime.not_applied, False)
        return known

    def notes(self) -> list[str]:
        return [note for program, runtime in self._by_program.items() for note in runtime.notes(program)]

    def notes_about(self, pid: int) -> list[str]:
        """The notes about one process's runtime; none if the process has ended."""
        with suppress(OSError):
            program = printable(executable(pid))
            if program in self._by_program:
                return list(self._by_program[program].notes(program))
        return []

    def facts(self) -> dict[str, Any]:
        """The fields for env.json; none if no program has a known runtime."""
        records = {
            program: {
                "runtime": runtime.name,
                "version": runtime.version or "unknown",
                "patches_applied": runtime.applied,
                "patches_not_applied": runtime.not_applied,
            }
            for program, runtime in self._by_program.items()
        }
        return {"runtimes": records, "runtime_notes": self.notes()} if records else {}


def executable(pid: int) -> str:
    """The path of a process's program, as the process itself sees it."""
    root = str(Path(f"/proc/{pid}/root").readlink()).rstrip("/")
    path = str(Path(f"/proc/{pid}/exe").readlink())
    return path.removeprefix(root) if path.startswith(f"{root}/") else path


def printable(text: str) -> str:
    """Paths and versions come from the system under test, and go to JSON files and terminals."""
    decoded = os.fsencode(text).decode(errors="replace")
    return "".join(character if character.isprintable() else "?" for character in decoded)


def _release(version: str) -> tuple[int, ...]:
    """(1, 22, 3) for 1.22.3 and for 1.22.3-custom; empty if the text does not begin with a number."""
    numbers = re.match(r"[0-9]+(\.[0-9]+)*", version)
    return tuple(map(int, numbers[0].split("."))) if numbers else ()
