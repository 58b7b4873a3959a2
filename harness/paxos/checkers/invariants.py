"""Checks the Paxos invariants on a recorded trace.

The trace is replayed in time order through the oracles (``all_oracles.py``).

The oracles name the step that broke safety, often long before a client could notice. If a trace is missing or was
truncated at its size limit, the events before that point are checked. Finding no violation is then INCONCLUSIVE.

Some rules can be checked only during a simulation.
The simulator writes their violations to the record, and they are read here.
"""

from collections.abc import Iterator
from itertools import repeat
from typing import NamedTuple

import msgspec

from harness.checkers.case import MAX_VIOLATIONS, SEEN, TRUNCATED, Case
from harness.checkers.coverage import all_of
from harness.checkers.withholding import withheld
from harness.paxos.oracles.all_oracles import OnlineOracles
from harness.record.results import CheckResult, Verdict, Violation, limited
from harness.record.rows import AgentEvent
from harness.record.safety import safety_first
from nemesis.plan import changes_members

NAME = "invariants"
ABOUT = "Ballots, promises, votes and decisions obey the rules of Paxos at every traced step."
NOT_SIMULATED = "these are the oracles that see every step of a simulated run"
_BEFORE_DECISIONS, _DECISION, _AFTER_DECISIONS = range(3)


class _Event(NamedTuple):
    agent: int
    incarnation: int
    row: AgentEvent
    rank: int
    """Orders the events that have the same time."""


def check(case: Case) -> CheckResult:
    oracles = _oracles(case)
    until_ns = _truncated_at_ns(case)
    events = _events_in_order(case, until_ns)
    situations = _replay(case, events, oracles)
    stats = {"events": len(events), "judged_until_ns": until_ns, "situations": situations}

    by_oracles = limited(oracles.violations, MAX_VIOLATIONS)
    notes = [row.evidence for row in case.faults if not row.is_planned and row.kind == SEEN]
    by_simulator = msgspec.convert(notes, list[Violation])
    problems = case.problems["trace"]
    # If a trace is missing or damaged (not just at its size limit), promises and votes seem to disappear.
    has_gaps = any(TRUNCATED not in problem for problem in problems)
    if by_simulator or (by_oracles and not has_gaps):
        violations = tuple(safety_first(sorted((*by_oracles, *by_simulator), key=lambda one: one.time_ns)))
        return CheckResult(NAME, Verdict.FAIL, violations[0].sentence, violations, stats, ABOUT)
    if problems:
        why = f"the trace is incomplete ({problems[0]})"
        return withheld(CheckResult(NAME, Verdict.FAIL, why, tuple(by_oracles), stats, ABOUT), why, why)
    summary = f"{len(events)} events obey every rule that can be checked in a record"
    coverage = all_of(len(events), "traced events")
    return CheckResult(NAME, Verdict.PASS, summary, (), stats, ABOUT, coverage=coverage)


def _oracles(case: Case) -> OnlineOracles:
    colocated = case.plan.cluster.deployment == "collapsed"
    return OnlineOracles(
        case.roster.voters,
        case.roster.quorum,
        dict(enumerate(case.roster.names)),
        spares=case.roster.learners if colocated else (),
        decree_slots=case.plan.limits.window if colocated else 0,
        changes_members=changes_members(case.plan),
    )


def _truncated_at_ns(case: Case) -> int | None:
    """When the first trace reached its size limit. From then on, steps may be missing."""
    last_rows = [rows[-1] for rows in case.trace.values() if rows]
    return min((row.time_ns for row in last_rows if row.kind == "bounded"), default=None)


def _events_in_order(case: Case, until_ns: int | None) -> list[_Event]:
    ids = {name: agent for agent, name in enumerate(case.roster.names)}
    events = []
    for ranks_of, files in ((_ranks_of_steps, case.trace), (_ranks_of_decisions, case.decided)):
        for (name, incarnation), rows in files.items():
            if name in ids:
                for row, rank in zip(rows, ranks_of(rows), strict=True):
                    if until_ns is None or row.time_ns < until_ns:
                        events.append(_Event(ids[name], incarnation, row, rank))
    events.sort(key=lambda event: (event.row.time_ns, event.rank))  # stable, so each file keeps its order
    return events


def _ranks_of_decisions(rows: list[AgentEvent]) -> Iterator[int]:
    return repeat(_DECISION, len(rows))


def _ranks_of_steps(rows: list[AgentEvent]) -> Iterator[int]:
    """Steps precede the decisions of the same time, except that new members follow from an applied slot."""
    members_ns = None
    for row in rows:
        if row.kind == "members":
            members_ns = row.time_ns
        yield _AFTER_DECISIONS if row.time_ns == members_ns else _BEFORE_DECISIONS


def _replay(case: Case, events: list[_Event], oracles: OnlineOracles) -> list[str]:
    """Feed all events to the oracles. Returns the coverage points that were reached before the final power cut."""
    cut_ns, _ = case.final_cut or (None, None)
    situations = None
    for agent, incarnation, row, _ in events:
        if situations is None and cut_ns is not None and row.time_ns >= cut_ns:
            situations = list(oracles.situations.all_reached())
        oracles.observe(agent, incarnation, row.time_ns, row.kind, row.ballot, row.slot, row.value, row.extra)
    if situations is None:
        situations = list(oracles.situations.all_reached())
    return situations
