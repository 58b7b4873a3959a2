"""Tells from the recorded activity how an agent's lines get out.

Its lines are *prompt* if the thread that prints them also sends, or hands the reply to another thread. They are *relayed*
if that thread only prints while others work, or if it prints for agents in other processes. A thread that does both may still
*buffer* its lines. Whenever the evidence is weak, the answer is the one that trusts the lines less.

A line from a buffer shows that its step came after the previous flush, and any write of several lines may be a flush. A
line from a `QueueListener`, `tee` or a main process shows only that the step came before it.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain, pairwise, permutations
from operator import itemgetter

from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.step_order.activity_timelines import (
    BEGINNING,
    NEVER,
    NEXT_INPUT,
    OUTPUTS,
    Process,
    Thread,
    Timelines,
)
from harness.record.activity import Act

HABIT_SHARE = 1 / 4
"""What follows this share of the prints is no accident, such as a wake at the release of a lock."""


@dataclass(eq=False)
class Printer:
    """All that was printed for one agent."""

    timelines: Timelines
    lines: dict[int, int] = field(default_factory=dict)
    """The moment of a write -> how many lines it has. Those that are no steps of this agent count too."""
    samples: list[int] = field(default_factory=list)
    """The writes that show its habits: those with a new step, and not only with repeats or recovered state."""
    new_votes: list[int] = field(default_factory=list)
    """Those of the samples that have a value."""
    new_steps: int = 0
    is_shared: bool = False
    """Whether one of its threads prints for another agent too."""
    neighbours: list[Printer] = field(default_factory=list)
    """Those of the other agents in its processes."""

    def add_new_step(self, step: Step, write: int) -> None:
        self.new_steps += 1
        if not self.samples or self.samples[-1] != write:
            self.samples.append(write)
        if step.value:
            self.new_votes.append(write)

    @cached_property
    def writes(self) -> list[int]:
        return sorted(self.lines)

    @cached_property
    def threads(self) -> dict[Process, set[Thread]]:
        threads = defaultdict(set)
        for thread in dict.fromkeys(map(self.timelines.thread_at, self.writes)):
            threads[thread.process].add(thread)
        return dict(threads)

    @property
    def is_thread(self) -> bool:
        """Whether the agent has threads of its own beside other agents. Its inputs may then be in memory, and unseen."""
        return bool(self.neighbours) and not self.is_shared

    def last_write(self, process: Process, before: int) -> int:
        """``BEGINNING`` unless it was in this process."""
        position = bisect_left(self.writes, min(before, process.end))
        is_own = position and self.timelines.thread_at(self.writes[position - 1]).process is process
        return self.writes[position - 1] if is_own else BEGINNING

    def is_answered(self, write: int) -> bool:
        """Whether its thread sends something before it turns to its next input."""
        thread = self.timelines.thread_at(write)
        return thread.has(OUTPUTS, write, thread.first(NEXT_INPUT, write))

    def is_held_back(self, write: int) -> bool:
        """Whether it may be a flush: it has several lines, or neither follows an input nor leads to a reply."""
        if self.lines[write] > 1:
            return True
        if write in self._answered_samples or self.is_thread or self.is_answered(write):
            return False
        process = self.timelines.thread_at(write).process
        return not process.has((Act.RECEIVE, Act.SYNC), process.last((Act.REST,), write), write)

    @cached_property
    def _answered_samples(self) -> set[int]:
        return set(filter(self.is_answered, self.samples))

    @property
    def answered_writes(self) -> int:
        return len(self._answered_samples)

    @property
    def held_back_writes(self) -> int:
        answered = self._answered_samples
        suspects = [write for write in self.samples if write not in answered or self.lines[write] > 1]
        return sum(map(self.is_held_back, suspects))

    @cached_property
    def has_batches(self) -> bool:
        """Whether it has ever written several lines at once."""
        return any(self.lines[write] > 1 for write in self.samples)

    @cached_property
    def prints_in_runs(self) -> bool:
        """Whether it has ever printed two steps with no input and no store between them."""
        processes = (
            (self.timelines.thread_at(later).process, earlier, later) for earlier, later in pairwise(self.samples)
        )
        inputs = (Act.RECEIVE, Act.STORE)
        return self.has_batches or any(
            process.start < earlier and not process.has(inputs, earlier, later) for process, earlier, later in processes
        )

    @cached_property
    def is_relayed(self) -> bool:
        others = (other for process in self.threads for other in process.life.processes if other is not process)
        if self.is_shared and any(other.has((Act.SEND, Act.PASS)) for other in others):
            return True
        threads = {thread for threads in self.threads.values() for thread in threads}
        if any(thread.has((Act.SEND,)) or thread.syncs_after_input for thread in threads):
            return False
        if not self.is_elsewhere and not any(map(_has_colleagues, threads)):
            return False
        # Of several replies to one thread, only the first wakes it.
        rivals = self.neighbours if self.is_thread else []
        return sum(printer.answered_writes for printer in (self, *rivals)) <= HABIT_SHARE * len(self.samples)

    @cached_property
    def is_elsewhere(self) -> bool:
        """Whether a node that receives, but sends nothing, prints for agents on other nodes."""
        listens = any(process.life.has((Act.RECEIVE,)) for process in self.threads)
        is_mute = not any(process.life.has((Act.SEND, Act.PASS, Act.WAKE)) for process in self.threads)
        return self.is_shared and listens and is_mute and len(self.timelines.lives) > 1


class Printers:
    """Agents of one kind run the same code, so their habits are counted together."""

    def __init__(
        self, timelines: Timelines, moments: dict[Step, int], lines_per_write: Counter[tuple[int, int]]
    ) -> None:
        """``lines_per_write`` counts all that was printed, by process id and time."""
        self.of: dict[str, Printer] = defaultdict(lambda: Printer(timelines))
        agents: dict[Thread, set[str]] = defaultdict(set)
        seen = set()
        for step, moment in sorted(moments.items(), key=itemgetter(1)):
            printer = self.of[step.agent]
            printer.lines[moment] = lines_per_write[step.line.pid, step.time_ns] or 1  # a cut line is not among them
            identity = (step.agent, step.instance, step.ballot, step.value)
            if identity not in seen:
                printer.add_new_step(step, moment)
                seen.add(identity)
        for agent, printer in self.of.items():
            for thread in chain(*printer.threads.values()):
                agents[thread].add(agent)
        for names in agents.values():
            for name in names:
                self.of[name].is_shared |= len(names) > 1
        for one, other in permutations(self.of.values(), 2):
            if not one.threads.keys().isdisjoint(other.threads):
                one.neighbours.append(other)
        self.threads = set(agents)
        self._prompt = [printer for printer in self.of.values() if not printer.is_relayed]
        self._prompt_writes = sum(len(printer.samples) for printer in self._prompt)
        self.has_relays = len(self._prompt) < len(self.of)
        self._timelines = timelines

    @cached_property
    def buffer_lines(self) -> bool:
        return sum(printer.held_back_writes for printer in self._prompt) > HABIT_SHARE * self._prompt_writes

    @cached_property
    def reply_at_once(self) -> bool:
        return 2 * sum(printer.answered_writes for printer in self._prompt) > self._prompt_writes

    def is_relayed(self, agent: str) -> bool:
        printer = self.of[agent]
        return printer.is_relayed if printer.writes else self.has_relays

    @cached_property
    def deferred_commit(self) -> Act | None:
        """The act with which their nodes commit, if most commits wait for a timer and then release the replies."""
        nodes = {thread.process.life.node for thread in self.threads}
        processes = [process for node in nodes for life in self._timelines.lives[node] for process in life.processes]
        commit = Act.SYNC if any(_commits_after_input(process, Act.SYNC) for process in processes) else Act.STORE
        kinds = Counter(
            self._is_deferred(process, moment)
            for process in processes
            for moment in _commits_after_input(process, commit)
        )
        return commit if kinds[True] > kinds[False] else None

    def _is_deferred(self, process: Process, commit: int) -> bool:
        request = process.last((Act.RECEIVE,), commit)
        put_aside = self._timelines.thread_at(request).first(NEXT_INPUT, request)
        releases_replies = process.has(process.sends, commit, process.first((Act.REST,), commit))
        return put_aside != NEVER and process.has((Act.REST,), put_aside, commit) and releases_replies


def _has_colleagues(thread: Thread) -> bool:
    """Whether another thread of its node is seen to do anything, and so may hand it lines."""
    return any(other is not thread for process in thread.process.life.processes for other in process.threads)


def _commits_after_input(process: Process, act: Act) -> list[int]:
    """Without those of its start."""
    first_input = process.first((Act.RECEIVE,), process.start - 1)
    return [moment for moment in process.moments[act] if moment > first_input]
