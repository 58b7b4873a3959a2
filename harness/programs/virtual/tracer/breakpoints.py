"""The tracer's side of breakpoints on source lines. It knows only file offsets; ``code_sites.py`` maps them to lines.

A breakpoint replaces one byte in a process's memory. A hit takes no virtual time, lets no other thread run and is not
logged, so it cannot change a run. Coverage breakpoints fire once per run, survey breakpoints (which find candidate
triggers) once per node, and watched breakpoints (armed triggers) every time. A breakpoint that is no longer needed
stays until it is hit. Only the fault ``interleave`` (``interleaving.py``) may hold a thread at a breakpoint by itself.

In a JVM the byte is the flag of a probe (``java_agent.py``), and not an instruction.
"""

import os
import signal
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from weakref import WeakKeyDictionary

from harness.programs.virtual.kernel.code_mappings import Image, Mapping, write_breakpoints
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import ALL_CHILDREN, SINGLESTEP, Process, Thread, Waiting, ptrace
from harness.programs.virtual.kernel.x86_64 import ARGUMENTS, INSTRUCTION
from harness.programs.virtual.questions import Binary, BreakpointOffsets, CoverageHit, SurveyHit
from harness.programs.virtual.runtimes.java_agent import PROBE_HIT, JavaAgent
from harness.programs.virtual.runtimes.record import Runtimes

TRAPPED = signal.SIGTRAP << 8 | 0x7F
"""The status of the ptrace stop after a breakpoint or a single step."""
HANDLED = 0
"""In place of a status: the trap was the tracer's own, and the thread can continue."""
Sites = dict[str, dict[int, str]]
"""For each binary: offset -> the name of its site."""


class Breakpoints:
    def __init__(self, runtimes: Runtimes) -> None:
        self.nodes: list[Machine] = []
        self.request_offsets: Callable[[Binary], BreakpointOffsets | None] = lambda binary: None
        """Asks the harness about a binary that the run has not used before."""
        self._known: dict[tuple[str, str, int, int], Image | None] = {}
        """The harness's answers, by a binary's path, program, size and time of change."""
        self._images: dict[str, Image] = {}
        self.java = JavaAgent(self._images, runtimes)
        self._mappings: WeakKeyDictionary[Process, list[Mapping]] = WeakKeyDictionary()
        self._covered: list[CoverageHit] = []
        self._surveyed: list[SurveyHit] = []

    # -- called by the harness, which identifies each binary by the key of its line table

    def watch(self, watched: dict[str, dict[int, tuple[str, ...]]]) -> None:
        """For each binary: offset -> the kinds of event to report there."""
        for process, mapping in self._all_mappings():
            write_breakpoints(process, mapping, watched[mapping.image.key].keys() - mapping.image.watched.keys())
        for key, image in self._images.items():
            image.watched = watched[key]

    def survey(self, offsets: dict[str, list[int]]) -> None:
        mappings = list(self._all_mappings())
        before = [mapping.image.wanted(process.machine.number) for process, mapping in mappings]
        for key, image in self._images.items():
            image.survey(offsets[key])
        for (process, mapping), planted in zip(mappings, before, strict=True):
            wanted = mapping.image.wanted(process.machine.number)
            write_breakpoints(process, mapping, wanted - planted, planted - wanted)

    def take_surveyed(self) -> list[SurveyHit]:
        """The hits since the last call."""
        hits, self._surveyed = self._surveyed, []
        return hits

    def take_covered(self, wanted: dict[str, list[int]]) -> list[CoverageHit]:
        """The hits since the last call. From now on, only the ``wanted`` offsets need coverage."""
        for key, offsets in wanted.items():
            image = self._images[key]
            dropped = image.uncovered.difference(offsets)
            image.uncovered -= dropped
            for process, mapping in self._all_mappings():
                if dropped and mapping.image is image:
                    write_breakpoints(process, mapping, removed=dropped - image.wanted(process.machine.number))
        hits, self._covered = self._covered, []
        return hits

    def remove_all(self) -> None:
        for process, mapping in self._all_mappings():
            write_breakpoints(process, mapping, removed=mapping.image.original)

    # -- for the fault ``interleave``

    def interleave(self, node: Machine, sites: Sites) -> None:
        """Replace the lines at which the node's threads may be held."""
        for key, image in self._images.items():
            dropped = image.interleaved[node.number]
            image.interleaved[node.number] = dict(sites.get(key, {}))
            unneeded = [offset for offset in dropped if not image.is_wanted(offset, node.number)]
            self._write_on(node, image, planted=sites.get(key, ()), removed=unneeded)

    def _rearm(self, node: Machine, image: Image, offset: int, site: str) -> None:
        image.interleaved[node.number][offset] = site
        self._write_on(node, image, planted=[offset])

    def _write_on(self, node: Machine, image: Image, planted: Collection[int], removed: Collection[int] = ()) -> None:
        for process in node.processes:
            for mapping in self._mappings_of(process):
                if mapping.image is image:
                    write_breakpoints(process, mapping, planted, removed)

    # -- for the supervisor

    def executed(self, process: Process) -> None:
        self.java.executed(process)
        self._mappings[process] = []
        if not process.from_hook:  # a health check is not the system's code
            self._plant_new(process)

    def has_own_code(self, process: Process) -> bool:
        return any(self._may_be_own_code(mapping) for mapping in self._mappings_of(process))

    def locate(self, process: Process, address: int) -> CoverageHit | None:
        """The binary and offset of an address, if the binary has some of the system's own code."""
        for mapping in self._mappings_of(process):
            if mapping.start <= address < mapping.end and self._may_be_own_code(mapping):
                return CoverageHit(mapping.image.key, address - mapping.bias)
        return None

    @staticmethod
    def _may_be_own_code(mapping: Mapping) -> bool:
        return bool(mapping.image.original) and not mapping.image.loader

    def on_trap(self, thread: Thread, before_waiting: Callable[[Thread], object]) -> Waiting:
        """Handle a SIGTRAP. Returns ``HANDLED``, or the status of a stop that the caller must handle.

        ``before_waiting`` is called if the thread is about to be suspended for a trigger.
        """
        thread.load_registers()
        request = self.java.request_of(thread)
        if request is None:
            return (yield from self._on_breakpoint(thread, before_waiting))
        if request == PROBE_HIT:
            return (yield from self._on_probe(thread, before_waiting))
        self.java.replace_class(thread)
        return HANDLED

    def _on_breakpoint(self, thread: Thread, before_waiting: Callable[[Thread], object]) -> Waiting:
        address = thread.registers[INSTRUCTION] - 1  # the thread has executed the one-byte breakpoint
        mapping = self._mapping_at(thread.process, address)
        if mapping is None:
            return TRAPPED
        image = mapping.image
        offset = address - mapping.bias
        thread.registers[INSTRUCTION] = address
        thread.store_registers()
        if offset in image.loader:  # the process may have loaded a library
            self._plant_new(thread.process)
        yield from self._hit(thread, image, offset, before_waiting)
        thread.write(address, bytes([image.original[offset]]))
        if not image.is_wanted(offset, thread.machine.number):  # during a stall, it may have become wanted again
            return HANDLED
        # The breakpoint stays: execute the original instruction, and then set it again.
        ptrace(SINGLESTEP, thread.tid, None, None)
        _, status = os.waitpid(thread.tid, ALL_CHILDREN)
        write_breakpoints(thread.process, mapping, [offset])
        return HANDLED if status == TRAPPED else status

    def _on_probe(self, thread: Thread, before_waiting: Callable[[Thread], object]) -> Waiting:
        flag_address = thread.registers[ARGUMENTS[0]]
        mapping = self._mapping_at(thread.process, flag_address)
        if mapping is None:
            return TRAPPED
        offset = flag_address - mapping.bias
        yield from self._hit(thread, mapping.image, offset, before_waiting)
        if not mapping.image.is_wanted(offset, thread.machine.number):
            thread.write(flag_address, b"\0")
        return HANDLED

    def _hit(self, thread: Thread, image: Image, offset: int, before_waiting: Callable[[Thread], object]) -> Waiting:
        """Record a hit. If it is a watched event, suspend the thread until the harness has seen it."""
        node = thread.machine.number
        scheduler = thread.machine.scheduler
        if offset in image.unsurveyed[node]:
            image.unsurveyed[node].remove(offset)
            self._surveyed.append(SurveyHit(scheduler.now, node, image.key, offset))
        if offset in image.uncovered:
            image.uncovered.remove(offset)
            self._covered.append(CoverageHit(image.key, offset))
            self._remove_where_unneeded(image, offset)
        for kind in image.watched.get(offset, ()):
            scheduler.report(node, kind)
        if scheduler.events and offset in image.watched:
            before_waiting(thread)
            scheduler.suspended = thread
            yield
        site = image.interleaved[node].pop(offset, None)
        interleaving = thread.machine.interleaving
        if site is not None and interleaving is not None:
            before_waiting(thread)
            rearm = partial(self._rearm, thread.machine, image, offset, site)
            yield from interleaving.at_line(thread, site, (image.key, offset), rearm)

    def _remove_where_unneeded(self, image: Image, offset: int) -> None:
        for process, mapping in self._all_mappings():
            if mapping.image is image and not image.is_wanted(offset, process.machine.number):
                write_breakpoints(process, mapping, removed=[offset])

    # -- finding the code of processes

    def _all_mappings(self) -> Iterator[tuple[Process, Mapping]]:
        for node in self.nodes:
            for process in node.processes:
                for mapping in self._mappings_of(process):
                    yield process, mapping

    def _mappings_of(self, process: Process) -> list[Mapping]:
        if process not in self._mappings:  # a forked process, which has inherited its parent's breakpoints
            self._mappings[process] = self._scan(process)
        return self._mappings[process] + self.java.mappings(process)

    def _mapping_at(self, process: Process, address: int) -> Mapping | None:
        """The mapping that can have a breakpoint at this address."""
        for mapping in self._mappings_of(process):
            if mapping.start <= address < mapping.end and address - mapping.bias in mapping.image.original:
                return mapping
        return None

    def _plant_new(self, process: Process) -> None:
        before = self._mappings[process]
        self._mappings[process] = self._scan(process)
        for mapping in self._mappings[process]:
            if mapping not in before:
                write_breakpoints(process, mapping, mapping.image.wanted(process.machine.number))

    def _scan(self, process: Process) -> list[Mapping]:
        """Find the mapped binaries that get breakpoints; none if the executable itself is excluded.

        Files are opened through /proc, because the node may have its own root directory.
        """
        if not process.machine.is_node or process.program in process.machine.trust.trusted:
            return []
        proc = f"/proc/{process.threads[0].tid}"
        found = []
        with suppress(OSError):
            program = str(Path(proc, "exe").readlink())
            root = str(Path(proc, "root").readlink()).rstrip("/")
            if self._image(proc, program, program) is None:
                return []
            for line in Path(proc, "maps").read_bytes().splitlines():
                if b" r-xp " not in line or b" /" not in line:
                    continue
                # For example: 00400000-00452000 r-xp 00000000 08:02 173521 /usr/bin/server
                span, _, offset, _, _, path = os.fsdecode(line).split(maxsplit=5)
                image = self._image(proc, path if path == program else path.removeprefix(root), program)
                if image is not None:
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
            self._known[key] = None if points is None else self._images.setdefault(points.table, Image(points))
        return self._known[key]
