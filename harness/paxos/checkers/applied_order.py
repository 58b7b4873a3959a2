"""Applied order: nodes apply the chosen values slot by slot, with the same results as all others.

Each incarnation applies consecutive slots, starting from its recovered state (``started.commit``) or from a snapshot
that it installed. An older snapshot never replaces newer state. Checksums of results are equal at equal slots, and so
are checksums of states (``snapshot``, ``installed``, ``stopped``).

Rules
* applied-order/gap, applied-order/repeated, applied-order/installed-backwards: slots are applied one after the other,
  each once, and no older snapshot replaces newer state (Paxos Made Simple 3).
* applied-order/not-chosen: a node applies the value that was chosen for the slot.
* applied-order/outcomes-differ, applied-order/states-differ: equal slots give equal results and states.
* applied-order/reads-differ: in the simulator, learners at the same slot give the same answers when the harness reads
  from each of them at the end of the run.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from harness.checkers.agreed_log import Learner, brief, skipped
from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.paxos.checkers.memory_damage import DamagePeriods
from harness.paxos.oracles.events import recovered_commit
from harness.record.agent_events import AgentEvents
from harness.record.results import CheckResult, Violation
from harness.record.rows import AgentEvent

NAME = "applied-order"
ABOUT = "Every incarnation applies the chosen values slot by slot, with the same outcomes and states as all others."
NOT_SIMULATED = "the oracle ``decisions`` sees every applied slot when it is applied"


_OCCASIONS = {
    "snapshot": "took a snapshot",
    "installed": "installed a snapshot",
    "restored": "restarted from a snapshot",
    "stopped": "stopped",
}
"""The kinds of event that report a checksum of the state, and how a violation describes them."""


class _State(NamedTuple):
    """The checksum of a learner's state after ``slot``, and the event that reported it."""

    learner: Learner
    slot: int
    checksum: Any
    event: AgentEvent


def check(case: Case) -> CheckResult:
    """Check each ``Learner`` (one incarnation of a node) by itself, and then against the others.

    A learner is not compared with the others while a fault has damaged its memory.
    """
    violations: list[Violation] = []
    for learner, rows in case.decided.items():
        violations += _misapplied(case, learner, rows)
    damaged = DamagePeriods(case.decided)
    violations += _compare_outcomes(case, damaged)
    states = [state for state in _reported_states(case) if not damaged.has(state.learner, state.event.time_ns)]
    violations += _compare_states(states)
    violations.sort(key=lambda violation: violation.time_ns)

    applied = sum(rows.counts["applied"] for rows in case.decided.values())
    stats = {"applied": applied, "states_compared": len(states)}
    summary = f"{applied} slots applied in order with equal outcomes, {len(states)} states compared"
    coverage = all_of(applied, "applied slots")
    return conclude(NAME, ABOUT, case, (), violations, summary, stats, coverage=coverage)


def _misapplied(case: Case, learner: Learner, rows: AgentEvents) -> Iterator[Violation]:
    """Follow one learner's state through its events, and check that it takes the chosen values in order."""

    def violation(rule: str, row: AgentEvent, what: str) -> Violation:
        sentence = f"{_who(learner)} {what}"
        return Violation(f"applied-order/{rule}", sentence, row.time_ns, row.slot, agents=_names(learner))

    state_slot: int | None = None  # the last slot that the state includes, once an event has shown it
    for row in rows:
        if row.kind == "started":
            if state_slot is None:  # slots replayed in recovery may precede ``started``
                state_slot = recovered_commit(row.extra)
        elif row.kind == "state_damaged":  # the learner discards its state
            state_slot = 0
        elif row.kind == "installed":
            if state_slot is not None and row.slot < state_slot:
                what = f"installed a snapshot up to slot {row.slot} over its state of slot {state_slot}"
                yield violation("installed-backwards", row, what)
            state_slot = row.slot
        elif row.kind == "applied":
            if state_slot is not None and row.slot <= state_slot:
                what = f"applied slot {row.slot} again, but its state was at slot {state_slot}"
                yield violation("repeated", row, what)
            elif state_slot is not None and row.slot > state_slot + 1:
                what = f"applied slot {row.slot} without slot {state_slot + 1}, but its state was at slot {state_slot}"
                yield violation("gap", row, what)
            state_slot = row.slot
            chosen = case.log.get(row.slot)
            if row.value is not None and chosen is not None and row.value != chosen.value:
                what = f"applied {brief(row.value)} in slot {row.slot}, where {brief(chosen.value)} is chosen"
                yield violation("not-chosen", row, what)


def _who(learner: Learner) -> str:
    name, incarnation = learner
    return f"{name} (incarnation {incarnation})"


def _names(*learners: Learner) -> tuple[str, ...]:
    return tuple(name for name, _ in learners)


def _compare_outcomes(case: Case, damaged: DamagePeriods) -> Iterator[Violation]:
    """Yield at most one violation per slot. The outcome is the ``extra`` of an ``applied`` row, if it was recorded."""
    disputed = [slot for slot, rows in case.applied_rows.items() if len(rows) > 1]
    for slot, undamaged in _undamaged_rows(case, disputed, damaged).items():
        if not undamaged:
            continue
        first, first_row = undamaged[0]
        expected = first_row.extra
        for learner, row in undamaged[1:]:
            if row.extra != expected and row.extra is not None and expected is not None:
                yield _outcomes_differ(slot, first, first_row, learner, row)
                break


def _undamaged_rows(
    case: Case, slots: list[int], damaged: DamagePeriods
) -> dict[int, list[tuple[Learner, AgentEvent]]]:
    """For each of the slots, the learners that applied it with a sound state, and their rows."""
    found: dict[int, list[tuple[Learner, AgentEvent]]] = {slot: [] for slot in slots}
    if not slots:
        return found
    for learner, rows in case.decided.items():
        for row in rows.of_kinds("applied"):
            if row.slot in found and not damaged.has(learner, row.time_ns):
                found[row.slot].append((learner, row))
    return found


def _outcomes_differ(slot: int, first: Learner, row: AgentEvent, second: Learner, other: AgentEvent) -> Violation:
    detail = "their results differ"
    if skipped(row) != skipped(other):
        detail = f"they skipped different commands: {_skips(row)} and {_skips(other)}"
    return Violation(
        rule="applied-order/outcomes-differ",
        sentence=f"{_who(first)} and {_who(second)} applied slot {slot} with different outcomes: {detail}",
        time_ns=max(row.time_ns, other.time_ns),
        slot=slot,
        agents=_names(first, second),
        values=(repr(row.extra), repr(other.extra)),
    )


def _skips(row: AgentEvent) -> str:
    return ", ".join(f"number {position + 1} ({reason})" for position, reason in skipped(row).items()) or "none"


def _reported_states(case: Case) -> Iterator[_State]:
    """Every state whose checksum is in the record. A node computes none for a snapshot of a large state."""
    for learner, rows in (*case.decided.items(), *case.trace.items()):
        for row in rows.of_kinds(*_OCCASIONS):
            if row.kind != "stopped":
                slot = row.slot
                checksum = row.extra
            elif isinstance(row.extra, dict):
                slot = int(row.extra.get("commit", 0))
                checksum = row.extra.get("state_digest")
            else:
                continue
            if checksum is not None:
                yield _State(learner, slot, checksum, row)


def _compare_states(states: list[_State]) -> Iterator[Violation]:
    """Compare each state with the first one of the same slot."""
    first_of_slot: dict[int, _State] = {}
    for state in states:
        first = first_of_slot.setdefault(state.slot, state)
        if state.checksum != first.checksum:
            yield Violation(
                rule="applied-order/states-differ",
                sentence=(
                    f"after slot {state.slot} the state of {_who(state.learner)} differs from that of "
                    f"{_who(first.learner)} (reported when it {_OCCASIONS[state.event.kind]})"
                ),
                time_ns=state.event.time_ns,
                slot=state.slot,
                agents=_names(first.learner, state.learner),
                values=(repr(first.checksum), repr(state.checksum)),
            )
