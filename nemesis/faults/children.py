"""The steps of faults on a process that a node's program has forked, and of ``stutter`` on a named process.

Only the program can start a killed child again, and a correct program need not. So if it has not replaced the child
when the fault ends, the whole node is restarted, as a service manager would do. At worst, killing a child therefore
amounts to killing its node. With ``Plan.spares_parents``, the node goes on without the child instead.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from nemesis.backend_interface import Evidence, NotSupported
from nemesis.draws import below
from nemesis.faults.steps import Active, Crash, Nodes, Steps
from nemesis.targets.agents import AGENTS, agent_evidence
from nemesis.targets.child_processes import HIT, Child, ChildHost, matching, matching_agents
from nemesis.triggers.printed_steps import PROCESSES, pids_in

NO_CHILDREN = "its children: none"
_LISTED_CHILDREN = 12


def _host(nodes: Nodes) -> ChildHost:
    if nodes.child_host is None:
        raise NotSupported("this backend cannot reach single processes; use a system file with `command`")
    return nodes.child_host


def children_of(nodes: Nodes, node: int) -> list[Child]:
    """The children that a fault may hit, oldest first."""
    return [child for child in _host(nodes).children(node) if not child.is_helper]


def _release(active: Active, nodes: Nodes) -> Evidence:
    return nodes.child_host.release_processes(active.index) if nodes.child_host else {}


def _count(title: str, children: Sequence[Child]) -> int:
    return sum(child.title == title for child in children)


def _no_match(process: str, node: str, children: Sequence[Child]) -> str:
    titles = list(dict.fromkeys(child.title for child in children))
    found = f"its children: {', '.join(titles[:_LISTED_CHILDREN])}" if titles else NO_CHILDREN
    return f"no process of {node} matches {process!r}; {found}"


def _chosen(active: Active, nodes: Nodes, children: Sequence[Child]) -> list[Child]:
    if PROCESSES in active.params:
        return [child for child in children if child.pid in pids_in(active.params[PROCESSES])]
    process = active.fault.process
    candidates = (
        matching_agents(process, children, nodes.agents.running()) if nodes.agents else matching(process, children)
    )
    return [candidates[below(active.draw, len(candidates))]] if candidates else []


class OnChild(Steps):
    """Hits one child on each target, or the agents that the scheduler has chosen."""

    def describe(self, nodes: Nodes, chosen: Sequence[Child]) -> Evidence:
        """The agents that are about to be hit."""
        pids = {child.pid for child in chosen}
        return agent_evidence([agent for agent in nodes.agents.running() if agent.pid in pids]) if nodes.agents else {}

    def hit(self, host: ChildHost, active: Active, node: int, pid: int) -> Evidence:
        raise NotImplementedError

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        host = _host(nodes)
        process = active.fault.process
        evidence: Evidence = {"process": process}
        hit: Evidence = {}
        misses: dict[str, str] = {}
        for node, name in zip(active.targets, active.names, strict=True):
            children = children_of(nodes, node)
            chosen = _chosen(active, nodes, children)
            if not chosen:
                misses[name] = _no_match(process, name, children)
                continue
            evidence |= self.describe(nodes, chosen)
            for child in chosen:
                evidence |= self.hit(host, active, node, child.pid)
            child = chosen[0]
            active.children[node] = child.pid
            hit[name] = {
                "title": child.title,
                "alike": _count(child.title, children),
                "pid": child.pid,
                "children": len(children),
            }
        if misses and not hit:
            evidence["nobody"] = next(iter(misses.values()))
        elif misses:
            evidence["already_down"] = list(misses)
        return evidence | {HIT: hit}

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return _release(active, nodes)


class KillChild(OnChild):
    def hit(self, host: ChildHost, active: Active, node: int, pid: int) -> Evidence:
        return host.kill_child(node, pid)

    def describe(self, nodes: Nodes, chosen: Sequence[Child]) -> Evidence:
        evidence = super().describe(nodes, chosen)
        if nodes.agents is not None:
            for agent in evidence[AGENTS]:
                agent["held_locks"] = nodes.agents.held_locks(agent["pid"])
        return evidence

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        is_generated = bool(active.fault.scenario)
        if is_generated and nodes.has_lost_child:
            why = "a killed child was never replaced, and a second might cost the majority"
            return {"process": active.fault.process, "nobody": why, HIT: {}}
        return super().inject(active, nodes)

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        incomplete = []
        for node, name in zip(active.targets, active.names, strict=True):
            killed = active.evidence.get(HIT, {}).get(name)
            if node in nodes.crash_stop:
                continue
            if killed and _count(killed["title"], children_of(nodes, node)) < killed["alike"]:
                incomplete.append(node)
        if not incomplete:
            return {}
        if nodes.spares_parents:
            nodes.has_lost_child = True
            down = {view.id for view in nodes.backend.agents() if not view.up}
            nodes.crash_stop.update(node for node in incomplete if node in down and not nodes.down.get(node))
            return {}
        restart = replace(active, targets=incomplete)
        Crash().inject(restart, nodes)
        return Crash().heal(restart, nodes) | {"not_respawned": nodes.names(incomplete)}


class PauseChild(OnChild):
    def hit(self, host: ChildHost, active: Active, node: int, pid: int) -> Evidence:
        return host.pause_child(active.index, node, pid)


class StutterChild(OnChild):
    def hit(self, host: ChildHost, active: Active, node: int, pid: int) -> Evidence:
        return host.stutter_process(active.index, node, pid, active.params)


class StutterProcess(Steps):
    """Slows one of the system's ``processes``, with its descendants."""

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        host = _host(nodes)
        process = active.fault.process
        evidence: Evidence = {}
        for node in active.targets:
            evidence |= host.stutter_process(active.index, node, process, active.params)
        missed = [name for name in active.names if name not in evidence]
        return evidence | {"process": process} | ({"already_down": missed} if missed else {})

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return _release(active, nodes)
