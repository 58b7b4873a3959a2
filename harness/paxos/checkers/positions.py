"""How far each learner has progressed, according to the record."""

from harness.checkers.case import Case
from harness.record.rows import AgentEvent


def final_positions(case: Case) -> dict[str, int]:
    """Learner -> the last slot that its state covers at the end of the record."""
    last: dict[str, tuple[int, int]] = {}
    for (name, incarnation), rows in case.decided.items():
        if name in case.roster.learner_names and incarnation >= last.get(name, (-1, 0))[0]:
            last[name] = (incarnation, position_after(rows))
    return {name: position for name, (_, position) in last.items()}


def position_after(rows: list[AgentEvent]) -> int:
    """The last slot that the state covers after these rows of one incarnation."""
    position = 0
    for row in rows:
        if row.kind == "applied" or row.kind == "installed":
            position = row.slot
        elif row.kind == "started" and isinstance(row.extra, dict):
            position = max(position, int(row.extra.get("commit", 0)))
    return position
