"""The log of a run's system calls, used to check determinism: two runs are identical if their logs are equal.

A row holds the virtual time, the node, the thread, the call and its result. Each write and send adds a row with the
checksum of its bytes. Reads of the host's files are not logged.
"""

import hashlib
import struct
from collections import Counter
from collections.abc import Iterator
from itertools import starmap, takewhile, zip_longest
from pathlib import Path
from typing import NamedTuple

from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.kernel.x86_64 import NAMES
from nemesis.faults.messages import CLIENTS

FILE = Path("trace", "calls.bin")
ROW = struct.Struct("<qiiiq")
_ROWS_PER_READ = 4096

# Pseudo call numbers: a checksum of written bytes, a delivered signal, a process exit,
# a thread preempted in a busy loop.
DATA = -1
SIGNAL = -2
EXIT = -3
SPIN = -4

_NOT_CALLS = {
    DATA: "write or send of bytes with checksum",
    SIGNAL: "delivery of signal",
    EXIT: "exit with code",
    SPIN: "spin in a loop of length",
}
NO_RESULT = -(2**63)
"""The result that is logged when the kernel executed the call and the tracer did not inspect its return value."""


class Row(NamedTuple):
    time_ns: int
    node: int
    thread: int
    call: int
    result: int

    def __str__(self) -> str:
        name = "the clients" if self.node == CLIENTS else f"n{self.node + 1}"
        separator = " " if self.call in _NOT_CALLS else " = "
        result = "" if self.result == NO_RESULT else f"{separator}{self.result}"
        call = _NOT_CALLS.get(self.call) or NAMES.get(self.call, str(self.call))
        return f"{call}{result} in thread {self.thread} of {name}"


class CallLog:
    def __init__(self, directory: Path) -> None:
        self.rows: list[tuple[int, int, int, int, int]] = []
        self.count = 0
        (directory / FILE).parent.mkdir(exist_ok=True)
        self._file = (directory / FILE).open("wb", buffering=0)
        self._digest = hashlib.sha256()

    def add(self, time_ns: int, thread: Thread, kind: int, value: int) -> None:
        self.rows.append((time_ns, thread.machine.number, thread.tid, kind, value))

    def calls_since(self, thread: Thread, time_ns: int) -> set[int]:
        """The numbers of the thread's calls since that time, as far as they have not been flushed."""
        return {call for at_ns, _, tid, call, _ in self.rows if tid == thread.tid and at_ns >= time_ns and call >= 0}

    def flush(self) -> None:
        data = b"".join(starmap(ROW.pack, self.rows))
        self.count += len(self.rows)
        self.rows.clear()
        self._digest.update(data)
        self._file.write(data)

    def digest(self) -> str:
        self.flush()
        return self._digest.hexdigest()[:32]


def _rows(directory: Path) -> Iterator[Row]:
    with (directory / FILE).open("rb") as file:
        while data := file.read(ROW.size * _ROWS_PER_READ):
            whole_rows = data[: len(data) - len(data) % ROW.size]
            yield from map(Row._make, ROW.iter_unpack(whole_rows))


def count_rows(directory: Path) -> int:
    return (directory / FILE).stat().st_size // ROW.size


def count_calls(directory: Path, from_ns: int, until_ns: int) -> Counter[str]:
    """How often the nodes made each system call in that interval of the record's clock."""
    rows = (row for row in _rows(directory) if from_ns <= row.time_ns < until_ns)
    return Counter(NAMES.get(row.call, str(row.call)) for row in rows if row.node != CLIENTS and row.call >= 0)


def first_difference(first: Path, second: Path) -> str:
    """Describe where the runs in these directories diverge, and the likely cause. Returns "" if they are identical."""
    if not (first / FILE).exists() or not (second / FILE).exists():
        return f"the first differing call is unknown, because a run has no {FILE}"
    spins: dict[int, Row] = {}
    for number, (one, other) in enumerate(zip_longest(_rows(first), _rows(second)), 1):
        spins |= {row.node: row for row in (one, other) if row is not None and row.call == SPIN}
        if one != other:
            cause = _likely_cause(one, other, spins)
            return f"call {number:,} was {one or 'missing'}, and then {other or 'missing'}. {cause}"
    return ""


def are_equal_until(first: Path, second: Path, time_ns: int) -> bool:
    """Whether both runs have made the same calls up to that time on the record's clock."""
    if not (first / FILE).exists() or not (second / FILE).exists():
        return False
    for one, other in zip_longest(_rows(first), _rows(second)):
        if all(row is None or row.time_ns > time_ns for row in (one, other)):
            return True
        if one != other:
            return False
    return True


def count_equal_calls(first: Path, second: Path) -> int:
    """The number of calls before the first difference, or before the end of the shorter log."""
    pairs = zip(_rows(first), _rows(second), strict=False)
    return sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], pairs))


def _likely_cause(one: Row | None, other: Row | None, spins: dict[int, Row]) -> str:
    """``spins``: node -> its latest SPIN row."""
    if one is None or other is None:
        return "One run was stopped earlier."
    spin = spins.get(one.node) or spins.get(other.node)
    if spin:
        return (
            f"Thread {spin.thread} of that node was stopped in a loop without system calls. If the loop counts its "
            "rounds, the count depends on real time."
        )
    only_time_differs = one._replace(time_ns=other.time_ns) == other
    only_result_differs = one._replace(result=other.result) == other
    if only_time_differs:
        return (
            f"Only the time differs, by {abs(one.time_ns - other.time_ns):,} ns: the program read its clock more "
            "often in one run. It may have read something from the host, or have run with another environment."
        )
    if only_result_differs and one.node == CLIENTS:
        return (
            "A client sent or got other data. If that depends on memory addresses, it repeats only with the same "
            "environment variables and the same files in the directories that it imports from."
        )
    if only_result_differs:
        return (
            "The same call had other data. The program probably read something from the host: a file that has "
            "changed, the listing of /tmp, or hardware random numbers."
        )
    return "The program took another path. Check whether its files, libraries or environment have changed."
