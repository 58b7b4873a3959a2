"""When the agents of a ``Consensus`` system have crashed, and which of them have ended by themselves."""

from collections import defaultdict
from collections.abc import Sequence
from weakref import WeakKeyDictionary

from harness.checkers.case import Case
from harness.programs.checks.facts import FINISHED_NOTE, node_of, note
from harness.record.log_lines import LogLine
from harness.record.rows import FaultEvent
from nemesis.backend_interface import Evidence
from nemesis.faults import Trait, has_trait
from nemesis.targets.agents import AGENTS
from nemesis.targets.child_processes import HIT

_ENDS: WeakKeyDictionary[Case, dict[str, list[FaultEvent]]] = WeakKeyDictionary()
ALIVE_NOTE = "alive"
"""After the final heal: each node that is up -> the ids of the processes that its program has forked."""


def why_faults_missed(case: Case) -> str:
    if not case.notes(FINISHED_NOTE):
        return ""
    alternative = "" if case.deterministic else ", or use `torture simulate`"
    return f", and the program ended by itself (let it run for longer{alternative})"


def hit_children(row: FaultEvent, node: str) -> list[Evidence]:
    """The forked processes that a fault has hit on this node. Each has at least its ``pid``."""
    if AGENTS in row.evidence:
        return list(row.evidence[AGENTS])
    return [row.evidence[HIT][node]] if node in row.evidence.get(HIT, ()) else []


def killed_children(case: Case, node: str) -> list[int]:
    """Their process ids."""
    return [child["pid"] for row in _ends(case, node) for child in hit_children(row, node)]


def crash_times(case: Case, node: str, lines: Sequence[LogLine]) -> list[int]:
    """When the agent that printed these lines may have crashed or ended, since the start of the load."""
    pids = {line.pid for line in lines if line.pid}
    times_ns = []
    for row in _ends(case, node):
        if HIT in row.evidence:
            killed = {child["pid"] for child in hit_children(row, node)}
            if not killed or (pids and pids.isdisjoint(killed)):
                continue
        times_ns.append(row.time_ns - case.started_ns)
    return times_ns


def _ends(case: Case, node: str) -> list[FaultEvent]:
    if case not in _ENDS:
        by_node = defaultdict(list)
        for row in filter(_is_end, case.faults):
            for name in set(map(node_of, row.targets)):
                by_node[name].append(row)
        _ENDS[case] = by_node
    return _ENDS[case].get(node, [])


def _is_end(row: FaultEvent) -> bool:
    if row.edge == "begin":
        return has_trait(row.kind, Trait.RESTARTS)
    return row.kind in ("exit", FINISHED_NOTE) or "not_respawned" in row.evidence


def finish_times(case: Case, node: str) -> list[int]:
    """When a program of this node has exited with code 0, since the start of the load."""
    return [row.time_ns - case.started_ns for row in _ends(case, node) if row.kind == FINISHED_NOTE]


def finished_nodes(case: Case) -> set[str]:
    """The nodes that are down at the end because they have exited with code 0."""
    programs = {name for row in case.notes(FINISHED_NOTE) for name in row.targets}
    down = set(map(node_of, programs)) - note(case, ALIVE_NOTE).keys()
    return {node for node in down if node in programs or _ends(case, node)[-1].kind == FINISHED_NOTE}
