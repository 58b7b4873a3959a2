"""The evidence for ``checkers/agreement.py``: the slots that the built-in Paxos has recorded as learned and applied."""

from harness.checkers.agreed_log import Chosen, Learner, brief, learned_slots
from harness.checkers.agreement import ABOUT, NAME, Learned
from harness.checkers.case import Case, conclude
from harness.record.results import TWO_VALUES, CheckResult, Violation
from harness.record.rows import AgentEvent

__all__ = ["ABOUT", "NAME", "check"]
NOT_SIMULATED = "the oracle ``decisions`` sees every learned value when it is learned"

type Evidence = tuple[Learner, AgentEvent] | None


def check(case: Case) -> CheckResult:
    learned = learned_slots(case.decided.items())

    def describe(slot: int, _first: Learned[Evidence], second: Learned[Evidence]) -> Violation:
        assert second.evidence is not None
        return _two_values(slot, case.log[slot], *second.evidence)

    compared = len(learned.compared)
    stats = {"rows": learned.count, "slots": len(case.log), "compared": compared}
    summary = f"{compared:,} slots compared, one value per slot"
    return conclude(
        NAME, ABOUT, case, (), learned.violations(describe), summary, stats, learned.coverage("decided slots")
    )


def _two_values(slot: int, chosen: Chosen, second: Learner, row: AgentEvent) -> Violation:
    first_name, first_incarnation = chosen.learner
    second_name, second_incarnation = second
    restarted = first_name == second_name and first_incarnation != second_incarnation
    who = "the same learner after a restart" if restarted else second_name
    verb = "learned" if row.kind == "chosen" else "applied"
    event = {"time_ns": row.time_ns, "ballot": row.ballot, "kind": row.kind}
    return Violation(
        rule=TWO_VALUES,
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
