"""The uncertainty that remains if the activity of the nodes was recorded.

A prompt line is printed before its reply, so it dates its step. A relayed line shows only its agent's own order. A *rest*
separates what came before it from what came after: all threads wait, so none is between a step and its line.

A restart between two lines also proves their order, and so does a value that was submitted after the promise. Lines
from a queue or a buffer keep their order if the acceptor stores each step on its own, or if it stores nothing and does
not restart. Otherwise the queue must also have been empty between them.

A crash puts a step in doubt in these cases:

* It was printed, but may not have been stored; unless the acceptor has finished it, and has sent something since. A
  heartbeat from another thread does not count while the step is under way.
* It may have been stored, but was not printed; unless the acceptor was idle, and had written nothing since its last
  line. If its steps overlap, none may have been under way. Such a step counts only after the restart.
* Its line may have been in a queue or a buffer; unless the whole node was idle, and its printer was waiting for the
  next line.

The same goes for `submitted`: a value is invalid if it is learned before that line, unless the line may have been late
or lost.
"""

import math
from collections.abc import Iterator, Sequence
from functools import cache, cached_property

from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Step
from harness.programs.consensus.checkers.step_order.activity_timelines import (
    BEGINNING,
    DISK,
    NEVER,
    NEXT_INPUT,
    OUTPUTS,
    Life,
    Process,
    Timelines,
)
from harness.programs.consensus.checkers.step_order.output_paths import Printer, Printers
from harness.programs.consensus.checkers.step_order.overlaps import Overlaps
from harness.programs.consensus.checkers.step_order.uncertainty import Cause, Gap, Uncertainty
from harness.record.activity import Act

_REST = (Act.REST,)
_NODE_REST = (Act.NODE_REST,)
_RECEIVE = (Act.RECEIVE,)
_WORK = (Act.RECEIVE, *DISK, *OUTPUTS)


class ActivityUncertainty(Uncertainty):
    def __init__(
        self, record: ConsensusRecord, timelines: Timelines, agents: dict[str, str], moments: dict[Step, int]
    ) -> None:
        """``agents``: agent -> node. ``moments``: when each step was printed."""
        super().__init__(record)
        self._timelines = timelines
        self._moments = moments
        self._printers = Printers(timelines, moments, record.logs.lines_per_write())
        self._overlaps = Overlaps(timelines, self._printers, recovers=bool(record.declared.restarts))
        numbers = {node: number for number, node in enumerate(record.declared.roles)}
        self._lives = {agent: timelines.lives[numbers[node]] for agent, node in agents.items()}
        self._restart_after = cache(timelines.restart_after)

    @cached_property
    def _gaps(self) -> dict[str, list[Gap]]:
        return {agent: list(self._find_gaps(agent)) for agent in self._lives}

    def why_late(self, step: Step) -> Cause:
        printer = self._printers.of[step.agent]
        if printer.is_relayed:
            return Cause.RELAYED
        is_buffered = self._printers.buffer_lines or printer.is_held_back(self._moments[step])
        return Cause.BUFFERED if is_buffered else Cause.AFTER_OUTPUT

    def why_unordered(self) -> Cause:
        return Cause.OVERLAP

    def gaps(self, agent: str) -> Sequence[Gap]:
        return self._gaps[agent]

    # -- order

    def earliest_ns(self, step: Step) -> float:
        return min(step.time_ns, self._timelines.time_ns(self._earliest(step)))

    def _earliest(self, step: Step) -> int:
        write = self._moments[step]
        printer = self._printers.of[step.agent]
        thread = self._timelines.thread_at(write)
        process = thread.process
        if printer.is_relayed:
            return BEGINNING if printer.is_elsewhere else process.life.start
        if self._printers.buffer_lines or printer.is_held_back(write):
            return min(write, process.first(OUTPUTS, printer.last_write(process, write)))
        rest = process.last(_REST, write)
        known = write if printer.is_thread else min(write, self._overlaps.first_reply(write))
        if len(printer.threads[process]) > 1 or not (self._printers.reply_at_once or printer.is_thread):
            return min(known, process.first(OUTPUTS, rest))
        return min(known, thread.first(OUTPUTS, max(rest, thread.last(NEXT_INPUT, write))))

    def precedes(self, first: Step, second: Step) -> bool:
        if not super().precedes(first, second):
            return False
        earlier, later = self._moments[first], self._moments[second]
        process = self._timelines.thread_at(later).process
        printer = self._printers.of[second.agent]
        if process is not self._timelines.thread_at(earlier).process or printer.is_elsewhere:
            return True
        if printer.is_relayed or self._printers.buffer_lines:
            drained = self._drained(printer, process.life, later)
            return self._overlaps.separates_late_lines(earlier, later, drained)
        return self._overlaps.separates(printer, earlier, later)

    def keeps_order(self, first: Step, second: Step) -> bool:
        """A single thread prints them, and no other process can have handed it one."""
        first_write, second_write = (self._timelines.moment_of(step.line) for step in (first, second))
        if first_write is None or second_write is None:
            return False
        thread = self._timelines.thread_at(first_write)
        is_alone = len(thread.process.life.processes) == 1 and not self._printers.of[second.agent].is_elsewhere
        return is_alone and thread is self._timelines.thread_at(second_write)

    # -- steps that a crash may have lost

    def may_be_lost(self, step: Step) -> bool:
        write = self._moments[step]
        printer = self._printers.of[step.agent]
        process = self._timelines.thread_at(write).process
        if not printer.is_relayed:
            return self._comes_back(process) and not self._is_completed(printer, write)
        if printer.is_elsewhere:
            return any(len(lives) > 1 for lives in self._timelines.lives.values())
        since = self._drained(printer, process.life, write)
        ends = (one.end for one in process.life.processes if one.has((Act.CRASH,), since) and self._comes_back(one))
        crash = min(ends, default=NEVER)
        return crash != NEVER and not self._has_settled(write, crash)

    def _comes_back(self, process: Process) -> bool:
        return self._restart_after(process) != NEVER

    def _is_completed(self, printer: Printer, write: int) -> bool:
        """Whether the process has sent something after it had done all that it does for the step of a prompt line.

        Any other send proves nothing, since it may be a heartbeat from another thread.
        """
        thread = self._timelines.thread_at(write)
        process = thread.process
        request = process.last(_RECEIVE, write)
        commit = None if self._printers.reply_at_once else self._printers.deferred_commit
        if commit is not None and not process.has((commit,), request):
            return False
        reply = thread.first(process.sends, write)
        finished = min(reply, thread.turns_away(write))
        began = max(request, printer.last_write(process, write))
        if thread.has((Act.SYNC,), began, write) and process.has(process.sends, write):
            return True
        if finished == NEVER:
            return False
        storers = process.storers
        if finished == reply and (storers <= printer.threads[process] or process.has((Act.SYNC,), began, write)):
            return True
        if thread.stores_alone and process.has(process.sends, finished):
            return True
        return process.has(_REST, finished) and process.has(process.sends, request)

    def _has_settled(self, write: int, crash: int) -> bool:
        """Whether the node has dealt with all that it had received when it printed a relayed line, and has replied."""
        relay = self._timelines.thread_at(write)
        life = relay.process.life
        workers = [thread for process in life.processes for thread in process.threads if thread is not relay]
        requests = {thread: thread.last(_RECEIVE, write) for thread in workers if thread.has(_RECEIVE, before=write)}
        finished = max([write, *(thread.turns_away(request) for thread, request in requests.items())])
        request = max(requests.values(), default=BEGINNING)
        if (commit := self._printers.deferred_commit) is not None:
            finished = max(finished, life.first((commit,), request))
        return finished != NEVER and life.has(_NODE_REST, finished, crash) and life.has(life.sends, request, crash)

    # -- steps that a crash may have hidden

    def _find_gaps(self, agent: str) -> Iterator[Gap]:
        printer = self._printers.of[agent]
        if printer.is_elsewhere:
            yield Gap(-math.inf, math.inf, has_replied=True, cause=Cause.RELAYED)
        for life in self._lives[agent]:
            if self._printers.is_relayed(agent) or self._printers.buffer_lines:
                yield from self._lines_on_their_way(printer, life)
                continue
            for process in life.processes:
                if process in printer.threads or self._may_be_silent(printer, process):
                    yield from self._interrupted_steps(printer, process)

    def _may_be_silent(self, printer: Printer, process: Process) -> bool:
        """Whether the agent may have run in this process, without printing anything."""
        runs_elsewhere = any(one.start < process.end and process.start < one.end for one in printer.threads)
        return not runs_elsewhere and self._printers.threads.isdisjoint(process.threads)

    def _interrupted_steps(self, printer: Printer, process: Process) -> Iterator[Gap]:
        time_ns = self._timelines.time_ns
        printed = printer.last_write(process, NEVER)
        rest = process.last(_REST, NEVER)
        if printer.prints_in_runs or self._is_overtaken(printer, process, rest):
            printed = min(printed, rest)
        printed = min(printed, self._overlaps.finished_at_end(process))
        unfinished = max(printed, rest)
        reply = process.first(process.sends, unfinished)
        if reply != NEVER and not self._printers.reply_at_once:
            yield Gap(time_ns(reply), time_ns(process.end), has_replied=True)
        taken = process.last(DISK, NEVER)
        if process.has(_RECEIVE, unfinished):
            taken = process.end
        restart = self._restart_after(process)
        if taken > max(printed, process.first(_RECEIVE, BEGINNING)) and restart != NEVER:
            yield Gap(time_ns(restart), time_ns(min(process.end, process.first(_REST, taken))))

    def _is_overtaken(self, printer: Printer, process: Process, rest: int) -> bool:
        """Whether one of several printing threads has stored something since the last rest, and printed no line after."""
        if len(printer.threads.get(process, ())) < 2:
            return False
        last_writes = {self._timelines.thread_at(write): write for write in printer.writes if write > rest}
        return any(thread.has(DISK, last_writes.get(thread, rest)) for thread in process.storers)

    def _lines_on_their_way(self, printer: Printer, life: Life) -> Iterator[Gap]:
        """Any process that is killed may take lines with it, or the lock of their queue."""
        first_crash = life.first((Act.CRASH,), BEGINNING)
        last_write = max((write for write in printer.writes if life.start <= write < life.end), default=BEGINNING)
        since = max(self._drained(printer, life, first_crash), self._drained(printer, life, last_write))
        since = self._overlaps.finished_on_node(life, since)
        if life.has(_WORK, since) and life.has((Act.RECEIVE, *OUTPUTS)):
            known_ns = self._timelines.time_ns(life.first(_WORK, since))
            cause = Cause.RELAYED if self._printers.has_relays else Cause.BUFFERED
            yield Gap(known_ns, self._timelines.time_ns(life.end), has_replied=True, cause=cause)

    def _drained(self, printer: Printer, life: Life, before: int) -> int:
        """A moment whose lines had all been printed before this one."""
        threads = [thread for process in life.processes for thread in printer.threads.get(process, ())]
        if len(threads) != 1:
            return BEGINNING
        [thread] = threads
        rest = life.last(_NODE_REST, before)
        blocks_on_queue = thread.last((Act.WAIT,), rest) > thread.last((Act.PRINT, Act.TIMED_WAIT, Act.SLEEP), rest)
        if blocks_on_queue and printer.is_relayed and not printer.has_batches:
            return rest
        waits = (Act.WAIT, Act.TIMED_WAIT, Act.SLEEP) if printer.has_batches else (Act.WAIT, Act.TIMED_WAIT)
        return life.last(_NODE_REST, printer.last_write(thread.process, thread.last(waits, before)))
