"""Exactly once: however often a command is chosen, it is executed once.

A retry may be chosen in a second slot. The session table must make learners skip it there, and the ``applied`` row
lists skipped commands. Two things can go wrong: a command is executed twice, or a command is skipped although it was
never executed (its client reused a sequence number, so a new operation is lost).

Rules
* exactly-once/executed-twice: a command is executed in one slot only (Ongaro's thesis 6.3).
* exactly-once/swallowed: a command that is skipped as a duplicate was executed before.
"""

from collections.abc import Iterable

from harness.checkers.case import NOT_APPLIED, Case, Entry, OperationName, brief, conclude, skipped
from harness.checkers.coverage import all_of
from harness.checkers.model import KNOWN
from harness.paxos.checkers.violations import about_entry
from harness.record.results import CheckResult, Violation

NAME = "exactly-once"
ABOUT = "Each command is executed at most once, and skipped as a duplicate only if it was executed before."

Place = tuple[int, int]
"""(slot, index in its batch)"""


def check(case: Case) -> CheckResult:
    first: dict[OperationName, Entry] = {}
    again: dict[OperationName, list[Place]] = {}
    for entry in case.entries:
        if entry.command.f in KNOWN:
            before = first.setdefault(entry.operation, entry)
            if before is not entry:
                again.setdefault(entry.operation, [(before.slot, before.place)]).append((entry.slot, entry.place))
    violations = list(_wrongly_skipped(case))
    for operation in sorted(again, key=lambda operation: again[operation]):
        violation = _executed_twice(case, operation, again[operation])
        if violation:
            violations.append(violation)
    violations.sort(key=lambda violation: violation.time_ns)
    repeated = sum(len(where) - 1 for where in again.values())
    summary = f"{len(first)} commands, {repeated} chosen again and skipped there"
    stats = {"commands": len(first), "chosen_again": repeated}
    coverage = all_of(len(first), "commands")
    return conclude(NAME, ABOUT, case, (), violations, summary, stats, coverage=coverage)


def _executed_twice(case: Case, operation: OperationName, where: list[Place]) -> Violation | None:
    """Return a violation that names the first learner to execute the command a second time, or None."""
    executions = []
    for slot, index in where:
        for learner, row in case.applied_rows.get(slot, ()):
            if index not in skipped(row):
                executions.append((slot, index, learner, row))
                break
    if len(executions) < 2:
        return None
    first_slot, *_ = executions[0]
    slot, index, (agent, incarnation), row = executions[1]
    command = case.log[slot].value[index]
    text = brief((command,))
    again = f"by {agent} (incarnation {incarnation}) again in slot {slot}"
    return Violation(
        rule="exactly-once/executed-twice",
        sentence=f"{text} was executed twice: in slot {first_slot}, and {again}",
        time_ns=row.time_ns,
        slot=slot,
        key=command.key,
        agents=(agent,),
        values=(text,),
        details={"places": where, "operation": operation},
    )


def _wrongly_skipped(case: Case) -> Iterable[Violation]:
    """Commands skipped as duplicates that were never executed."""
    last_executed = dict.fromkeys((entry.command.client for entry in case.entries if entry.skip == "duplicate"), -1)
    if not last_executed:
        return
    for entry in case.entries:
        command = entry.command
        client = command.client
        seq = command.seq
        if client not in last_executed or command.f not in KNOWN:
            continue
        if entry.skip is None or entry.skip == NOT_APPLIED:
            last_executed[client] = max(seq, last_executed[client])
        elif entry.skip == "duplicate" and entry.applied is not None and last_executed[client] < seq:
            text = brief((command,))
            what = f"skipped {text} as a duplicate, but neither it nor a later one of that client was executed before"
            yield about_entry("exactly-once/swallowed", entry, what, key=command.key, values=(text,))
