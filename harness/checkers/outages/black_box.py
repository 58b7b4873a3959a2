"""The causes of a black-box system's outages, from the faults, the leaders that were named, and the history.

Nothing shows when an election begins, so the time from the loss of a leader to the next one is one phase, ``failover``.
The cause is ``finding_leader`` while every request in flight was sent under an earlier leader, or to a node that was cut off.
"""

from bisect import bisect_right
from collections.abc import Iterator
from itertools import accumulate

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.programs.checks.facts import notes, restarts
from harness.programs.checks.failovers import logged_leaders
from harness.record.fault_reach import Obstacle
from harness.record.majority import ConditionsOverTime
from harness.record.outage_causes import Cause
from harness.record.periods import Period
from harness.record.rows import NO_CONNECTION, NO_NODE

POLL_LAG_NS = 1_000_000_000
"""A new leader may be named this long after it has begun to serve."""


class BlackBoxWitness:
    """Implements ``attribution.Witness``."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self._given_up_ns = {(row.process, row.seq): row.time_ns for row in case.operations if row.type == "info"}
        self._leaders = _leaders(case)
        self._named_ns = [time_ns for time_ns, _ in self._leaders]
        writes = sorted((self._end_ns(call), call.call_ns) for call in case.calls if _is_successful_write(case, call))
        self._written_ns = [end_ns for end_ns, _ in writes]
        self._worked_ns = list(accumulate((call_ns for _, call_ns in writes), max))
        """For each successful write, the latest time at or after which the system is known to have worked."""
        self._invoked_ns = [call.call_ns for call in case.calls]
        self._latest_end_ns = list(accumulate(map(self._end_ns, case.calls), max))

    def obstacles(self) -> Iterator[tuple[Period, Obstacle]]:
        case = self._case
        for number, name in enumerate(case.roster.names):
            downtimes = restarts(case, name)
            calls = [call for call in case.calls if call.node == number] if downtimes else []
            for _, up_ns in downtimes:
                next_down_ns = min((down_ns for down_ns, _ in downtimes if down_ns > up_ns), default=case.ended_ns)
                since_restart = [call for call in calls if up_ns <= call.call_ns < next_down_ns]
                yield (up_ns, _last_refusal_ns(since_restart, default_ns=up_ns)), Obstacle("starting", name)
            for exit_note in notes(case, "exit"):
                if name in exit_note.targets:
                    later_ns = (up_ns for _, up_ns in downtimes if up_ns > exit_note.time_ns)
                    yield (exit_note.time_ns, min(later_ns, default=case.ended_ns)), Obstacle("crashed", name)

    def changes_ns(self, outage: Period, timeline: ConditionsOverTime) -> Iterator[int]:
        yield from self._named_ns
        for call in self._in_flight(*outage):
            yield call.call_ns
            yield self._end_ns(call)

    def leader_at(self, time_ns: int) -> str | None:
        named = bisect_right(self._named_ns, time_ns)
        return self._leaders[named - 1][1] if named else None

    def cause_at(self, time_ns: int, timeline: ConditionsOverTime) -> Cause:
        leader = self.leader_at(time_ns)
        worked_ns = self._last_worked_ns(time_ns)
        if leader is not None and not timeline.at(worked_ns).can_lead(leader):
            leader = None  # another node has taken over, and has not been named
        if leader is not None and self._is_failing_over(leader, (worked_ns, time_ns), timeline):
            return "failover"
        if leader is not None and self._all_requests_are_astray(time_ns, timeline):
            return "finding_leader"
        now = timeline.at(time_ns)
        if leader is None:
            is_slow = all(now.is_slowed(node) for node in now.names if now.can_lead(node))
            return "slow_leader" if is_slow and any(map(now.can_lead, now.names)) else "unknown"
        return "slow_leader" if now.is_slowed(leader) else "unknown"

    def _last_worked_ns(self, time_ns: int) -> int:
        """When a leader was last named, or last seen to commit."""
        named = bisect_right(self._named_ns, time_ns)
        written = bisect_right(self._written_ns, time_ns)
        return max([0, *self._named_ns[named - 1 : named], *self._worked_ns[written - 1 : written]])

    def _is_failing_over(self, leader: str, since_it_worked: Period, timeline: ConditionsOverTime) -> bool:
        _, time_ns = since_it_worked
        if not timeline.at(time_ns).can_lead(leader):
            return True
        if all(conditions.can_lead(leader) for conditions in timeline.during(since_it_worked)):
            return False
        # The leader is back, and may still lead. It has lost its role if a leader is named before writes resume.
        next_named = bisect_right(self._named_ns, time_ns)
        next_written = bisect_right(self._written_ns, time_ns)
        resumed_ns = min(self._written_ns[next_written : next_written + 1], default=self._case.ended_ns)
        return next_named < len(self._named_ns) and self._named_ns[next_named] <= resumed_ns + POLL_LAG_NS

    def _all_requests_are_astray(self, time_ns: int, timeline: ConditionsOverTime) -> bool:
        calls = self._in_flight(time_ns, time_ns)
        return bool(calls) and all(self._is_astray(call, time_ns, timeline) for call in calls)

    def _is_astray(self, call: Call, time_ns: int, timeline: ConditionsOverTime) -> bool:
        """Whether the request was sent under an earlier leader, or its node has been away from the majority since."""
        if self.leader_at(call.call_ns) != self.leader_at(time_ns):
            return True
        if call.node == NO_NODE:
            return False
        node = self._case.roster.names[call.node]
        return not all(conditions.can_take_requests(node) for conditions in timeline.during((call.call_ns, time_ns)))

    def _in_flight(self, begin_ns: int, end_ns: int) -> list[Call]:
        first = bisect_right(self._latest_end_ns, begin_ns)
        calls = self._case.calls[first : bisect_right(self._invoked_ns, end_ns)]
        return [call for call in calls if self._end_ns(call) > begin_ns]

    def _end_ns(self, call: Call) -> int:
        if call.ret_ns is not None:
            return call.ret_ns
        return self._given_up_ns.get((call.process, call.seq), self._case.ended_ns)


def _leaders(case: Case) -> list[tuple[int, str]]:
    """(time, node) of each new leader. A poll comes late, so the node's own log line gives the time, if there is one."""
    logged = [(row.time_ns, row.targets[0]) for row in logged_leaders(case)]
    leaders = []
    previous_ns = 0
    for row in notes(case, "leader"):
        for node in row.targets:
            announced_ns = [time_ns for time_ns, who in logged if who == node and previous_ns < time_ns <= row.time_ns]
            leaders.append((max(announced_ns, default=row.time_ns), node))
        previous_ns = row.time_ns
    return leaders or logged


def _is_successful_write(case: Case, call: Call) -> bool:
    return call.type == "ok" and not case.is_read(call)


def _last_refusal_ns(calls: list[Call], default_ns: int) -> int:
    """When the last of the leading calls began that could not connect."""
    last_ns = default_ns
    for call in calls:
        if not (call.error or "").startswith(NO_CONNECTION):
            break
        last_ns = call.call_ns
    return last_ns
