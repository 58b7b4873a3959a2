"""Checks that the record of a run is complete, so that the other checkers can rely on it.

A node's file may end in a torn block: the node was killed before anybody acted on that block. Clients are
not killed before a run ends, so their files must be whole. Missing or damaged files, invocations and completions that
do not match, a slot missing from every log, or a trace truncated at its size limit make the run INCONCLUSIVE, since
they say nothing about the system under test. A simulated run cannot lose records, so there these problems are
violations.

All writers read one clock, so their files are merged by time. Causes must then precede their effects: no vote is
earlier than the proposal it is for, and no command is chosen before its client sent it.

Rules
* client/seq-reused: a client gives each operation its own number.
* record/decided, record/history, record/trace, record/faults, record/end: in the simulator, where nothing can be lost,
  every part of the record is present and consistent. If not, the code of nodes or clients is wrong.
"""

from collections.abc import Iterator

from harness.checkers.case import MAX_VIOLATIONS, Case
from harness.checkers.coverage import all_of
from harness.paxos.checkers.violations import problems_as_violations
from harness.record.results import CheckResult, Verdict
from harness.record.rows import Ballot

NAME = "record"
ABOUT = "The record is complete: files are undamaged, operations pair up, and no learner's log has gaps."
NOT_SIMULATED = "in memory nothing that was recorded is lost"


def check(case: Case) -> CheckResult:
    counts = {
        "operations": len(case.calls),
        "slots": len(case.log),
        "incarnations": len(case.decided),
        "traced_incarnations": len(case.trace),
        "fault_events": len(case.faults),
        "torn_tails": len(case.run.torn),
        "holes": len(case.holes),
    }
    backwards = [] if case.deterministic else list(effects_before_causes(case))
    if backwards:
        # This checker runs first, so the later ones see the problem too, and do not rely on the trace.
        case.problems["trace"].append(f"the clocks of the processes disagree: {backwards[0]}")
        counts["effects_before_causes"] = len(backwards)
    problems = [problem for part in case.problems.values() for problem in part]
    if problems and case.deterministic:
        violations = tuple(problems_as_violations(case))
        return CheckResult(
            NAME, Verdict.FAIL, summary=problems[0], violations=violations[:MAX_VIOLATIONS], stats=counts, about=ABOUT
        )
    if problems:
        more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
        stats = counts | {"problems": problems[:20]}
        return CheckResult(
            NAME, Verdict.INCONCLUSIVE, summary=f"{problems[0]}{more}", violations=(), stats=stats, about=ABOUT
        )
    if not case.calls:
        return CheckResult(
            NAME,
            Verdict.INCONCLUSIVE,
            summary="the history holds no operation",
            violations=(),
            stats=counts,
            about=ABOUT,
        )
    summary = f"{counts['operations']} operations, {counts['slots']} slots, {counts['incarnations']} incarnations"
    coverage = all_of(len(case.calls), "operations")
    return CheckResult(NAME, Verdict.PASS, summary, (), counts, ABOUT, coverage=coverage)


def effects_before_causes(case: Case) -> Iterator[str]:
    """Pairs of events in different processes whose cause is recorded later than its effect."""
    yield from _votes_before_proposals(case)
    yield from _decisions_before_requests(case)


def _votes_before_proposals(case: Case) -> Iterator[str]:
    proposed: dict[tuple[Ballot | None, int], tuple[int, str]] = {}
    """(ballot, slot) -> the time and the leader of its earliest proposal."""
    for (name, _), rows in case.trace.items():
        for row in rows.of_kinds("propose"):
            key = row.ballot, row.slot
            proposed[key] = min(proposed.get(key, (row.time_ns, name)), (row.time_ns, name))
    for (name, _), rows in case.trace.items():
        for row in rows.of_kinds("accepted"):
            if (row.ballot, row.slot) not in proposed:
                continue
            time_ns, leader = proposed[row.ballot, row.slot]
            if row.time_ns < time_ns:
                yield f"{name} voted in slot {row.slot} {time_ns - row.time_ns} ns before {leader} proposed there"


def _decisions_before_requests(case: Case) -> Iterator[str]:
    for slot, chosen in case.log.items():
        for command in chosen.value:
            call = case.call_of.get((command.client, command.seq))
            if call is not None and chosen.time_ns < call.call_ns:
                early_ns = call.call_ns - chosen.time_ns
                name, _ = chosen.learner
                yield f"{name} learned {call.name} in slot {slot} {early_ns} ns before it was requested"
