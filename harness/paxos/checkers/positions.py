"""How far each learner has progressed, according to the record."""

from harness.checkers.case import Case
from harness.paxos.oracles.events import recovered_commit
from harness.record.agent_events import AgentEvents


def final_positions(case: Case) -> dict[str, int]:
    """Learner -> the last slot that its state covers at the end of the record."""
    last_incarnation: dict[str, int] = {}
    for name, incarnation in case.decided:
        if name in case.roster.learner_names:
            last_incarnation[name] = max(incarnation, last_incarnation.get(name, incarnation))
    return {name: position_after(case.decided[name, last]) for name, last in last_incarnation.items()}


def position_after(rows: AgentEvents) -> int:
    """The last slot that the state covers after these rows of one incarnation."""
    position = 0
    for row in rows:
        if row.kind == "applied" or row.kind == "installed":
            position = row.slot
        elif row.kind == "started":
            position = max(position, recovered_commit(row.extra) or 0)
    return position
