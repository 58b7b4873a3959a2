"""Exactly once: however often a command is chosen, it is executed at most once.

A retry may be chosen in a second slot. The session table must make learners skip it there, and the ``applied`` row
lists skipped commands. A session remembers only its client's highest executed sequence number, and skips every command
up to that number as a duplicate. This rightly includes a late copy of a command that was never executed, because its
client has moved on. So a skip is wrong only above that number. ``durability`` and ``witness`` check that every
operation that succeeded for its client was executed.

Rules
* exactly-once/executed-twice: a command is executed in one slot only (Ongaro's thesis 6.3).
* exactly-once/swallowed: a command is skipped as a duplicate only after it, or a later one of its client, was executed.
"""

from collections.abc import Iterable
from typing import NamedTuple

from harness.checkers.agreed_log import NOT_APPLIED, Entry, Learner, brief, skipped
from harness.checkers.calls import OperationName
from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.checkers.model import KNOWN
from harness.paxos.checkers.violations import about_entry
from harness.record.results import CheckResult, Violation

NAME = "exactly-once"
ABOUT = "Each command is executed at most once, and skipped as a duplicate only if its session has reached it."

Place = tuple[int, int]
"""(slot, index in its batch)"""


class _Execution(NamedTuple):
    slot: int
    place: int
    learner: Learner
    time_ns: int


def check(case: Case) -> CheckResult:
    first: dict[OperationName, Entry] = {}
    places_of_repeated: dict[OperationName, list[Place]] = {}
    for entry in case.entries:
        if entry.command.f not in KNOWN:  # not a client's operation
            continue
        original = first.setdefault(entry.operation, entry)
        if original is not entry:
            places = places_of_repeated.setdefault(entry.operation, [(original.slot, original.place)])
            places.append((entry.slot, entry.place))
    violations = list(_wrongly_skipped(case))
    for operation in sorted(places_of_repeated, key=lambda operation: places_of_repeated[operation]):
        violation = _executed_twice(case, operation, places_of_repeated[operation])
        if violation:
            violations.append(violation)
    violations.sort(key=lambda violation: violation.time_ns)
    repeated = sum(len(places) - 1 for places in places_of_repeated.values())
    summary = f"{len(first)} commands, {repeated} chosen again and skipped there"
    stats = {"commands": len(first), "chosen_again": repeated}
    coverage = all_of(len(first), "commands")
    return conclude(NAME, ABOUT, case, (), violations, summary, stats, coverage=coverage)


def _executed_twice(case: Case, operation: OperationName, places: list[Place]) -> Violation | None:
    """Return a violation that names the first learner to execute the command a second time, or None."""
    executions = []
    for slot, index in places:
        for learner, row in case.applied_rows.get(slot, ()):
            if index not in skipped(row):
                executions.append(_Execution(slot, index, learner, row.time_ns))
                break
    if len(executions) < 2:
        return None
    first, second = executions[:2]
    agent, incarnation = second.learner
    command = case.log[second.slot].value[second.place]
    text = brief((command,))
    again = f"by {agent} (incarnation {incarnation}) again in slot {second.slot}"
    return Violation(
        rule="exactly-once/executed-twice",
        sentence=f"{text} was executed twice: in slot {first.slot}, and {again}",
        time_ns=second.time_ns,
        slot=second.slot,
        key=command.key,
        agents=(agent,),
        values=(text,),
        details={"places": places, "operation": operation},
    )


def _wrongly_skipped(case: Case) -> Iterable[Violation]:
    """Commands skipped as duplicates although their seq is above all that were executed for their client."""
    clients_with_skips = {entry.command.client for entry in case.entries if entry.skip == "duplicate"}
    if not clients_with_skips:
        return
    highest_seq = dict.fromkeys(clients_with_skips, -1)
    for entry in case.entries:
        command = entry.command
        client = command.client
        seq = command.seq
        if client not in clients_with_skips or command.f not in KNOWN:
            continue
        if entry.skip is None or entry.skip == NOT_APPLIED:  # without an ``applied`` row, assume that it was executed
            highest_seq[client] = max(seq, highest_seq[client])
        elif entry.skip == "duplicate" and entry.applied is not None and highest_seq[client] < seq:
            text = brief((command,))
            what = f"skipped {text} as a duplicate, but neither it nor a later one of that client was executed before"
            yield about_entry("exactly-once/swallowed", entry, what, key=command.key, values=(text,))
