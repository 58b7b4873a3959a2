"""The tracer's side of breakpoints on source lines. It knows only file offsets; ``code_sites.py`` maps them to lines.

A breakpoint replaces one byte in a process's memory. A hit takes no virtual time, lets no other thread run and is not logged,
so it cannot change a run. Coverage breakpoints fire once per run, survey breakpoints (which find candidate triggers) once per
node, and watched breakpoints (armed triggers) every time. A breakpoint that is no longer needed stays until it is hit.
"""

import os
import signal
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
from weakref import WeakKeyDictionary

from harness.backends.virtual.machine import Machine
from harness.backends.virtual.messages import Binary, BreakpointOffsets
from harness.backends.virtual.tracee import ALL_CHILDREN, SINGLESTEP, Process, Thread, Waiting, ptrace
from harness.backends.virtual.x86_64 import BREAKPOINT, INSTRUCTION, PAGE

TRAPPED = signal.SIGTRAP << 8 | 0x7F
"""The status of the ptrace stop after a breakpoint or a single step."""


class Image:
    """The breakpoints that one binary should have, by their offsets in its file."""

    def __init__(self, points: BreakpointOffsets) -> None:
        self.key, self.original, self.loader = points.table, points.original, points.loader
        self.uncovered = set(points.cover)
        self.watched = points.watch
        self.survey(points.survey)

    def survey(self, offsets: Collection[int]) -> None:
        self.unsurveyed: dict[int, set[int]] = defaultdict(lambda: set(offsets))

    def wanted(self, node: int) -> set[int]:
        return {*self.uncovered, *self.unsurveyed[node], *self.watched, *self.loader}


class Mapping(NamedTuple):
    """An image's code in a process, at the addresses ``start`` to ``end``. An address is the file offset plus ``bias``."""

    start: int
    end: int
    bias: int
    image: Image


class Breakpoints:
    def __init__(self) -> None:
        self.nodes: list[Machine] = []
        self.request_offsets: Callable[[Binary], BreakpointOffsets | None] = lambda binary: None
        """Asks the harness about a binary that the run has not used before."""
        self._known: dict[tuple[str, str, int, int], Image | None] = {}
        self._images: dict[str, Image] = {}
        self._mappings: WeakKeyDictionary[Process, list[Mapping]] = WeakKeyDictionary()
        self._covered: list[tuple[str, int]] = []
        self._surveyed: list[tuple[int, int, str, int]] = []

    # -- called by the harness, which identifies each binary by the key of its line table

    def watch(self, watched: dict[str, dict[int, tuple[str, ...]]]) -> None:
        """For each binary: offset -> the kinds of event to report there."""
        for process, mapping in self._all_mappings():
            _write(process, mapping, watched[mapping.image.key].keys() - mapping.image.watched.keys())
        for key, image in self._images.items():
            image.watched = watched[key]

    def survey(self, offsets: dict[str, list[int]]) -> None:
        for key, image in self._images.items():
            image.survey(offsets[key])
        self._renew()

    def take_surveyed(self) -> list[tuple[int, int, str, int]]:
        """Time, node, binary and offset of each hit since the last call."""
        hits, self._surveyed = self._surveyed, []
        return hits

    def take_covered(self, wanted: dict[str, list[int]]) -> list[tuple[str, int]]:
        """Binary and offset of each hit since the last call. From now on, only the ``wanted`` offsets need coverage."""
        for key, offsets in wanted.items():
            image = self._images[key]
            dropped = image.uncovered.difference(offsets)
            image.uncovered -= dropped
            for process, mapping in self._all_mappings() if dropped else ():
                if mapping.image is image:
                    _write(process, mapping, (), dropped - image.wanted(process.machine.number))
        hits, self._covered = self._covered, []
        return hits

    def remove_all(self) -> None:
        for process, mapping in self._all_mappings():
            _write(process, mapping, (), mapping.image.original)

    def _renew(self) -> None:
        for process, mapping in self._all_mappings():
            wanted = mapping.image.wanted(process.machine.number)
            _write(process, mapping, wanted, mapping.image.original.keys() - wanted)

    # -- for the supervisor

    def executed(self, process: Process) -> None:
        self._mappings[process] = []
        self._plant_new(process)

    def on_trap(self, thread: Thread, before_waiting: Callable[[Thread], object]) -> Waiting:
        """Handle a SIGTRAP. Returns 0 if it was a breakpoint and the thread can continue, or else the status of its stop."""
        thread.load_registers()
        process, node, scheduler = thread.process, thread.machine.number, thread.machine.scheduler
        address = thread.registers[INSTRUCTION] - 1
        mapping = next((one for one in self._mappings_of(process) if one.start <= address < one.end), None)
        if mapping is None or (offset := address - mapping.bias) not in mapping.image.original:
            return TRAPPED
        image = mapping.image
        thread.registers[INSTRUCTION] = address
        thread.store_registers()
        if offset in image.unsurveyed[node]:
            image.unsurveyed[node].remove(offset)
            self._surveyed.append((scheduler.now, node, image.key, offset))
        if offset in image.uncovered:
            image.uncovered.remove(offset)
            self._covered.append((image.key, offset))
            for other, same in self._all_mappings() if offset not in image.watched else ():
                if same.image is image and offset not in image.unsurveyed[other.machine.number]:
                    _write(other, same, (), (offset,))
        if offset in image.loader:
            self._plant_new(process)
        for kind in image.watched.get(offset, ()):
            scheduler.report(node, kind)
        if scheduler.events and offset in image.watched:
            before_waiting(thread)
            scheduler.suspended = thread
            yield
        thread.write(address, bytes([image.original[offset]]))
        if offset not in image.watched and offset not in image.loader:
            return 0
        ptrace(SINGLESTEP, thread.tid, None, None)
        status = os.waitpid(thread.tid, ALL_CHILDREN)[1]
        _write(process, mapping, (offset,))
        return 0 if status == TRAPPED else status

    # -- finding the code of processes

    def _all_mappings(self) -> Iterator[tuple[Process, Mapping]]:
        return ((one, mapping) for node in self.nodes for one in node.processes for mapping in self._mappings_of(one))

    def _mappings_of(self, process: Process) -> list[Mapping]:
        if process not in self._mappings:  # a forked process, which has inherited its parent's breakpoints
            self._mappings[process] = self._scan(process)
        return self._mappings[process]

    def _plant_new(self, process: Process) -> None:
        before, self._mappings[process] = self._mappings[process], self._scan(process)
        for mapping in self._mappings[process]:
            if mapping not in before:
                _write(process, mapping, mapping.image.wanted(process.machine.number))

    def _scan(self, process: Process) -> list[Mapping]:
        """Find the mapped binaries that get breakpoints; none if the executable itself is excluded. Files are opened through
        /proc, because the node may have its own root directory."""
        if process.machine.number < 0:
            return []
        proc, found = f"/proc/{process.threads[0].tid}", []
        with suppress(OSError):
            program, root = str(Path(proc, "exe").readlink()), str(Path(proc, "root").readlink()).rstrip("/")
            for line in Path(proc, "maps").read_bytes().splitlines() if self._image(proc, program, program) else ():
                if b" r-xp " in line and b" /" in line:
                    span, _, offset, _, _, path = os.fsdecode(line).split(maxsplit=5)
                    if image := self._image(proc, path if path == program else path.removeprefix(root), program):
                        start, end = (int(part, 16) for part in span.split("-"))
                        found.append(Mapping(start, end, start - int(offset, 16), image))
        return found

    def _image(self, proc: str, path: str, program: str) -> Image | None:
        file = Path(f"{proc}/exe" if path == program else f"{proc}/root{path}")
        try:
            status = file.stat()
        except OSError:
            return None
        key = (path, program, status.st_size, status.st_ctime_ns)
        if key not in self._known:
            points = self.request_offsets(Binary(str(file), f"{proc}/root", *key))
            self._known[key] = points and self._images.setdefault(points.table, Image(points))
        return self._known[key]


def _write(process: Process, mapping: Mapping, planted: Iterable[int], removed: Iterable[int] = ()) -> None:
    """Set and remove breakpoints with one write per page, for speed. Each written page becomes a private copy."""
    start, end, bias, image = mapping
    for ordered, original in ((sorted(removed), image.original), (sorted(planted), None)):
        index, last = bisect_left(ordered, start - bias), bisect_left(ordered, end - bias)
        with suppress(OSError):  # the process is dying
            while index < last:
                first = ordered[index]
                offsets = ordered[index : bisect_left(ordered, (first + bias | PAGE - 1) + 1 - bias, index, last)]
                index += len(offsets)
                code = bytearray(before := os.pread(process.memory, offsets[-1] + 1 - first, first + bias))
                for offset in offsets if code else ():
                    code[offset - first] = BREAKPOINT if original is None else original[offset]
                if code != before:
                    os.pwrite(process.memory, code, first + bias)
