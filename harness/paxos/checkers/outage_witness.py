"""The causes of the built-in Paxos's outages, from its nodes' traces.

Without a leader that reaches a quorum, the cluster is *noticing* until a node that could win asks for pre-votes, and
then *electing*. With one, the lowest slot that has not been applied tells what it waits for. If there is no such slot,
the requests have not reached it.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from operator import attrgetter, itemgetter

from harness.checkers.case import Case
from harness.record.agent_events import AgentEvents
from harness.record.conditions import Conditions
from harness.record.fault_reach import CLIENTS, NodeEvent, Obstacle, exits_ns
from harness.record.majority import ConditionsOverTime
from harness.record.outage_causes import Cause
from harness.record.periods import Period
from harness.record.rows import Ballot
from nemesis.faults import KINDS

RESEND_INTERVALS = 2
"""A lost Accept is sent again within this many of the plan's ``retransmit_ns``."""


@dataclass
class _Term:
    """The use of one ballot, from its phase 1 until its node steps down or ends."""

    node: str
    ballot: Ballot
    prepared_ns: int
    end_ns: int
    won_ns: int | None = None
    first_free_slot: int = 0
    proposed_ns: dict[int, int] = field(default_factory=dict)
    """When each slot was proposed."""
    completed_ns: int = 0
    """When it had finished proposing again in the slots that it inherited."""


class PaxosWitness:
    """Implements ``harness.checkers.outages.attribution.Witness``."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self._terms: list[_Term] = []
        self._campaigns: list[tuple[int, str]] = []
        """(time, node) of each request for pre-votes or promises."""
        self._applied: dict[str, list[tuple[int, int]]] = defaultdict(list)
        """Learner -> (time, the last slot that its state covers)."""
        self._starts_ns: dict[str, list[int]] = defaultdict(list)
        self._stalls: list[tuple[Period, Obstacle]] = []
        for (node, _), rows in sorted(case.decided.items()):
            self._read_decisions(node, rows)
        for (node, _), rows in case.trace.items():
            self._read_trace(node, rows)
        self._campaigns.sort()
        self._note_completions()
        self._won = sorted((term for term in self._terms if term.won_ns is not None), key=attrgetter("ballot"))
        cut_ns = [rows.last.time_ns for rows in case.trace.values() if rows.last and rows.last.kind == "bounded"]
        self._traced_until_ns = min(cut_ns, default=case.ended_ns) if self._terms or self._campaigns else 0
        self._events_ns = sorted(self._event_times_ns())

    # -- reading the record --------------------------------------------------------------------------------------------

    def _read_decisions(self, node: str, rows: AgentEvents) -> None:
        applied = self._applied[node]
        for row in rows:
            if row.kind in ("applied", "installed"):
                applied.append((row.time_ns, row.slot))
            elif row.kind == "started":
                self._starts_ns[node].append(row.time_ns)
                applied.append((row.time_ns, row.extra.get("commit", 0) if isinstance(row.extra, dict) else 0))

    def _read_trace(self, node: str, rows: AgentEvents) -> None:
        """Read the trace of one incarnation, or the simulator's trace of the network."""
        term = None
        for row in rows:
            if row.kind == "propose" and term is not None:
                term.proposed_ns.setdefault(row.slot, row.time_ns)
            elif row.kind == "message" and row.extra["name"] == "PreVote":
                self._campaigns.append((row.extra["sent_ns"], row.extra["source"]))
            elif row.kind == "pre_vote":
                self._campaigns.append((row.time_ns, node))
            elif row.kind == "disk_stall":
                self._stalls.append(((row.time_ns - row.extra, row.time_ns), Obstacle("stalled", node)))
            elif row.kind == "prepare" and row.ballot is not None:
                term = _Term(node, row.ballot, row.time_ns, end_ns=self._end_of_incarnation_ns(node, row.time_ns))
                self._terms.append(term)
                self._campaigns.append((row.time_ns, node))
            elif row.kind == "leader" and term is not None:
                term.won_ns = row.time_ns
                term.first_free_slot = row.slot
            elif row.kind == "step_down" and term is not None:
                term.end_ns = row.time_ns
                term = None

    def _note_completions(self) -> None:
        """A leader has completed its inherited slots when a quorum has accepted the last, or it proposes in a new one."""
        votes_ns: dict[tuple[Ballot | None, int], list[int]] = {}
        for term in self._terms:
            if inherited := [slot for slot in term.proposed_ns if slot < term.first_free_slot]:
                votes_ns[term.ballot, max(inherited)] = []
        for rows in self._case.trace.values():
            for row in rows.of_kinds("accepted"):
                if (row.ballot, row.slot) in votes_ns:
                    votes_ns[row.ballot, row.slot].append(row.time_ns)
        quorum = self._case.roster.quorum
        accepted_ns = {ballot: sorted(times_ns)[quorum - 1 :] for (ballot, _), times_ns in votes_ns.items()}
        for term in self._terms:
            if term.ballot in accepted_ns:
                moved_on_ns = term.proposed_ns.get(term.first_free_slot, term.end_ns)
                term.completed_ns = min([moved_on_ns, *accepted_ns[term.ballot]])

    def _end_of_incarnation_ns(self, node: str, time_ns: int) -> int:
        """Until its next start, a node that has ended is ``down``, ``crashed`` or ``starting``."""
        return next((start_ns for start_ns in self._starts_ns[node] if start_ns > time_ns), self._case.ended_ns)

    def _event_times_ns(self) -> Iterator[int]:
        yield self._traced_until_ns
        yield from (time_ns for time_ns, _ in self._campaigns)
        for applied in self._applied.values():
            yield from (time_ns for time_ns, _ in applied)
        for term in self._terms:
            yield from (term.end_ns, term.completed_ns)
            yield from term.proposed_ns.values()
            if term.won_ns is not None:
                yield from (term.won_ns, term.won_ns + self._case.plan.timing.operation_timeout_ns)

    # -- the interface -------------------------------------------------------------------------------------------------

    def obstacles(self) -> Iterator[tuple[Period, Obstacle]]:
        case = self._case
        yield from self._stalls
        for row in case.faults:
            if row.edge == "begin" and row.kind in KINDS and KINDS[row.kind].leaves == "down":
                for node in row.targets:
                    yield (row.time_ns, self._end_of_incarnation_ns(node, row.time_ns)), Obstacle("starting", node)
        for node, exits in exits_ns(case.faults, self._stops()).items():
            for exit_ns in exits:
                yield (exit_ns, self._end_of_incarnation_ns(node, exit_ns)), Obstacle("crashed", node)

    def _stops(self) -> list[NodeEvent]:
        decided = self._case.decided.items()
        return [NodeEvent(node, rows.last) for (node, _), rows in decided if rows.last and rows.last.kind == "stopped"]

    def changes_ns(self, outage: Period, timeline: ConditionsOverTime) -> Iterator[int]:
        begin_ns, end_ns = outage
        yield from self._events_ns[bisect_left(self._events_ns, begin_ns) : bisect_left(self._events_ns, end_ns)]
        for window_ns in (self._resend_ns, self._case.plan.timing.operation_timeout_ns):
            yield from (time_ns + window_ns for time_ns in timeline.changes_ns((begin_ns - window_ns, end_ns)))

    def leader_at(self, time_ns: int) -> str | None:
        term = self._newest_term(time_ns)
        return term.node if term is not None and time_ns < term.end_ns else None

    def cause_at(self, time_ns: int, timeline: ConditionsOverTime) -> Cause:
        if time_ns >= self._traced_until_ns:
            return "unknown"
        now = timeline.at(time_ns)
        term = self._newest_term(time_ns)
        if term is None:
            return "electing"  # the first leader
        if time_ns >= term.end_ns or not now.can_lead(term.node):
            return "electing" if self._has_campaign(term, time_ns, timeline) else "noticing"
        rivals = (other for other in self._terms if other.prepared_ns <= time_ns < other.end_ns)
        if any(rival.ballot > term.ballot and now.can_lead(rival.node) for rival in rivals):
            return "electing"
        return self._cause_under_leader(term, time_ns, timeline)

    # -- without a leader ----------------------------------------------------------------------------------------------

    def _newest_term(self, time_ns: int) -> _Term | None:
        return next((term for term in reversed(self._won) if (term.won_ns or 0) <= time_ns), None)

    def _has_campaign(self, lost: _Term, time_ns: int, timeline: ConditionsOverTime) -> bool:
        """Whether a node of the majority has campaigned since the leader was lost."""
        now = timeline.at(time_ns)
        for campaign_ns, node in reversed(self._campaigns[: bisect_right(self._campaigns, time_ns, key=itemgetter(0))]):
            while_leading = timeline.during((campaign_ns, min(time_ns, lost.end_ns - 1)))
            if campaign_ns < lost.end_ns and any(conditions.can_lead(lost.node) for conditions in while_leading):
                return False
            if campaign_ns <= (lost.won_ns or 0):
                return False
            if now.is_in_majority(node):
                return True
        return False

    # -- with a leader -------------------------------------------------------------------------------------------------

    @property
    def _resend_ns(self) -> int:
        return RESEND_INTERVALS * self._case.plan.timing.retransmit_ns

    def _cause_under_leader(self, term: _Term, time_ns: int, timeline: ConditionsOverTime) -> Cause:
        now = timeline.at(time_ns)
        next_slot = 1 + max((self._applied_slot(node, time_ns) for node in _answering(term.node, now)), default=0)
        proposed_ns = term.proposed_ns.get(next_slot)
        is_applied_elsewhere = any(self._applied_slot(node, time_ns) >= next_slot for node in now.learners)
        if next_slot < term.first_free_slot or time_ns < term.completed_ns:
            return "catching_up"
        if proposed_ns is None or proposed_ns > time_ns:
            return "catching_up" if is_applied_elsewhere else self._cause_while_idle(term, time_ns, timeline)
        if _is_slowed(term.node, now):
            return "slow_leader"
        since_sent = timeline.during((max(proposed_ns, time_ns - self._resend_ns), time_ns))
        if is_applied_elsewhere or not all(_can_commit(term.node, conditions) for conditions in since_sent):
            return "catching_up"
        return "slow_leader" if any(_is_slowed(term.node, conditions) for conditions in since_sent) else "unknown"

    def _cause_while_idle(self, term: _Term, time_ns: int, timeline: ConditionsOverTime) -> Cause:
        now = timeline.at(time_ns)
        plan = self._case.plan
        waits_for_heartbeats = plan.cluster.reads != "log" and now.is_slowed(term.node)
        if now.runs_slowly(term.node) or now.is_link_slowed(term.node, CLIENTS) or waits_for_heartbeats:
            return "slow_leader"
        # Clients are only at the wrong node after something has happened, and give up after their timeout.
        since_ns = time_ns - plan.timing.operation_timeout_ns
        is_new_leader = (term.won_ns or 0) > since_ns
        was_disturbed = any(conditions.has_faults for conditions in timeline.during((since_ns, time_ns)))
        return "finding_leader" if is_new_leader or was_disturbed else "unknown"

    def _applied_slot(self, node: str, time_ns: int) -> int:
        applied = self._applied[node]
        count = bisect_right(applied, time_ns, key=itemgetter(0))
        return applied[count - 1][1] if count else 0


def _answering(leader: str, now: Conditions) -> list[str]:
    """The learners that answer clients: the leader itself or, with separate roles, all that it can reach."""
    if leader in now.learners:
        return [leader]
    return [node for node in now.learners if now.hears(node, leader)]


def _can_commit(leader: str, now: Conditions) -> bool:
    return now.can_lead(leader) and bool(_answering(leader, now))


def _is_slowed(leader: str, now: Conditions) -> bool:
    if now.is_slowed(leader):
        return True
    learners = [node for node in _answering(leader, now) if node != leader]
    return bool(learners) and all(now.is_slowed(node) or now.is_link_slowed(leader, node) for node in learners)
