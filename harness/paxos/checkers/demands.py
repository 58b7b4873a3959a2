"""Which properties a run of the built-in Paxos must show, given its plan."""

from harness.checkers.case import Case
from harness.checkers.properties import Demand, Demands, beyond_model, checked_by, not_applicable
from harness.checkers.recorded import linearizable
from harness.paxos.checkers import crashes, durability, invariants, learned_slots, liveness, validity, witness


def paxos_demands(case: Case) -> Demands:
    if case.plan.steps:
        return _of_steps()
    of_learners = checked_by(learned_slots.NAME)
    if len(case.roster.learner_names) < 2:
        of_learners = not_applicable("the cluster has one learner", learned_slots.NAME)
    lost = next(iter(crashes.lost_majority(case)), "")

    def with_majority(*checks: str) -> Demand:
        return beyond_model(lost, *checks) if lost else checked_by(*checks)

    of_writes = with_majority(durability.NAME)
    if case.calls and all(map(case.is_read, case.calls)):
        of_writes = not_applicable("the workload never writes", durability.NAME)
    return Demands(
        agreement=of_learners,
        validity=checked_by(validity.NAME),
        votes=checked_by(invariants.NAME),
        acknowledged_writes=of_writes,
        client_results=checked_by(witness.NAME, linearizable.NAME),
        progress=with_majority(liveness.NAME),
        catching_up=with_majority(liveness.NAME),
        no_crash=checked_by(crashes.NAME),
    )


def _of_steps() -> Demands:
    undecided = "the plan's steps end before that"
    no_clock = "a plan with steps has no clock, and is never healed"
    return Demands(
        agreement=not_applicable(undecided, learned_slots.NAME),
        validity=not_applicable(undecided, validity.NAME),
        votes=checked_by(invariants.NAME),
        acknowledged_writes=not_applicable(undecided, durability.NAME),
        client_results=not_applicable(undecided, witness.NAME, linearizable.NAME),
        progress=not_applicable(no_clock, liveness.NAME),
        catching_up=not_applicable(no_clock, liveness.NAME),
        no_crash=checked_by(crashes.NAME),
    )
