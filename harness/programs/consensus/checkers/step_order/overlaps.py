"""Tells from the recorded activity whether two steps of one agent can have been under way at once.

A program that takes a step, and turns to other requests while that waits for the disk, may print its lines in any order.
Then only a *rest* separates two steps: no thread runs or syncs. If steps also wait for timers, as with a group commit,
the rests must add up to more than a step waits.

A promise is broken only by a vote that was taken after it. So two lines of one acceptor are in order only if:

* one thread receives and prints, no other stores, and it has received something between them;
* with several threads, coroutines, asynchronous I/O or a writable mapping, the whole process was idle between them;
* with timers, it was idle between them for twice the longest such wait that the run shows.

A write through a mapping makes no system call, so one is assumed after each message. An acceptor in which no store is
seen may still keep its state elsewhere, so the same rules hold for it.
"""

from collections.abc import Iterable
from functools import cached_property
from itertools import filterfalse, islice

from harness.programs.consensus.checkers.step_order.activity_timelines import (
    BEGINNING,
    DISK,
    NEVER,
    NEXT_INPUT,
    Life,
    Process,
    Timelines,
)
from harness.programs.consensus.checkers.step_order.output_paths import Printer, Printers
from harness.record.activity import Act

TIMERS_PER_STEP = 2
"""A step may wait before its sync, and again after it. The run shows only one of those waits at a time."""
_RECEIVE = (Act.RECEIVE,)
_FIRST_ACTS = (Act.RECEIVE, Act.PASS, *DISK)
"""A receive that follows one of the others may be only the news that a sync has ended."""


class Overlaps:
    """The agents run the same code, so the habits of each count for all."""

    def __init__(self, timelines: Timelines, printers: Printers, *, recovers: bool) -> None:
        """``recovers``: whether the agents are declared to survive a restart, so that they must store somewhere."""
        self._recovers = recovers
        self._timelines = timelines
        self._printers = printers
        self._deferred: dict[int, bool] = {}

    # -- the order of two lines

    def separates(self, printer: Printer, earlier: int, later: int) -> bool:
        """Whether the request of a prompt line cannot have been under way at an earlier write of the same process."""
        thread = self._timelines.thread_at(later)
        if thread is self._timelines.thread_at(earlier):
            if self._prints_as_it_goes(printer, later):
                return True
            is_direct = self._is_straight(later) or not _stores_after_input(thread.process.life)
            if is_direct and not self._defers_votes and thread.has(_RECEIVE, earlier, later):
                return True
        return earlier < self._rest_before_request(later)

    def first_reply(self, write: int) -> int:
        """The first message that can have answered the step of a prompt line. A repeated request may finish first."""
        thread = self._timelines.thread_at(write)
        process = thread.process
        if self._is_straight(write) and not self._defers_votes:
            return thread.first(process.sends, thread.last(_RECEIVE, write))
        return process.first(process.sends, self._rest_before_request(write)) if self._may_overlap else NEVER

    def _rest_before_request(self, write: int) -> int:
        process = self._process_at(write)
        may_have_waited = self._defers_votes or self._is_deferred_line(write)
        timer_ns = self._longest_timer_ns if may_have_waited else 0
        return self._finished(process, process.last(process.rests, self._work_begins(write)), timer_ns)

    def separates_late_lines(self, earlier: int, later: int, drained: int) -> bool:
        """The same for lines from a queue or a buffer. Those from before the rest ``drained`` were printed sooner."""
        thread = self._timelines.thread_at(later)
        life = thread.process.life
        has_one_queue = thread is self._timelines.thread_at(earlier)
        works_one_by_one = self._works_one_by_one if _stores_after_input(life) else not self._recovers
        if has_one_queue and works_one_by_one:
            return True
        return earlier < self._finished(life, drained, self._longest_timer_of_nodes_ns)

    def finished_at_end(self, process: Process) -> int:
        """The steps that it took before this moment have all been printed."""
        if not self._may_overlap:
            return NEVER
        return self._finished(process, process.end, self._longest_timer_ns if self._defers_votes else 0)

    def finished_on_node(self, life: Life, rest: int) -> int:
        """The steps that it took before this moment were finished at that rest."""
        return self._finished(life, rest, self._longest_timer_of_nodes_ns)

    def _finished(self, timeline: Process | Life, until: int, timer_ns: float) -> int:
        """The last rest from which on it has been idle for longer than the timers of a step, up to ``until``."""
        if not timer_ns:
            return timeline.last(timeline.rests, min(until + 1, NEVER))
        return self._timelines.idle_times(timeline).last_rest_with(TIMERS_PER_STEP * timer_ns, until)

    # -- one line

    def _prints_as_it_goes(self, printer: Printer, write: int) -> bool:
        """Nothing comes between a step and its line in a thread that is an agent of its own."""
        thread = self._timelines.thread_at(write)
        process = thread.process
        if not process.has(_RECEIVE):
            return thread.has((Act.SYNC,), printer.writes[0]) or not process.has((Act.SYNC,), printer.writes[0])
        return printer.is_thread and (thread in process.storers or not _stores_after_input(process.life))

    def _work_begins(self, write: int) -> int:
        """The line, or the disk work that its thread has done for it."""
        thread = self._timelines.thread_at(write)
        return min(write, thread.first(DISK, thread.last(NEXT_INPUT, write + 1)))

    def _is_straight(self, moment: int) -> bool:
        """Whether one thread has received a request, and stored the step before it turned to anything else."""
        thread = self._timelines.thread_at(moment)
        if not thread.stores_alone:
            return False
        request = thread.last(NEXT_INPUT, moment)
        if request == BEGINNING or request != thread.last(_RECEIVE, moment):
            return False
        next_input = thread.first(NEXT_INPUT, moment)
        return next_input == NEVER or thread.has(DISK, request, next_input)

    def _is_deferred(self, timeline: Process | Life, moment: int) -> bool:
        """Whether a timer, and no message, has ended the rest before this line or commit."""
        if self._is_straight(moment):
            return False
        begins = self._work_begins(moment)
        rest = timeline.last(timeline.rests, begins)
        first_act = timeline.first(_FIRST_ACTS, rest)
        return first_act > begins or first_act != timeline.first(_RECEIVE, rest)

    def _timer_ns(self, timeline: Process | Life, moment: int) -> float:
        """How long it has been idle since its last input. The step has waited at least as long."""
        begins = self._work_begins(moment)
        request = timeline.last(_RECEIVE, timeline.last(timeline.rests, begins))
        return 0 if request == BEGINNING else self._timelines.idle_times(timeline).between(request, begins)

    # -- habits

    @cached_property
    def _votes(self) -> list[int]:
        """Promises are left out, because a candidate gives itself one whenever its timer runs out."""
        return sorted({write for printer in self._printers.of.values() for write in printer.new_votes})

    def _process_at(self, moment: int) -> Process:
        return self._timelines.thread_at(moment).process

    def _is_deferred_line(self, write: int) -> bool:
        if write not in self._deferred:
            self._deferred[write] = self._is_deferred(self._process_at(write), write)
        return self._deferred[write]

    @cached_property
    def _defers_votes(self) -> bool:
        """A leader's own votes may follow a timer in any program, but they are at most half of all."""
        prompt_votes = filterfalse(self._is_deferred_line, self._votes)
        half = (len(self._votes) + 1) // 2
        return len(list(islice(prompt_votes, half))) < half

    @cached_property
    def _longest_timer_ns(self) -> float:
        deferred = filter(self._is_deferred_line, self._votes)
        return max((self._timer_ns(self._process_at(write), write) for write in deferred), default=0)

    @cached_property
    def _lives(self) -> set[Life]:
        return {thread.process.life for thread in self._printers.threads}

    @cached_property
    def _commits(self) -> list[int]:
        return [moment for life in self._lives for moment in _after_first_input(life, DISK)]

    @cached_property
    def _longest_timer_of_nodes_ns(self) -> float:
        """A late line may hide that its step has waited, but the commits show it."""
        if self._works_one_by_one:
            return 0
        moments = [(self._process_at(moment).life, moment) for moment in (*self._votes, *self._commits)]
        return max((self._timer_ns(*pair) for pair in moments if self._is_deferred(*pair)), default=0)

    @cached_property
    def _may_overlap(self) -> bool:
        """Whether steps wait for the disk work of threads that print nothing, for timers, or for each other."""
        if not self._commits:
            return False
        voting = {thread.process for thread in set(map(self._timelines.thread_at, self._votes))}
        hands_over = any(not process.storers <= self._printers.threads for process in voting)
        return hands_over or self._defers_votes or self._shares_commits

    @cached_property
    def _shares_commits(self) -> bool:
        """Whether some agent has printed more new steps than its node has made writes to files."""
        for printer in self._printers.of.values():
            lives = {process.life for process in printer.threads}
            if 0 < sum(len(_after_first_input(life, (Act.STORE,))) for life in lives) < printer.new_steps:
                return True
        return False

    @cached_property
    def _works_one_by_one(self) -> bool:
        """Whether the threads that receive also store, each step at once and on its own."""
        threads = set(map(self._timelines.thread_at, self._commits))
        if self._shares_commits or not all(thread.has(_RECEIVE) for thread in threads):
            return False
        return 2 * sum(map(self._follows_own_input, self._commits)) >= len(self._commits)

    def _follows_own_input(self, moment: int) -> bool:
        thread = self._timelines.thread_at(moment)
        return thread.last(NEXT_INPUT, moment) == thread.last(_RECEIVE, moment)


def _stores_after_input(life: Life) -> bool:
    return life.has(DISK, life.first(_RECEIVE, BEGINNING))


def _after_first_input(life: Life, acts: Iterable[Act]) -> list[int]:
    first_input = life.first(_RECEIVE, BEGINNING)
    return [moment for act in acts for moment in life.moments[act] if moment > first_input]
