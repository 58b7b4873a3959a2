"""Checks the Paxos invariants on a recorded trace.

The trace is replayed in time order through the oracles (``all_oracles.py``).

The oracles name the step that broke safety, often long before a client could notice. If a trace is missing or was
truncated at its size limit, the events before that point are checked. Finding no violation is then INCONCLUSIVE.

Some rules can be checked only during a simulation.
The simulator writes their violations to the record, and they are read here.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

import msgspec

from harness.checkers.case import MAX_VIOLATIONS, SEEN, TRUNCATED, Case
from harness.checkers.coverage import all_of
from harness.checkers.withholding import withheld
from harness.paxos.oracles.all_oracles import OnlineOracles
from harness.record.agent_events import in_time_order
from harness.record.results import CheckResult, Verdict, Violation, limited
from harness.record.rows import AgentEvent
from harness.record.safety import safety_first
from nemesis.plan import changes_members

NAME = "invariants"
ABOUT = "Ballots, promises, votes and decisions obey the rules of Paxos at every traced step."
NOT_SIMULATED = "these are the oracles that see every step of a simulated run"


class _Source(NamedTuple):
    """One file of the record."""

    agent: int
    incarnation: int
    folder: str


def check(case: Case) -> CheckResult:
    oracles = _oracles(case)
    until_ns = _truncated_at_ns(case)
    events, situations = _replay(case, _events_in_order(case, until_ns), oracles)
    stats = {"events": events, "judged_until_ns": until_ns, "situations": situations}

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
    summary = f"{events} events obey every rule that can be checked in a record"
    coverage = all_of(events, "traced events")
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
    last_rows = [rows.last for rows in case.trace.values() if rows.last]
    return min((row.time_ns for row in last_rows if row.kind == "bounded"), default=None)


def _events_in_order(case: Case, until_ns: int | None) -> Iterator[tuple[_Source, AgentEvent]]:
    """Steps precede the decisions of the same time, except that new members follow from an applied slot."""
    ids = {name: agent for agent, name in enumerate(case.roster.names)}
    files = [
        (_Source(ids[name], incarnation, folder), rows)
        for folder, events in (("trace", case.trace), ("decided", case.decided))
        for (name, incarnation), rows in events.items()
        if name in ids
    ]
    postponed: list[tuple[_Source, AgentEvent]] = []
    """The steps of one time, from a ``members`` event on."""
    for source, row in in_time_order(files):
        if postponed and row.time_ns > postponed[0][1].time_ns:
            yield from postponed
            postponed.clear()
        if until_ns is not None and row.time_ns >= until_ns:
            return
        if row.kind == "members" or (postponed and source == postponed[-1][0]):
            postponed.append((source, row))
        else:
            yield source, row
    yield from postponed


def _replay(case: Case, events: Iterable[tuple[_Source, AgentEvent]], oracles: OnlineOracles) -> tuple[int, list[str]]:
    """Feed all events to the oracles.

    Returns their number, and the coverage points that were reached before the final power cut.
    """
    cut_ns, _ = case.final_cut or (None, None)
    log = case.log
    situations = None
    count = 0
    for (agent, incarnation, _), row in events:
        count += 1
        if situations is None and cut_ns is not None and row.time_ns >= cut_ns:
            situations = list(oracles.situations.all_reached())
        value = row.value
        if value and row.slot in log and log[row.slot].value == value:
            value = log[row.slot].value  # the oracles keep values, and need no copies of their own
        oracles.observe(agent, incarnation, row.time_ns, row.kind, row.ballot, row.slot, value, row.extra)
    if situations is None:
        situations = list(oracles.situations.all_reached())
    return count, situations
