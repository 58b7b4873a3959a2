"""Validity: only commands that clients requested are chosen, unaltered, and not before they were requested.

No-ops are allowed, and so are batches up to the plan's size limit. The check needs the whole history, since a command
that nobody asked for looks like one whose invocation is missing from the history.

Rules
* validity/not-requested, validity/altered, validity/too-early: every chosen command was requested by a client, with the
  same content, before it was chosen (Paxos Made Simple 2.1).
* validity/batch-too-long: a slot holds at most ``limits.batch_commands`` commands.
"""

from harness.checkers.agreed_log import Chosen, Entry, brief
from harness.checkers.calls import Call
from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.checkers.model import KNOWN, shown
from harness.record.results import CheckResult, Violation
from harness.record.rows import Command

NAME = "validity"
ABOUT = "Only commands that a client requested are chosen, unaltered, and not before they were requested."


def check(case: Case) -> CheckResult:
    limit = case.plan.limits.batch_commands
    violations = [_too_long(slot, chosen, limit) for slot, chosen in case.log.items() if len(chosen.value) > limit]
    entries = [entry for entry in case.entries if entry.command.f in KNOWN]
    for entry in entries:
        call = entry.call
        if call is None:
            violations.append(_violation(entry, "not-requested", "no client asked for it"))
        elif not asks_for(call, entry.command):
            asked = f"{call.f} {call.key} {shown(call.value)}"
            violations.append(_violation(entry, "altered", f"the client asked for {asked}"))
        elif entry.chosen.time_ns < call.call_ns:
            early_ms = (call.call_ns - entry.chosen.time_ns) / 1e6
            violations.append(_violation(entry, "too-early", f"it was requested only {early_ms:.3f} ms later"))
    violations.sort(key=lambda violation: violation.slot or 0)
    summary = f"{len(entries)} chosen commands were all requested earlier and unaltered"
    coverage = all_of(len(entries), "chosen commands")
    return conclude(NAME, ABOUT, case, ("history",), violations, summary, {"commands": len(entries)}, coverage=coverage)


def asks_for(call: Call, command: Command) -> bool:
    """Whether the command is the one that the client's operation sent."""
    if call.f != command.f or call.key != command.key:
        return False
    if call.f == "multi":
        # In the history an epoch test has no operand, because the client fills in the epoch later.
        guard = [[test, key, None if test == "epoch" else operand] for test, key, operand in command.expected]
        return list(call.value) == [guard, command.value]
    if call.f == "cas":
        return list(call.value) == [command.expected, command.value]
    return bool(call.value == command.value)


def _violation(entry: Entry, rule: str, why: str) -> Violation:
    learner, _ = entry.chosen.learner
    text = brief((entry.command,))
    return Violation(
        rule=f"validity/{rule}",
        sentence=f"slot {entry.slot}: {text} was chosen, but {why}",
        time_ns=entry.chosen.time_ns,
        slot=entry.slot,
        key=entry.command.key,
        agents=(learner,),
        values=(text,),
    )


def _too_long(slot: int, chosen: Chosen, limit: int) -> Violation:
    learner, _ = chosen.learner
    return Violation(
        rule="validity/batch-too-long",
        sentence=f"slot {slot}: {len(chosen.value)} commands were chosen at once; a batch holds at most {limit}",
        time_ns=chosen.time_ns,
        slot=slot,
        agents=(learner,),
        values=(brief(chosen.value),),
    )
