"""When the agents of a ``Consensus`` system have crashed, and which of them are alive at the end."""

from collections.abc import Sequence

from harness.checkers.blackbox.facts import FINISHED_NOTE, node_of, note
from harness.checkers.case import Case
from harness.record.log_lines import LogLine
from harness.record.rows import FaultEvent
from nemesis.faults import Trait, has_trait
from nemesis.targets.child_processes import HIT

ALIVE_NOTE = "alive"
"""After the final heal: each node that is up -> the ids of the processes that its program has forked."""


def why_faults_missed(case: Case) -> str:
    if not case.notes(FINISHED_NOTE):
        return ""
    alternative = "" if case.deterministic else ", or use `torture simulate`"
    return f", and the program ended by itself (let it run for longer{alternative})"


def killed_children(case: Case, node: str) -> list[int]:
    """Their process ids."""
    return [row.evidence[HIT][node]["pid"] for row in _ends(case, node) if node in row.evidence.get(HIT, ())]


def crash_times(case: Case, node: str, lines: Sequence[LogLine]) -> list[int]:
    """When the agent that printed these lines may have crashed or ended, since the start of the load."""
    pids = {line.pid for line in lines if line.pid}
    times_ns = []
    for row in _ends(case, node):
        if HIT in row.evidence:
            child = row.evidence[HIT].get(node)
            if child is None or (pids and child["pid"] not in pids):
                continue
        times_ns.append(row.time_ns - case.started_ns)
    return times_ns


def _ends(case: Case, node: str) -> list[FaultEvent]:
    return [row for row in case.faults if _is_end(row) and node in map(node_of, row.targets)]


def _is_end(row: FaultEvent) -> bool:
    if row.edge == "begin":
        return has_trait(row.kind, Trait.RESTARTS)
    return row.kind in ("exit", FINISHED_NOTE) or "not_respawned" in row.evidence


def is_alive(case: Case, node: str, lines: Sequence[LogLine], agents_on_node: int) -> bool:
    """Whether the agent that printed these lines is known to run at the end."""
    children = note(case, ALIVE_NOTE).get(node)
    if children is None:
        return False
    if agents_on_node == 1:
        has_ended = lines and any(lines[-1].source in row.targets for row in case.notes(FINISHED_NOTE))
        return not has_ended and not killed_children(case, node)
    if not lines[-1].pid:  # real time does not show who printed a line
        return len(children) >= agents_on_node and not killed_children(case, node)
    printers = {line.pid for line in case.logs.lines if line.node == node and line.pid}
    return lines[-1].pid in children or (len(printers) == 1 and not killed_children(case, node))
