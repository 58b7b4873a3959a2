"""Durability: every acknowledged write is in the agreed log, and is still there after power cuts.

At the end of a run the power of all nodes is cut and they restart. What each one recovered (``started.commit``),
installed and applied since then shows which writes survived. An acknowledged write must be covered by the final state
of a majority of the learners. If a disk was really full, or a majority of the disks was lost, the result is
inconclusive. The check does not distinguish a lost write from one that is not relearned in time: clients cannot read
either. After the steps of a plan without a clock the learners get no time to catch up, so only the log is checked.

Rules
* durability/acknowledged-not-chosen: a write that was acknowledged is in a slot of the log.
* durability/acknowledged-lost: an acknowledged write is in the final state of a majority of the learners.
* durability/sent-before-synced: on real processes, a node's messages rely only on data that it was seen to sync.
"""

from typing import Any

from harness.checkers.calls import Call
from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.paxos.checkers.crashes import excused, failed_disks, lost_majority
from harness.paxos.checkers.last_members import electorate_of
from harness.paxos.checkers.positions import final_positions
from harness.paxos.checkers.violations import about_call
from harness.record.results import CheckResult, Violation
from harness.record.rows import AgentEvent
from nemesis.plan import changes_members

NAME = "durability"
ABOUT = "Every acknowledged write is in the agreed log and in a majority's state after the final power cut."


def check(case: Case) -> CheckResult:
    trials = _trial_recoveries(case)
    violations = _sent_before_synced(trials)
    acknowledged = case.acknowledged
    positions = final_positions(case)
    counted = set(case.roster.learner_names)
    if changes_members(case.plan):  # removed nodes and spares need not hold anything
        counted = {case.roster.names[agent] for agent in electorate_of(case).latest.agents}
    needed = len(counted) // 2 + 1
    covered = sorted((slot for name, slot in positions.items() if name in counted), reverse=True)
    safe_slot = covered[needed - 1] if len(covered) >= needed else 0  # the last slot that a majority holds
    lost: list[tuple[Call, int]] = []
    for index, call in acknowledged.items():
        execution = case.execution_of.get(index)
        if execution is None:
            sentence = f"{call.name} was acknowledged, but no slot of the agreed log executed it"
            violations.append(about_call("durability/acknowledged-not-chosen", sentence, call))
        elif execution.slot > safe_slot and not case.plan.steps:
            lost.append((call, execution.slot))
    case.look_for_holes()
    states = ", ".join(f"{name} up to slot {position}" for name, position in sorted(positions.items()))
    for call, slot in lost:
        sentence = f"{call.name} was acknowledged (slot {slot}), but at the end fewer than {needed} learners hold it"
        behind = tuple(sorted(name for name, position in positions.items() if position < slot))
        violations.append(
            about_call("durability/acknowledged-lost", f"{sentence}: {states}", call, slot, agents=behind)
        )
    stats: dict[str, Any] = {
        "trial_recoveries": len(trials),
        "acknowledged_writes": len(acknowledged),
        "final_positions": positions,
        "power_cut_at_end": case.final_cut is not None,
    }
    how = "after the final power cut" if case.final_cut else "at the end (no final power cut was made)"
    summary = f"{len(acknowledged)} acknowledged writes are all present {how}"
    if case.plan.steps:
        summary = f"{len(acknowledged)} acknowledged writes are all in the agreed log"
    if trials:
        summary += f"; {len(trials)} trial recoveries from synced data lost nothing"
    coverage = all_of(len(acknowledged), "acknowledged writes")
    result = conclude(NAME, ABOUT, case, ("decided", "history", "end"), violations, summary, stats, coverage=coverage)
    if len(lost) < len(violations):  # a disk failure excuses only lost writes
        return result
    return excused(result, lost_majority(case) + failed_disks(case))


def _trial_recoveries(case: Case) -> list[tuple[str, AgentEvent]]:
    """(agent, row) of each trial recovery, in order of time."""
    trials = [(name, row) for (name, _), rows in case.decided.items() for row in rows.of_kinds("trial_recovery")]
    return sorted(trials, key=lambda trial: trial[1].time_ns)


def _sent_before_synced(trials: list[tuple[str, AgentEvent]]) -> list[Violation]:
    """The first failed trial of each agent."""
    violations: dict[str, Violation] = {}
    for name, row in trials:
        if row.extra and name not in violations:
            sentence = f"{name} {row.extra}"
            violations[name] = Violation("durability/sent-before-synced", sentence, row.time_ns, agents=(name,))
    return list(violations.values())
