"""The fault ``interleave``: holds the threads of a node briefly at many *places*, so that they overtake each other.

A place is a source line that the harness has chosen (``code_sites.py``), or one side of a system call by one thread.
Some places run a thousand times a second, and others once. A rate limit keeps the frequent ones from taking all holds:

* At first the fault holds nothing, and only records which places are frequent (*busy*).
* Each hold adds a multiple of its length to the node's *debt*, which time pays off. A rare place may hold a thread even
  if the debt is high, so a whole stretch of rare code gets holds. A busy place needs a low debt, but its limit rises
  each time that it is passed over.
* After a visit, a busy place is ignored for a while (it *rests*). With more places, rests are longer. A resting line has
  no breakpoint.

The place ``call:wake`` is used only if the fault names it, and has no rate limit.
"""

from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass
from random import Random

from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import Thread, Waiting
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.tracer.breakpoints import Breakpoints, Sites
from harness.programs.virtual.tracer.faults import Injection
from nemesis.backend_interface import Evidence, Parameter
from nemesis.faults.interleave import CALL, HOLDS, PLACES, WAKE, WATCHING, named_places

SHORTEST_SHARE = 1 / 30
"""The shortest hold, as a share of ``longest_ns``. The lengths of the holds are log-uniform."""
DEBT_PER_HOLD = 3
"""So threads are held for about a third of the time."""
RARE_SHORTEST_SHARE = 1 / 4
"""A rare place may get only one chance, so the hold must last until a request comes."""

# Multiples of ``longest_ns``.
RARE_DEBT = 20
BUSY_DEBT = 4
DEBT_PER_TURN = 0.5
LONGEST_REST = 16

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
    is_new: bool = True
    awake_ns: int = 0
    """When its last rest ended, or will end."""
    passed_over: int = 0
    """The visits since it last held a thread."""
    held_before_ns: int = 0
    """The length of all the node's holds up to its last visit."""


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
        self._watching_ns = 0 if self._only else WATCHING * self._longest_ns
        self._debt_ends_ns = self._began_ns
        self._places: dict[Hashable, _Place] = {}
        self._ignored_calls: set[Hashable] = set()
        self._calls_seen: set[int] = set()
        self._held: dict[int, Thread] = {}
        """By the number of the hold."""
        self._holds = 0
        self._held_ns = 0
        self._longest_wait_ns: dict[str, int] = {}
        """For each place that has held a thread, by its name."""
        self._is_over = False

    def at_line(self, thread: Thread, site: str, key: Hashable, rearm: Callable[[], None]) -> Waiting:
        """The thread has hit a breakpoint, which stays away until ``rearm`` is called."""
        place = self._places.setdefault(key, _Place(site))
        # A Go thread keeps its processor at a line, and the other goroutines need one.
        is_go = thread.process.monitor is not None
        workers = self._machine.virtual.processors if is_go else len(self._machine.threads())
        length_ns = self._visit(place, most_held=workers - 1)
        self._scheduler.at(place.awake_ns, self._unless_over, rearm)
        if length_ns:
            yield from self._hold(thread, length_ns)

    def at_call(self, thread: Thread, number: int, first_argument: int, *, returns: bool, result: int = 0) -> Waiting:
        """The thread begins a system call, or else ``returns`` from it."""
        if number == _FUTEX and result > 0 and WAKE in self._only:
            yield from self._after_wake(thread)
            return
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
            # Each new thread or connection would otherwise seem to run rare code.
            is_new = number not in self._calls_seen
            self._places[key] = _Place(CALL + name, is_new, self._scheduler.now, held_before_ns=self._held_ns)
            self._calls_seen.add(number)
        place = self._places[key]
        if self._scheduler.now < place.awake_ns:
            return
        if length_ns := self._visit(place, most_held=len(self._machine.threads()) - 1):
            yield from self._hold(thread, length_ns)

    def _after_wake(self, thread: Thread) -> Waiting:
        """Let the woken thread run first, as Linux often does. Otherwise it would rarely get the lock just released."""
        if self._random.random() < self._share:
            self._holds += 1
            self._longest_wait_ns[WAKE] = 0
            yield from self._hold(thread, int(self._longest_ns * SHORTEST_SHARE ** self._random.random()))

    def end(self) -> Evidence:
        """Release all threads. The evidence names the rarest places first."""
        self._is_over = True
        for hold in list(self._held):
            self._release(hold)
        rarest_first = sorted(self._longest_wait_ns, key=lambda name: -self._longest_wait_ns[name])
        return {HOLDS: self._holds, PLACES: rarest_first[:PLACES_REPORTED]}

    def _visit(self, place: _Place, most_held: int) -> int:
        """Begin the place's rest. Returns for how long to hold the thread, which may be 0."""
        now_ns = self._scheduler.now
        is_watching = now_ns < self._began_ns + self._watching_ns
        if place.is_new:
            waited_ns = now_ns - self._began_ns
        else:  # holds delay every place, and must not make a busy one seem rare
            waited_ns = now_ns - place.awake_ns - (self._held_ns - place.held_before_ns)
        is_rare = waited_ns >= WATCHING * self._longest_ns
        length_ns = 0
        if not is_watching and self._may_hold(place, most_held, is_rare=is_rare):
            shortest_share = RARE_SHORTEST_SHARE if is_rare else SHORTEST_SHARE
            length_ns = int(self._longest_ns * shortest_share ** self._random.random())
            self._count_hold(place, length_ns, waited_ns)
            if len(self._held) >= most_held:
                self._release(next(iter(self._held)))
        else:
            place.passed_over += 1
        period_ns = self._longest_ns * min(len(self._places) / VISITS_PER_HOLD, LONGEST_REST)
        rest_ns = 0 if is_rare else int(2 * self._random.random() * period_ns)
        place.is_new = False
        place.awake_ns = now_ns + length_ns + rest_ns
        place.held_before_ns = self._held_ns
        return length_ns

    def _may_hold(self, place: _Place, most_held: int, *, is_rare: bool) -> bool:
        """A rare place may take the turn of the thread that has been held longest."""
        has_room = most_held > (0 if is_rare else len(self._held))
        most_debt = RARE_DEBT if is_rare else min(DEBT_PER_TURN * place.passed_over, BUSY_DEBT)
        if is_rare and not self._only:  # so that the first places of a long stretch do not take all the time
            most_debt *= self._random.random()
        return has_room and self._debt_ends_ns - self._scheduler.now <= most_debt * self._longest_ns

    def _count_hold(self, place: _Place, length_ns: int, waited_ns: int) -> None:
        self._debt_ends_ns = max(self._debt_ends_ns, self._scheduler.now) + DEBT_PER_HOLD * length_ns
        self._holds += 1
        self._held_ns += length_ns
        self._longest_wait_ns[place.name] = max(waited_ns, self._longest_wait_ns.get(place.name, 0))
        place.passed_over = 0

    def _hold(self, thread: Thread, length_ns: int) -> Waiting:
        scheduler = self._scheduler
        self._held[self._holds] = thread
        thread.held += 1
        self._machine.holds.changed()
        scheduler.at(scheduler.now + length_ns, self._release, self._holds)
        if thread.process.monitor is not None:  # it hands the held thread's work, and its timers, to another one
            scheduler.wake_monitor(thread.process)
            scheduler.at(scheduler.now + GO_MONITOR_NS, scheduler.wake_monitor, thread.process)
        scheduler.runnable.append(thread)
        yield

    def _release(self, hold: int) -> None:
        thread = self._held.pop(hold, None)
        if thread is not None:
            thread.held -= 1
            self._machine.holds.changed()

    def _unless_over(self, action: Callable[[], None]) -> None:
        if not self._is_over:
            action()
