"""Checks the Paxos invariants on a recorded trace,
by replaying it in time order through the oracles (``all_oracles.py``).

The oracles name the step that broke safety, often long before a client could notice. If a trace is missing or was
truncated at its size limit, the events before that point are checked. Finding no violation is then INCONCLUSIVE.

Some rules can be checked only during a simulation.
The simulator writes their violations to the record, and they are read here.
"""

import msgspec

from harness.checkers.case import MAX_VIOLATIONS, SEEN, Case
from harness.checkers.coverage import all_of
from harness.paxos.oracles.all_oracles import OnlineOracles
from harness.record.results import CheckResult, Verdict, Violation
from nemesis.plan import changes_members

NAME = "invariants"
ABOUT = "Ballots, promises, votes and decisions obey the rules of Paxos at every traced step."
NOT_SIMULATED = "these are the oracles that see every step of a simulated run"


def check(case: Case) -> CheckResult:
    colocated = case.plan.cluster.deployment == "collapsed"
    oracles = OnlineOracles(
        case.roster.voters,
        case.roster.quorum,
        dict(enumerate(case.roster.names)),
        spares=case.roster.learners if colocated else (),
        decree_slots=case.plan.limits.window if colocated else 0,
        changes_members=changes_members(case.plan),
    )
    # Once a trace has reached its size limit, steps may be missing.
    until = min((rows[-1].time_ns for rows in case.trace.values() if rows and rows[-1].kind == "bounded"), default=None)
    ids = {name: agent for agent, name in enumerate(case.roster.names)}
    rows = [
        (row.time_ns, rank, ids[name], incarnation, row)
        for rank, part in enumerate((case.trace, case.decided))
        for (name, incarnation), events in part.items()
        if name in ids
        for row in events
        if until is None or row.time_ns < until
    ]
    rows.sort(key=lambda item: item[:2])  # stable: each file keeps its order, and steps precede their decisions
    cut_ns = None if case.final_cut is None else case.final_cut[0]
    situations = None
    for time_ns, _, agent, incarnation, row in rows:
        if situations is None and cut_ns is not None and time_ns >= cut_ns:
            situations = list(oracles.situations.all_reached())
        oracles.observe(agent, incarnation, time_ns, row.kind, row.ballot, row.slot, row.value, row.extra)
    if situations is None:
        situations = list(oracles.situations.all_reached())
    stats = {"events": len(rows), "judged_until_ns": until, "situations": situations}
    found = tuple(oracles.violations[:MAX_VIOLATIONS])
    problems = case.problems["trace"]
    notes = [row.evidence for row in case.faults if (row.fault, row.kind) == (-1, SEEN)]
    by_simulator = msgspec.convert(notes, list[Violation])
    # If a trace is missing or damaged (not just at its size limit), promises and votes seem to disappear.
    has_gaps = any("truncated at its size limit" not in problem for problem in problems)
    if by_simulator or (found and not has_gaps):
        found = tuple(sorted((*found, *by_simulator), key=lambda one: one.time_ns))
        return CheckResult(NAME, Verdict.FAIL, found[0].sentence, found, stats, ABOUT)
    if problems:
        text = f"the trace is incomplete ({problems[0]})"
        return CheckResult(
            NAME,
            Verdict.INCONCLUSIVE,
            text,
            violations=(),
            stats=stats | {"suspicions": [v.rule for v in found]},
            about=ABOUT,
        )
    summary = f"{len(rows)} events obey every rule that can be checked in a record"
    coverage = all_of(len(rows), "traced events")
    return CheckResult(NAME, Verdict.PASS, summary, (), stats, ABOUT, coverage=coverage)
