"""Explains an application's failure by its requests: one operation on the left, the others on its key on the right."""

from collections.abc import Iterator
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.backends.virtual.stacks.python import INSTALLED_LIBRARY
from harness.checkers.recording import InjectedFault, Op
from harness.failures.explaining.clues import CERTAIN, Clue
from harness.failures.explaining.subject import Subject
from harness.record.explanation import Event, Frame
from harness.record.observations import ServiceRequest, read_observations
from harness.record.rows import RecordedRun
from harness.workloads.specified import calls
from nemesis.aim import CALL, LONG_HOLD, cell_of
from nemesis.describe import human_ns

LEFT, RIGHT = 1, 2
MAX_RIVALS = 4
DETAILED_RIVALS = 2
AROUND_REQUESTS = 6
"""How many requests are shown on each side of the struck one."""
AROUND_IN_BACKGROUND = 2
_HELD = "{request} was held up for {length} on its way to {service}"
_FAULTS = {
    "lost-request": "the connection broke, so {request} never reached {service}",
    "lost-reply": "{service} executed {request}, but the connection broke before its reply arrived",
    "kill-before": "{sender} was killed just before it sent {request}",
    "kill-after": "{service} executed {request}, but {sender} was killed before it got the reply",
    "sigterm": "{service} executed {request}, and {sender} was asked to shut down before it got the reply",
    "freeze": "{sender} was frozen for {length} just before it sent {request}",
    "brief-hold": _HELD,
    LONG_HOLD: _HELD,
}
_NEVER_SENT = ("lost-request", "kill-before")


class Drawn(NamedTuple):
    summary: list[str]
    clues: list[Clue]


class _Strike(NamedTuple):
    request: ServiceRequest
    fault: InjectedFault
    way: str

    def __str__(self) -> str:
        request = self.request
        length = human_ns(self.fault.end_ns - self.fault.start_ns)
        return _FAULTS[self.way].format(
            request=f"`{request.name}`", sender=request.node, service=request.peer, length=length
        )


class SideBySide:
    def __init__(self, subject: Subject, replay: Path) -> None:
        self._subject = subject
        self._requests: dict[int, ServiceRequest] = {}
        """Keyed by the serial number."""
        for observation in read_observations(replay):
            observation.time_ns -= subject.zero_ns
            if isinstance(observation, ServiceRequest) and observation.time_ns <= subject.until_ns:
                self._requests[observation.serial] = observation
        keys = {op.key for op in subject.operations}
        on_keys = (op for op in subject.run.history if op.key in keys and op.start_ns <= subject.until_ns)
        self._operations = {(op.process, op.seq): op for op in on_keys if op.type != "fail" or op in subject.operations}

    def draw(self) -> Drawn | None:
        """None unless a fault has struck a request for the failing key, or the cited operations have raced."""
        if self._subject.is_crash or self._subject.is_outage:
            return None
        strikes = list(self._strikes())
        return self._draw_strike(strikes) if strikes else self._draw_race()

    def _strikes(self) -> Iterator[_Strike]:
        subject = self._subject
        faults = {fault.index: fault for fault in subject.run.faults}
        for row in RecordedRun(subject.run.directory).faults():
            request = self._requests.get(row.evidence.get(CALL, {}).get("serial"))
            if request and row.fault in faults and (cell := cell_of(subject.plan.faults[row.fault])):
                strike = _Strike(request, faults[row.fault], cell.way)
                if self._cause_of(strike):
                    yield strike

    def _cause_of(self, strike: _Strike) -> Op | None:
        """The operation of the request, if it has the failing key. For a job, the latest operation before it."""
        if strike.request.caller:
            return self._operations.get(strike.request.caller)
        earlier = [op for op in self._subject.run.history if op.start_ns < strike.fault.start_ns]
        latest = max(earlier, key=lambda op: op.start_ns, default=None)
        return self._operations.get((latest.process, latest.seq)) if latest else None

    def _draw_strike(self, strikes: list[_Strike]) -> Drawn:
        last = strikes[-1]
        own = self._neighbours(last.request)
        strikes = [strike for strike in strikes if strike.request in own]
        cause = self._cause_of(last)
        assert cause is not None
        rivals = self._rivals(cause, last.fault.start_ns, last.fault.end_ns)
        if last.request.caller:
            clues = self._operation_lines(cause, own, LEFT, strikes)
        else:
            clues = self._request_lines(own, LEFT, strikes) + self._operation_lines(cause, self._sent_by(cause), RIGHT)
        for strike in strikes:
            clues += _fault_lines(strike)
        place = f"In `{_call(cause)}`" if last.request.caller else f"In the background work of {last.request.node}"
        if position := own.index(last.request):
            place += f", after `{own[position - 1].name}`"
        return Drawn([f"{place}, {last}."], self._in_order(clues + self._other_lines(cause, rivals)))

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

    def _other_lines(self, own: Op, rivals: list[Op]) -> list[Clue]:
        cited = [op for op in self._subject.operations if op != own and op not in rivals]
        clues = []
        for op in (*rivals, *cited[-MAX_RIVALS:]):
            requests = self._sent_by(op) if op in rivals[:DETAILED_RIVALS] else []
            clues += self._operation_lines(op, requests, RIGHT)
        return clues

    def _operation_lines(
        self, op: Op, requests: list[ServiceRequest], column: int, strikes: list[_Strike] | None = None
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

    def _request_lines(self, requests: list[ServiceRequest], column: int, strikes: list[_Strike]) -> list[Clue]:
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


def _fault_lines(strike: _Strike) -> Iterator[Clue]:
    request, fault, way = strike
    yield Clue(CERTAIN, Event(fault.start_ns, "", str(strike), "fault", fault.end_ns, nodes=(request.node,)))
    if _FAULTS[way] == _HELD:
        yield Clue(CERTAIN, Event(fault.end_ns, request.peer, f"the held `{request.name}` arrived", column=LEFT))


def _call(op: Op) -> str:
    return calls.show_call(op.f, op.value) if calls.is_call(op.f) else str(replace(op, type="info"))


def with_own_lines(event: Event) -> Event:
    """Show the application's own code, or else the library that has called the driver."""
    # The script that starts a framework is at the bottom of every stack.
    callers = [_library_of(frame) for frame in event.stack[:-1] if frame.is_own]
    if not callers:
        return event
    shown = "" if "" in callers else next((library for library in callers if library != callers[0]), callers[0])
    frames = (replace(frame, is_own=frame.is_own and _library_of(frame) == shown) for frame in event.stack)
    return replace(event, stack=tuple(frames))


def _library_of(frame: Frame) -> str:
    found = INSTALLED_LIBRARY.search(frame.file)
    return found[1] if found else ""
