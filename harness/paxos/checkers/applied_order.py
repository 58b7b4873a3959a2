"""Applied order: agents apply the chosen values slot by slot, with the same results as all others.

Each incarnation applies consecutive slots, starting from its recovered state (``started.commit``) or from a snapshot
that it installed. An older snapshot never replaces newer state. Checksums of results are equal at equal slots, and so
are checksums of states (``snapshot``, ``installed``, ``stopped``).

Rules
* applied-order/gap, applied-order/repeated, applied-order/installed-backwards: slots are applied one after the other,
  each once, and no older snapshot replaces newer state (Paxos Made Simple 3).
* applied-order/not-chosen: a node applies the value that was chosen for the slot.
* applied-order/outcomes-differ, applied-order/states-differ: equal slots give equal results and states.
"""

from collections.abc import Iterator
from typing import Any

from harness.checkers.agreed_log import Learner, brief, skipped
from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.paxos.checkers.memory_damage import DamagePeriods
from harness.paxos.oracles.events import recovered_commit
from harness.record.results import CheckResult, Violation
from harness.record.rows import AgentEvent

NAME = "applied-order"
ABOUT = "Every incarnation applies the chosen values slot by slot, with the same outcomes and states as all others."
NOT_SIMULATED = "the oracle ``decisions`` sees every applied slot when it is applied"


def check(case: Case) -> CheckResult:
    violations = []
    for learner, rows in case.decided.items():
        for row, rule, what in _misapplied(case, rows):
            text = f"{_who(learner)} {what}"
            violations.append(Violation(f"applied-order/{rule}", text, row.time_ns, row.slot, agents=_names(learner)))
    applied = sum(map(len, case.applied_rows.values()))
    damaged = DamagePeriods(case.decided)
    violations.extend(_compare_outcomes(case, damaged))
    compared, states = _compare_states(case, damaged)
    violations.extend(states)
    violations.sort(key=lambda violation: violation.time_ns)
    stats = {"applied": applied, "states_compared": compared}
    summary = f"{applied} slots applied in order with equal outcomes, {compared} states compared"
    coverage = all_of(applied, "applied slots")
    return conclude(NAME, ABOUT, case, (), violations, summary, stats, coverage=coverage)


def _misapplied(case: Case, rows: list[AgentEvent]) -> Iterator[tuple[AgentEvent, str, str]]:
    """Yield (row, rule, description) per violation of one incarnation.

    Slots replayed in recovery may precede ``started``.
    """
    position: int | None = None
    for row in rows:
        if row.kind == "started":
            if position is None:
                position = recovered_commit(row.extra)
        elif row.kind == "state_damaged":  # the learner discards its state
            position = 0
        elif row.kind == "installed":
            if position is not None and row.slot < position:
                what = f"installed a snapshot up to slot {row.slot} over its state of slot {position}"
                yield row, "installed-backwards", what
            position = row.slot
        elif row.kind == "applied":
            if position is not None and row.slot != position + 1:
                rule, how = ("repeated", "again") if row.slot <= position else ("gap", f"without slot {position + 1}")
                yield row, rule, f"applied slot {row.slot} {how}, but its state was at slot {position}"
            position = row.slot
            chosen = case.log.get(row.slot)
            if row.value is not None and chosen is not None and row.value != chosen.value:
                what = f"applied {brief(row.value)} in slot {row.slot}, where {brief(chosen.value)} is chosen"
                yield row, "not-chosen", what


def _who(learner: Learner) -> str:
    name, incarnation = learner
    return f"{name} (incarnation {incarnation})"


def _names(*learners: Learner) -> tuple[str, ...]:
    return tuple(name for name, _ in learners)


def _compare_outcomes(case: Case, damaged: DamagePeriods) -> Iterator[Violation]:
    """Yield at most one violation per slot. The outcome is the ``extra`` of an ``applied`` row, if it was recorded."""
    for slot, rows in case.applied_rows.items():
        undamaged = [(learner, row) for learner, row in rows if not damaged.has(learner, row.time_ns)]
        if not undamaged:
            continue
        first, first_row = undamaged[0]
        expected = first_row.extra
        for learner, row in undamaged[1:]:
            if row.extra != expected and row.extra is not None and expected is not None:
                yield _outcomes_differ(slot, first, first_row, learner, row)
                break


def _outcomes_differ(slot: int, first: Learner, row: AgentEvent, second: Learner, other: AgentEvent) -> Violation:
    detail = "their results differ"
    if skipped(row) != skipped(other):
        detail = f"they skipped different commands: {skipped(row)} and {skipped(other)}"
    return Violation(
        rule="applied-order/outcomes-differ",
        sentence=f"{_who(first)} and {_who(second)} applied slot {slot} with different outcomes: {detail}",
        time_ns=max(row.time_ns, other.time_ns),
        slot=slot,
        agents=_names(first, second),
        values=(repr(row.extra), repr(other.extra)),
    )


def _compare_states(case: Case, damaged: DamagePeriods) -> tuple[int, list[Violation]]:
    """Return the number of states compared, and the violations."""
    states: dict[int, tuple[Learner, Any]] = {}
    violations: list[Violation] = []
    compared = 0
    for learner, rows in (*case.decided.items(), *case.trace.items()):
        for row in rows:
            if row.kind in ("snapshot", "installed", "restored"):
                slot = row.slot
                digest = row.extra
            elif row.kind == "stopped" and isinstance(row.extra, dict):
                slot = int(row.extra.get("commit", 0))
                digest = row.extra.get("state_digest")
            else:
                continue
            if digest is None or damaged.has(learner, row.time_ns):
                continue
            first, known = states.setdefault(slot, (learner, digest))
            compared += 1
            if known != digest:
                sentence = f"after slot {slot} the state of {_who(learner)} differs from that of {_who(first)} "
                sentence += f"(reported when it {_HOW[row.kind]})"
                agents = _names(first, learner)
                values = (repr(known), repr(digest))
                rule = "applied-order/states-differ"
                violations.append(Violation(rule, sentence, row.time_ns, slot, agents=agents, values=values))
    return compared, violations


_HOW = {
    "snapshot": "took a snapshot",
    "installed": "installed a snapshot",
    "restored": "restarted from a snapshot",
    "stopped": "stopped",
}
