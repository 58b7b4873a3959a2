"""Agreement: all learners learned and applied one value for each slot, also after restarts.

The check works on an incomplete record too, since two rows that differ are always a violation. It does not decide which
value is right, and counts as not tested if no two learners have learned the same slot.

Rules
* agreement/two-values: all learners, also after restarts,
  learn and apply one value for each slot (Paxos Made Simple 2.1).
"""

from harness.checkers.agreed_log import Chosen, Learner, brief, learned_slots
from harness.checkers.case import Case, conclude
from harness.record.results import CheckResult, Coverage, Violation
from harness.record.rows import AgentEvent

NAME = "agreement"
ABOUT = "All learners, over all incarnations, learned and applied the same value in each slot."
NOT_SIMULATED = "the oracle ``decisions`` sees every learned value when it is learned"


def check(case: Case) -> CheckResult:
    learned = learned_slots(case.decided.items())
    conflicts = learned.conflicts.items()
    violations = [_two_values(slot, case.log[slot], *other.evidence) for slot, other in conflicts if other.evidence]
    compared = len(learned.compared)
    stats = {"rows": learned.count, "slots": len(case.log), "compared": compared}
    summary = f"{compared:,} slots compared, one value per slot"
    why = "no two learners have learned the same slot" if learned.first and not compared else ""
    coverage = Coverage(compared, len(learned.first), "decided slots", why=why, optional=True)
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
