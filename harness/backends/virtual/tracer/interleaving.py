"""The fault ``interleave``: holds the threads of a node briefly at many *places*, so that they overtake each other.

A place is a source line that the harness has chosen (``code_sites.py``), or one side of a system call by one thread.
Two rules share the time between places that run a thousand times a second, and places that run once:

* Each hold puts the node in *debt* for a multiple of its length. A visit is held only if the debt is shorter than the
  time for which the place has waited for that visit, so rare places come first. A busy place that has been passed over
  may add more debt the next time, so that it gets its turn too.
* After a visit a busy place *rests*, the longer the more places there are. A resting line has no breakpoint.
"""

from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass
from random import Random

from harness.backends.virtual.kernel.machine import Machine
from harness.backends.virtual.kernel.tracee import Thread, Waiting
from harness.backends.virtual.kernel.x86_64 import NUMBERS
from harness.backends.virtual.tracer.breakpoints import Breakpoints, Sites
from harness.backends.virtual.tracer.faults import Injection
from nemesis.faults.interleave import CALL, HOLDS, PLACES, named_places
from nemesis.port import Evidence, Parameter

SHORTEST_SHARE = 1 / 30
"""Of ``longest_ns``. The lengths of the holds are log-uniform."""
DEBT_PER_HOLD = 3
"""So threads are held for about a third of the time."""
MOST_DEBT = 4
DEBT_PER_TURN = 0.5
"""For each visit that was passed over, up to half of ``MOST_DEBT``."""
LONGEST_REST = 16
"""These three are multiples of ``longest_ns``."""
VISITS_PER_HOLD = 4
"""How many visits the rests allow in ``longest_ns``. Each costs a trap."""
PLACES_REPORTED = 64
GO_MONITOR_NS = 11_000_000
"""Go's monitor thread polls the network in place of a thread that has been busy for 10 ms."""

_FUTEX = NUMBERS["futex"]
_ON_DESCRIPTORS = ("write", "writev", "pwrite64", "pwritev", "sendto", "sendmsg", "fsync", "fdatasync", "ftruncate")
_ON_PATHS = ("rename", "renameat", "renameat2", "unlink", "unlinkat")
_CALLS = {NUMBERS[name]: name for name in ("futex", *_ON_DESCRIPTORS, *_ON_PATHS)}


@dataclass
class _Place:
    name: str
    awake_ns: int
    """When its last rest ended, or will end."""
    passed_over: int = 0
    """The visits since it last held a thread."""


def interleave(
    machine: Machine, params: Mapping[str, Parameter], seed: int, breakpoints: Breakpoints, sites: Sites
) -> Injection:
    """Like the faults in ``faults.py``. It has no effect on a node that already has this fault."""
    if machine.interleaving is not None:
        return
    interleaving = machine.interleaving = Interleaving(machine, params, seed, has_lines=any(sites.values()))
    breakpoints.interleave(machine, sites)
    yield {"interleaves": True}
    machine.interleaving = None
    breakpoints.interleave(machine, {})
    yield interleaving.end()


class Interleaving:
    """One fault on one node."""

    def __init__(self, machine: Machine, params: Mapping[str, Parameter], seed: int, *, has_lines: bool) -> None:
        self._machine = machine
        self._scheduler = machine.scheduler
        self._longest_ns = int(params["longest_ns"])
        self._share = float(params["share"])
        self._only = named_places(params)
        self._skips_futexes = has_lines and not self._only
        """Lines show more locks than futexes do, and the futexes of Go and the JVM are mostly their runtime's."""
        self._random = Random(f"{seed}/{machine.name}")
        self._began_ns = self._scheduler.now
        self._debt_ends_ns = self._began_ns
        self._places: dict[Hashable, _Place] = {}
        self._ignored_calls: set[Hashable] = set()
        self._held: list[Thread] = []
        self._holds = 0
        self._longest_wait_ns: dict[str, int] = {}
        """For each place that has held a thread, by its name."""
        self._is_over = False

    def at_line(self, thread: Thread, site: str, key: Hashable, rearm: Callable[[], None]) -> Waiting:
        """The thread has hit a breakpoint, which stays away until ``rearm`` is called."""
        place = self._places.setdefault(key, _Place(site, self._began_ns))
        # A Go thread keeps its processor at a line. Without a free one, no other goroutine could run.
        is_go = thread.process.monitor is not None
        others_can_run = not is_go or len(self._held) + 1 < self._machine.virtual.processors
        length_ns = self._visit(place, others_can_run)
        self._scheduler.at(place.awake_ns, self._unless_over, rearm)
        if length_ns:
            yield from self._hold(thread, length_ns)

    def at_call(self, thread: Thread, number: int, first_argument: int, *, returns: bool) -> Waiting:
        """The thread begins a system call, or else ``returns`` from it."""
        name = _CALLS.get(number)
        if name is None or (number == _FUTEX and self._skips_futexes):
            return
        key = (thread.tid, number, first_argument if name in _ON_DESCRIPTORS else 0, returns)
        if key in self._ignored_calls:
            return
        if key not in self._places:
            is_chosen = CALL + name in self._only if self._only else self._random.random() < self._share
            if not is_chosen:
                self._ignored_calls.add(key)
                return
            self._places[key] = _Place(CALL + name, self._began_ns)
        place = self._places[key]
        if self._scheduler.now >= place.awake_ns and (length_ns := self._visit(place, others_can_run=True)):
            yield from self._hold(thread, length_ns)

    def end(self) -> Evidence:
        """Release all threads. The evidence names the rarest places first."""
        self._is_over = True
        for thread in list(self._held):
            self._release(thread)
        rarest_first = sorted(self._longest_wait_ns, key=lambda name: -self._longest_wait_ns[name])
        return {HOLDS: self._holds, PLACES: rarest_first[:PLACES_REPORTED]}

    def _visit(self, place: _Place, others_can_run: bool) -> int:
        """Begin the place's rest. Returns for how long to hold the thread, which may be 0."""
        now_ns = self._scheduler.now
        waited_ns = now_ns - place.awake_ns
        debt_ns = self._debt_ends_ns - now_ns
        length_ns = 0
        bonus_ns = self._longest_ns * min(DEBT_PER_TURN * place.passed_over, MOST_DEBT / 2)
        is_affordable = debt_ns <= min(waited_ns + bonus_ns, MOST_DEBT * self._longest_ns)
        place.passed_over += 1
        if is_affordable and others_can_run and len(self._machine.threads()) > len(self._held) + 1:
            length_ns = int(self._longest_ns * SHORTEST_SHARE ** self._random.random())
            self._debt_ends_ns = max(self._debt_ends_ns, now_ns) + DEBT_PER_HOLD * length_ns
            self._holds += 1
            place.passed_over = 0
            self._longest_wait_ns[place.name] = max(waited_ns, self._longest_wait_ns.get(place.name, 0))
        period_ns = self._longest_ns * min(len(self._places) / VISITS_PER_HOLD, LONGEST_REST)
        rest_ns = int(2 * self._random.random() * max(0, period_ns - waited_ns))
        place.awake_ns = now_ns + length_ns + rest_ns
        return length_ns

    def _hold(self, thread: Thread, length_ns: int) -> Waiting:
        scheduler = self._scheduler
        self._held.append(thread)
        thread.held += 1
        self._machine.holds_changed()
        scheduler.at(scheduler.now + length_ns, self._unless_over, lambda: self._release(thread))
        if thread.process.monitor is not None:  # it hands the held thread's work, and its timers, to another one
            scheduler.wake_monitor(thread.process)
            scheduler.at(scheduler.now + GO_MONITOR_NS, scheduler.wake_monitor, thread.process)
        scheduler.runnable.append(thread)
        yield

    def _release(self, thread: Thread) -> None:
        self._held.remove(thread)
        thread.held -= 1
        self._machine.holds_changed()

    def _unless_over(self, action: Callable[[], None]) -> None:
        if not self._is_over:
            action()
