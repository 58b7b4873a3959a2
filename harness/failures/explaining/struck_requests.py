"""Pairs each fault with the request of an application that it has met, and finds background work that has stopped."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from harness.checkers.recording import InjectedFault
from harness.failures.explaining.subject import Subject
from harness.record.observations import ServiceRequest
from harness.record.rows import UNPLANNED, RecordedRun
from harness.text.times import planned_span
from nemesis.faults import Trait, kinds_with
from nemesis.triggers.single_call import CALL, LONG_HOLD, cell_of

EARLIER_FAULT_FACTOR = 10
"""A fault that the work has outlived must be this much nearer to its end than a later one."""
MIN_MISSED_JOBS = 5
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
_NOT_AIMED = "{fault} after {sender} had sent {request}"
_INTERRUPTS_WORK = kinds_with(Trait.RESTARTS | Trait.ISOLATES | Trait.RESETS_PEERS, without=Trait.CUTS_POWER)


class Strike(NamedTuple):
    request: ServiceRequest
    fault: InjectedFault
    way: str = ""
    """Empty if the fault is no cell of the table."""

    @property
    def holds_request(self) -> bool:
        return _FAULTS.get(self.way) == _HELD

    def __str__(self) -> str:
        request = self.request
        sender = "it" if not self.way and self.fault.nodes == (request.node,) else request.node
        length = planned_span(self.fault.end_ns - self.fault.start_ns)
        return _FAULTS.get(self.way, _NOT_AIMED).format(
            request=f"`{request.name}`", sender=sender, service=request.peer, length=length, fault=self.fault
        )


class Standstill(NamedTuple):
    strike: Strike
    last_requests: list[ServiceRequest]
    """The last of each name that the node has stopped sending, the most frequent first."""


def strikes_in(subject: Subject, requests: Mapping[int, ServiceRequest]) -> Iterator[Strike]:
    """``requests`` are keyed by their serial numbers. A fault that was not aimed meets each node's latest request."""
    rows = RecordedRun(subject.run.directory).faults()
    serials = {row.fault: row.evidence[CALL].get("serial") for row in rows if CALL in row.evidence}
    for fault in subject.run.faults:
        if fault.index == UNPLANNED or fault.start_ns > subject.until_ns:
            continue
        if aimed := requests.get(serials.get(fault.index, 0)):
            cell = cell_of(subject.plan.faults[fault.index])
            yield Strike(aimed, fault, cell.way if cell else "")
        elif fault.kind in _INTERRUPTS_WORK and fault.index not in serials:
            earlier = (one for one in requests.values() if one.time_ns <= fault.start_ns)
            latest = {one.node: one for one in earlier if fault.hit(one.node) or fault.hit(one.peer)}
            yield from (Strike(request, fault) for request in latest.values())


def find_standstill(
    requests: Sequence[ServiceRequest], strikes: Sequence[Strike], changes_ns: Sequence[int], *, is_certain: bool
) -> Standstill | None:
    """The node whose usual background requests had ended before the last change, and the fault nearest to their end.

    Unless it ``is_certain`` that some work is stuck, they must have been most of that node's requests, or have
    followed most of the acknowledged changes (``changes_ns``) until then.
    """
    background = [one for one in requests if one.caller is None]
    counts = Counter((one.node, one.name) for one in background)
    latest = {(one.node, one.name): one for one in background}
    ended = [latest[name] for name, times in counts.most_common() if times > 1]
    ended = [one for one in ended if 0 <= one.time_ns < max(changes_ns, default=0)]
    if not ended:
        return None
    node, end_ns = ended[0].node, ended[0].time_ns
    ended = [one for one in ended if one.node == node]
    all_until_then = sum(one.node == node and one.time_ns <= end_ns for one in background)
    is_most = 2 * sum(counts[node, one.name] for one in ended) > all_until_then
    changes_before = sum(time_ns <= end_ns for time_ns in changes_ns)
    was_for_jobs = 2 * counts[node, ended[0].name] >= changes_before > 0
    misses_jobs = was_for_jobs and len(changes_ns) - changes_before >= MIN_MISSED_JOBS
    suspects = [one for one in strikes if one.request.node == node and one.request.caller is None]
    if not suspects or not (is_certain or is_most or misses_jobs):
        return None
    # The first usual request to cease marks the last round of work. The fault is most likely within that round.
    usual = [one for one in ended if 2 * counts[node, one.name] >= counts[node, ended[0].name]]
    round_ns = min(one.time_ns for one in usual)

    def distance_ns(strike: Strike) -> int:
        return max(strike.fault.start_ns - round_ns, EARLIER_FAULT_FACTOR * (round_ns - strike.fault.end_ns))

    nearest = min(suspects, key=distance_ns)
    return Standstill(nearest, ended)
