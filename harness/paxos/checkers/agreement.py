"""Agreement: all learners learned and applied one value for each slot, also after restarts.

The check works on an incomplete record too, since two rows that differ are always a violation. It does not decide which
value is right, and does not require that anything was learned.

Rules
* agreement/two-values: all learners, also after restarts,
  learn and apply one value for each slot (Paxos Made Simple 2.1).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from harness.checkers.agreed_log import Chosen, Learner, brief
from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.record.results import CheckResult, Violation
from harness.record.rows import AgentEvent

if TYPE_CHECKING:
    import numpy as np
    from numpy.typing import NDArray

    Ints = NDArray[np.int64]

NAME = "agreement"
ABOUT = "All learners, over all incarnations, learned and applied the same value in each slot."
NOT_SIMULATED = "the oracle ``decisions`` sees every learned value when it is learned"


def disagreements(slot: Ints, value: Ints) -> Ints:
    """The indexes of the rows whose value id differs from the one learned first in that slot.

    ``slot`` and ``value`` are parallel columns, in the order of learning.
    The time is linear unless slots are very sparse.
    """
    import numpy as np

    if not len(slot):
        return np.zeros(0, np.int64)
    dense = slot
    too_sparse_to_index = slot.min() < 0 or slot.max() > 4 * len(slot) + 1024
    if too_sparse_to_index:
        _, dense = np.unique(slot, return_inverse=True)
    first = np.full(int(dense.max()) + 1, -1, np.int64)
    first[dense[::-1]] = value[::-1]  # reversed, because the last assignment to an index wins
    return np.flatnonzero(first[dense] != value)


def columns(case: Case) -> tuple[Ints, Ints, list[tuple[Learner, AgentEvent]]]:
    """The slot, value id and source of every ``chosen`` and ``applied`` row, in order of time.

    Equal values get equal ids.
    """
    import numpy as np

    rows = [
        (learner, row)
        for learner, events in case.decided.items()
        for row in events
        if row.value is not None and (row.kind == "chosen" or row.kind == "applied")
    ]
    rows.sort(key=lambda pair: pair[1].time_ns)
    encode = msgspec.msgpack.Encoder().encode
    ids: dict[bytes, int] = {}
    value = np.fromiter((ids.setdefault(encode(row.value), len(ids)) for _, row in rows), np.int64, len(rows))
    slot = np.fromiter((row.slot for _, row in rows), np.int64, len(rows))
    return slot, value, rows


def check(case: Case) -> CheckResult:
    slot, value, rows = columns(case)
    first_wrong: dict[int, int] = {}
    for position in disagreements(slot, value).tolist():
        first_wrong.setdefault(int(slot[position]), position)
    violations = [_two_values(at, case.log[at], *rows[position]) for at, position in first_wrong.items()]
    stats = {"rows": len(rows), "slots": len(case.log)}
    summary = f"{len(case.log)} slots, {len(rows)} learned or applied values, one value per slot"
    coverage = all_of(len(case.log), "decided slots")
    return conclude(NAME, ABOUT, case, (), violations, summary, stats, coverage=coverage)


def _two_values(slot: int, chosen: Chosen, second: Learner, row: AgentEvent) -> Violation:
    first_name, first_incarnation = chosen.learner
    second_name, second_incarnation = second
    restarted = first_name == second_name and first_incarnation != second_incarnation
    who = "the same learner after a restart" if restarted else second_name
    verb = "learned" if row.kind == "chosen" else "applied"
    event = {"time_ns": row.time_ns, "ballot": row.ballot, "kind": row.kind}
    return Violation(
        rule="agreement/two-values",
        sentence=(
            f"slot {slot} holds two values: "
            f"{first_name} (incarnation {first_incarnation}) learned {brief(chosen.value)}, "
            f"{who} (incarnation {second_incarnation}) {verb} {brief(row.value)}"
        ),
        time_ns=row.time_ns,
        slot=slot,
        agents=(first_name, second_name),
        values=(brief(chosen.value), brief(row.value)),
        details={
            "first": {"agent": first_name, "incarnation": first_incarnation, "time_ns": chosen.time_ns},
            "second": {"agent": second_name, "incarnation": second_incarnation, **event},
        },
    )
