"""Finds what a thread, a process or a node did before or after a row of the recorded activity.

A *moment* is the number of a row, so moments are in order even where times are equal.
"""

import math
import sys
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable
from functools import cached_property
from itertools import accumulate, chain

from harness.record.activity import Act, Activities, Activity
from harness.record.log_lines import LogLine

BEGINNING = -1
NEVER = sys.maxsize
ENDS = (Act.EXIT, Act.CRASH)
OUTPUTS = (Act.SEND, Act.PASS, Act.WAKE)
DISK = (Act.STORE, Act.SYNC)
NEXT_INPUT = (Act.RECEIVE, Act.WAIT, Act.TIMED_WAIT)
"""A thread that does one of these has dealt with its last input."""
_DOINGS = (Act.PRINT, Act.RECEIVE, *OUTPUTS, *DISK)
ROUNDING_NS = 1000
"""How far the time of a line may be rounded down."""


class _Merged(dict[Iterable[Act], list[int]]):
    """Some acts -> all their moments in order, between ``BEGINNING`` and ``NEVER``. Each list is made on first use."""

    def __init__(self, by_act: dict[int, list[int]]) -> None:
        self._by_act = by_act

    def __missing__(self, acts: Iterable[Act]) -> list[int]:
        moments = [BEGINNING, NEVER]
        for act in acts:
            moments += self._by_act[act]
        moments.sort()
        self[acts] = moments
        return moments


class Timeline:
    """It must be complete before the first query."""

    def __init__(self) -> None:
        self.moments: dict[int, list[int]] = defaultdict(list)
        """By the kind of act."""
        self._merged = _Merged(self.moments)

    def first(self, acts: Iterable[Act], after: int) -> int:
        moments = self._merged[acts]
        return moments[bisect_right(moments, after)] if after < NEVER else NEVER

    def last(self, acts: Iterable[Act], before: int) -> int:
        moments = self._merged[acts]
        return moments[bisect_left(moments, before, 1) - 1]

    def has(self, acts: Iterable[Act], after: int = BEGINNING, before: int = NEVER) -> bool:
        moments = self._merged[acts]
        return after < before and moments[bisect_right(moments, after)] < before

    @cached_property
    def sends(self) -> tuple[Act, ...]:
        """How it sends its messages. Beside a network, pipes carry only such things as lines and wake-ups."""
        return (Act.SEND,) if self.moments[Act.SEND] else (Act.PASS,)


class Thread(Timeline):
    def __init__(self, process: Process) -> None:
        super().__init__()
        self.process = process

    @property
    def syncs_after_input(self) -> bool:
        """Such a thread takes steps, and does not merely print them."""
        return self.has((Act.SYNC,), self.process.first((Act.RECEIVE,), BEGINNING))

    @cached_property
    def stores_alone(self) -> bool:
        """Whether no other thread of its process stores anything."""
        return self.process.storers <= {self}

    def turns_away(self, after: int) -> int:
        """When it is done with what it was doing: it turns to its next input, or it has ended."""
        if (next_input := self.first(NEXT_INPUT, after)) != NEVER:
            return next_input
        last = self.last(Act, NEVER)
        has_ended = last != self.last((Act.SLEEP,), NEVER) and self.process.has((Act.REST,), last)
        return last if has_ended else NEVER


class Process(Timeline):
    rests = (Act.REST,)

    def __init__(self, life: Life, start: int) -> None:
        super().__init__()
        self.life = life
        self.start = start
        self.end = NEVER
        self.threads: list[Thread] = []

    @cached_property
    def storers(self) -> set[Thread]:
        """The threads that write or sync files, other than at its start."""
        first_input = self.first((Act.RECEIVE,), BEGINNING)
        return {thread for thread in self.threads if thread.has(DISK, first_input)}


class Life(Timeline):
    """A node, from its first process until it has none."""

    rests = (Act.NODE_REST,)

    def __init__(self, node: int, start: int) -> None:
        super().__init__()
        self.node = node
        self.start = start
        self.end = NEVER
        self.processes: list[Process] = []


class IdleTimes:
    """How long a process or a node has been at rest."""

    def __init__(self, timelines: Timelines, timeline: Process | Life) -> None:
        self._rests = timeline.moments[timeline.rests[0]]
        doings = sorted(chain(*[timeline.moments[act] for act in _DOINGS], [NEVER]))
        ends = [min(timeline.end, doings[bisect_right(doings, rest)]) for rest in self._rests]
        durations_ns = (
            timelines.time_ns(end) - timelines.time_ns(rest) for rest, end in zip(self._rests, ends, strict=True)
        )
        self._before_ns = list(accumulate(durations_ns, initial=0.0))
        """For each rest: the sum of those before it."""

    def between(self, after: int, before: int) -> float:
        """The sum of the rests that begin between these moments."""
        return self._before_ns[bisect_left(self._rests, before)] - self._before_ns[bisect_left(self._rests, after)]

    def last_rest_with(self, idle_ns: float, before: int) -> int:
        """The last rest that, with all others that begin before this moment, lasts longer than that."""
        total_ns = self._before_ns[bisect_left(self._rests, before)]
        position = bisect_left(self._before_ns, total_ns - idle_ns)
        return self._rests[position - 1] if position else BEGINNING


class Timelines:
    def __init__(self, rows: Activities, started_ns: int) -> None:
        self._times_ns = rows.times_ns
        self._kinds = rows.kinds
        self._started_ns = started_ns
        self.lives: dict[int, list[Life]] = defaultdict(list)
        """By the number of the node."""
        self._processes: dict[int, Process] = {}
        self._threads: dict[int, Thread] = {}
        self._prints: dict[int, tuple[list[int], list[int]]] = {}
        """By the id of the process: the moments of its writes, and their times."""
        self._idle_times: dict[Process | Life, IdleTimes] = {}
        self._thread_of_kind: dict[bytes, Thread] = {}
        alike: dict[bytes, list[int]] = defaultdict(list)
        for moment, kind in enumerate(rows.kinds):
            alike[kind].append(moment)
        for moments in alike.values():  # in the order of their first rows
            self._add(rows.at(moments[0]), moments)
        for timeline in (*self._processes.values(), *self._threads.values(), *chain(*self.lives.values())):
            for moments in timeline.moments.values():
                moments.sort()

    def _add(self, row: Activity, moments: list[int]) -> None:
        """Add all rows that differ from this one only in their times."""
        process = self._processes.get(row.pid) or self._add_process(row.node, row.pid, moments[0])
        process.moments[row.act] += moments
        process.life.moments[row.act] += moments
        if row.thread:
            thread = self._threads.get(row.thread) or self._add_thread(process, row.thread)
            thread.moments[row.act] += moments
            self._thread_of_kind[self._kinds[moments[0]]] = thread
        elif row.act in ENDS:
            process.end = moments[-1]
            if all(other.end != NEVER for other in process.life.processes):
                process.life.end = moments[-1]

    @property
    def is_complete(self) -> bool:
        """Whether the activity was recorded up to the end of the run."""
        return bool(self._kinds) and all(process.end != NEVER for process in self._processes.values())

    def _add_process(self, node: int, pid: int, moment: int) -> Process:
        lives = self.lives[node]
        if not lives or lives[-1].end != NEVER:
            lives.append(Life(node, moment))
        process = self._processes[pid] = Process(lives[-1], moment)
        lives[-1].processes.append(process)
        return process

    def _add_thread(self, process: Process, tid: int) -> Thread:
        thread = self._threads[tid] = Thread(process)
        process.threads.append(thread)
        return thread

    def time_ns(self, moment: int) -> float:
        """Since the start of the load, and rounded down as far as the time of a line can be."""
        if moment == BEGINNING:
            return -math.inf
        if moment == NEVER:
            return math.inf
        return self._times_ns[moment] - self._started_ns - ROUNDING_NS

    def rests_ns(self, node: int) -> list[int]:
        """The exact times at which the node became idle."""
        rests = (moment for life in self.lives.get(node, ()) for moment in life.moments[Act.NODE_REST])
        return [self._times_ns[moment] - self._started_ns for moment in rests]

    def idle_times(self, timeline: Process | Life) -> IdleTimes:
        if timeline not in self._idle_times:
            self._idle_times[timeline] = IdleTimes(self, timeline)
        return self._idle_times[timeline]

    def thread_at(self, moment: int) -> Thread:
        return self._thread_of_kind[self._kinds[moment]]

    def moment_of(self, line: LogLine) -> int | None:
        """The write that has printed the line. A line without a newline has the time of its process's end."""
        prints, times_ns = self._prints.get(line.pid) or self._add_prints(line.pid)
        position = bisect_right(times_ns, line.time_ns)
        return prints[position - 1] if position else None

    def _add_prints(self, pid: int) -> tuple[list[int], list[int]]:
        prints = self._processes[pid].moments[Act.PRINT] if pid in self._processes else []
        zero_ns = self._started_ns + ROUNDING_NS
        self._prints[pid] = prints, [self._times_ns[moment] - zero_ns for moment in prints]
        return self._prints[pid]

    def restart_after(self, process: Process) -> int:
        """When its node next starts a process."""
        processes = (one for life in self.lives[process.life.node] for one in life.processes)
        started = (one.start for one in processes if one.start > process.end and one.start != one.end)
        return min(started, default=NEVER)
