"""Explains an application's failure by its requests: one operation on the left, the others on its key on the right."""

import re
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recording import Op
from harness.failures.explaining.clues import CERTAIN, Clue
from harness.failures.explaining.jobs import Jobs
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.struck_requests import Standstill, Strike, find_standstill, strikes_in
from harness.failures.explaining.subject import Subject
from harness.programs.checks import eventually
from harness.programs.checks.facts import note
from harness.programs.checks.last_words import ROUNDING_NS
from harness.record.availability import READS
from harness.record.explanation import Event
from harness.record.observations import Message, ServiceRequest, read_observations
from harness.record.rows import UNPLANNED, RecordedRun
from harness.text.lists import joined
from harness.text.times import instant
from harness.workloads.specified import calls
from nemesis.plan import SECOND

NEEDS_RESTART = "eventually/needs-restart"
LEFT, RIGHT = 1, 2
MAX_RIVALS = 4
DETAILED_RIVALS = 2
AROUND_REQUESTS = 6
"""How many requests are shown on each side of the struck one."""
AROUND_IN_BACKGROUND = 2
MAX_JOBS = 10
STOPPED_REQUESTS = 3
REACTION_NS = SECOND
"""An error that the sender prints this soon after the fault is shown."""
_ERROR = re.compile(r"\w(Error|Exception): |\b(ERROR|FATAL|panic:)")
_NEVER_SENT = ("lost-request", "kill-before")


class Drawn(NamedTuple):
    summary: list[str]
    clues: list[Clue]


class SideBySide:
    def __init__(self, subject: Subject, replay: Path) -> None:
        self._subject = subject
        traffic = [one for one in read_observations(replay) if isinstance(one, ServiceRequest | Message)]
        for observation in traffic:
            observation.time_ns -= subject.zero_ns
        traffic = [one for one in traffic if one.time_ns <= subject.until_ns]
        self._requests = {one.serial: one for one in traffic if isinstance(one, ServiceRequest)}
        self._jobs = Jobs(traffic)
        keys = {op.key for op in subject.operations}
        on_keys = (op for op in subject.run.history if op.key in keys and op.start_ns <= subject.until_ns)
        self._operations = {(op.process, op.seq): op for op in on_keys if op.type != "fail" or op in subject.operations}
        workload = note(Case(RecordedRun(subject.run.directory), subject.plan), "workload")
        queries = workload.get("queries", READS)
        self._changes = [op for op in subject.run.history if op.f not in queries and op.start_ns <= subject.until_ns]

    def draw(self) -> Drawn | None:
        """None unless work has stopped, a fault has struck the work for the failing key, or its operations have raced."""
        subject = self._subject
        if subject.is_crash or subject.is_outage:
            return None
        strikes = list(strikes_in(subject, self._requests))
        reads_may_lag = any(check.name == eventually.NAME for check in subject.results.checks)
        if reads_may_lag and (standstill := self._standstill(strikes)):
            return self._draw_standstill(standstill)
        on_key = [strike for strike in strikes if self._operation_at(strike)]
        in_operations = [strike for strike in on_key if strike.request.caller]
        in_blamed = [strike for strike in in_operations if strike.way and self._operation_at(strike) in subject.blamed]
        if reads_may_lag and not in_blamed and (drawn := self._draw_job(strikes)):
            return drawn
        if chosen := in_blamed or [strike for strike in on_key if strike.way] or in_operations:
            return self._draw_strike(chosen, self._operation_at(chosen[-1]))
        return self._draw_race()

    def _operation_at(self, strike: Strike) -> Op | None:
        """The operation of the request, if it has the failing key. For a job, the latest change before it."""
        if strike.request.caller:
            op = self._operations.get(strike.request.caller)
            return op if op and (strike.way or strike.fault.start_ns <= self._subject.given_up_ns(op)) else None
        earlier = [op for op in self._changes if op.start_ns < strike.fault.start_ns]
        latest = max(earlier, key=lambda op: op.start_ns, default=None)
        return self._operations.get((latest.process, latest.seq)) if latest else None

    def _standstill(self, strikes: list[Strike]) -> Standstill | None:
        """The final power cut ends it."""
        subject = self._subject
        end_ns = next((fault.start_ns for fault in subject.run.faults if fault.index == UNPLANNED), subject.until_ns)
        requests = [request for request in self._requests.values() if request.time_ns < end_ns]
        acknowledged_ns = [op.start_ns for op in self._changes if op.type == "ok" and op.time_ns < end_ns]
        is_certain = subject.violation.rule == NEEDS_RESTART
        return find_standstill(requests, strikes, acknowledged_ns, is_certain=is_certain)

    def _draw_standstill(self, standstill: Standstill) -> Drawn:
        summary, clues = self._draw_strike([standstill.strike], None)
        stopped = standstill.last_requests[:STOPPED_REQUESTS]
        names = joined([f"`{request.name}`" for request in stopped], "or")
        last_ns = max(request.time_ns for request in stopped)
        summary.append(f"After {instant(last_ns)}, {stopped[0].node} sent no more {names}, although new work came in.")
        shown = [clue.about for clue in clues]
        clues += self._request_lines([request for request in stopped if request not in shown], LEFT, [])
        return Drawn(summary, self._in_order(clues))

    def _draw_job(self, strikes: list[Strike]) -> Drawn | None:
        """Without a blamed call, try those whose values the violation quotes."""
        subject = self._subject
        quoted = [op for value, op in subject.writes.items() if value != op.key and value in subject.violation.sentence]
        for op in (subject.blamed or quoted)[:MAX_JOBS]:
            if strike := self._jobs.strike_on((op.process, op.seq), strikes):
                return self._draw_strike([strike], op)
        return None

    def _draw_strike(self, strikes: list[Strike], cause: Op | None) -> Drawn:
        last = strikes[-1]
        own = self._neighbours(last.request)
        strikes = [strike for strike in strikes if strike.request in own]
        if cause and last.request.caller:
            place = f"In `{_call(cause)}`"
            clues = self._operation_lines(cause, own, LEFT, strikes)
        else:
            place = f"In the background work of {last.request.node}"
            clues = self._request_lines(own, LEFT, strikes)
            if cause:
                clues += self._operation_lines(cause, self._sent_by(cause), RIGHT)
        for strike in strikes:
            clues += _fault_lines(strike)
        clues += self._reaction_to(last)
        if last.way and (position := own.index(last.request)):
            place += f", after `{own[position - 1].name}`"
        rivals = self._rivals(cause, last.fault.start_ns, last.fault.end_ns) if cause else []
        return Drawn([f"{place}, {last}."], self._in_order(clues + self._other_lines(cause, rivals)))

    def _reaction_to(self, strike: Strike) -> Iterator[Clue]:
        """The last error that the sender has printed."""
        since_ns, until_ns = strike.fault.start_ns - ROUNDING_NS, strike.fault.end_ns + REACTION_NS
        logs = self._subject.run.logs
        lines = [line for line in logs if line.node == strike.request.node and since_ns <= line.time_ns <= until_ns]
        for line in [line for line in lines if _ERROR.search(line.text)][-1:]:
            time_ns = max(line.time_ns, strike.fault.start_ns)
            yield Clue(CERTAIN, Event(time_ns, line.node, f"logged `{log_text(line.text)}`", column=LEFT))

    def _draw_race(self) -> Drawn | None:
        for op in self._subject.operations:
            rivals = self._rivals(op, op.start_ns, op.time_ns)
            if rivals and len(own := self._sent_by(op)) > 1:
                clues = self._operation_lines(op, own, LEFT) + self._other_lines(op, rivals)
                return Drawn([f"`{_call(op)}` overlapped `{_call(rivals[0])}`."], self._in_order(clues))
        return None

    def _sent_by(self, op: Op) -> list[ServiceRequest]:
        return [request for request in self._requests.values() if request.caller == (op.process, op.seq)]

    def _neighbours(self, struck: ServiceRequest) -> list[ServiceRequest]:
        """The requests of the same operation or background thread, around this one."""
        same = [request for request in self._requests.values() if request.caller == struck.caller]
        if struck.caller is None:
            same = [request for request in same if request.thread == struck.thread]
        around = AROUND_REQUESTS if struck.caller else AROUND_IN_BACKGROUND
        position = same.index(struck)
        return same[max(0, position - around) : position + around + 1]

    def _rivals(self, own: Op, start_ns: int, end_ns: int) -> list[Op]:
        """The other operations on the key in this period, those with the most requests first."""
        others = [
            op for op in self._operations.values() if op != own and op.start_ns <= end_ns and start_ns <= op.time_ns
        ]
        return sorted(others, key=lambda op: -len(self._sent_by(op)))[:MAX_RIVALS]

    def _other_lines(self, own: Op | None, rivals: list[Op]) -> list[Clue]:
        cited = [op for op in self._subject.operations if op != own and op not in rivals]
        clues = []
        for op in (*rivals, *cited[-MAX_RIVALS:]):
            requests = self._sent_by(op) if op in rivals[:DETAILED_RIVALS] else []
            clues += self._operation_lines(op, requests, RIGHT)
        return clues

    def _operation_lines(
        self, op: Op, requests: list[ServiceRequest], column: int, strikes: list[Strike] | None = None
    ) -> list[Clue]:
        node = requests[0].node if requests else op.node or ""
        ending = str(op) if op.type == "ok" else f"{_call(op)} (which got no result)"
        end = Event(op.time_ns, node, ending, "client", is_key=op == self._subject.answer, column=column)
        if not requests:
            return [Clue(CERTAIN, end)]
        begin = Event(op.start_ns, node, _call(op) if op.type == "ok" else ending, "client", column=column)
        clues = [Clue(CERTAIN, begin), *self._request_lines(requests, column, strikes or [])]
        if op.type == "ok":
            clues.append(Clue(CERTAIN, replace(end, text=ending.removeprefix(_call(op)).strip() or "returned")))
        return clues

    def _request_lines(self, requests: list[ServiceRequest], column: int, strikes: list[Strike]) -> list[Clue]:
        """Many equal requests in a row, as when a lock is polled, make one line."""
        ways = {strike.request.serial: strike.way for strike in strikes}
        clues = []
        for (name, way), group in groupby(requests, key=lambda request: (request.name, ways.get(request.serial))):
            equal = list(group)
            remark = " (not sent)" if way in _NEVER_SENT else ""
            if len(equal) > 2:
                remark = f" ({len(equal)} times)"
                del equal[1:]
            for request in equal:
                event = Event(request.time_ns, request.node, f"→ {request.peer}: `{name}`{remark}", column=column)
                clues.append(Clue(CERTAIN, event, request))
        return clues[: 2 * AROUND_REQUESTS + 1]

    def _in_order(self, clues: list[Clue]) -> list[Clue]:
        shown = (clue for clue in clues if clue.event.time_ns <= self._subject.until_ns)
        return sorted(shown, key=lambda clue: clue.event.time_ns)


def _fault_lines(strike: Strike) -> Iterator[Clue]:
    request, fault, _ = strike
    yield Clue(CERTAIN, Event(fault.start_ns, "", str(strike), "fault", fault.end_ns, nodes=(request.node,)))
    if strike.holds_request:
        yield Clue(CERTAIN, Event(fault.end_ns, request.peer, f"the held `{request.name}` arrived", column=LEFT))


def _call(op: Op) -> str:
    return calls.show_call(op.f, op.value) if calls.is_call(op.f) else str(replace(op, type="info"))
