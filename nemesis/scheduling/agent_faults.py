"""Turns a fault whose target means agents of one program into a fault on their processes.

Rules
-----
* ``all`` and ``it`` mean the whole program. So does the node's own name, unless an agent has that name too.
* A fault that cannot hit one process, such as a power cut, hits the whole program, and must not name an agent.
* A generated fault means the whole program, unless it selects a process, or depends on the leader in an episode.
* A Queue or Pipe loses nothing, so a partition holds its messages until it ends.
"""

from typing import NamedTuple

from msgspec.structs import replace

from nemesis.backend_interface import AgentView, Evidence, Parameter
from nemesis.draws import Draw
from nemesis.faults import KINDS_ON_AGENT, KINDS_ON_CHILD, Fault, ignores_target
from nemesis.faults.evidence import MISSED
from nemesis.faults.messages import ALL_CLIENTS, PEER_PROCESSES, WITHIN
from nemesis.faults.partition import HELD, IN_FLIGHT
from nemesis.targets import depends_on_leader
from nemesis.targets.agents import (
    AgentDirectory,
    agent_called,
    agent_evidence,
    chosen_agents,
    names_in,
    pids_of,
)
from nemesis.targets.child_processes import ANY, CHILD
from nemesis.triggers.printed_steps import PROCESSES

_SELECTING = ("one", "minority", "majority", "leader", "leaders", "follower", "others", "agent")


class Aimed(NamedTuple):
    fault: Fault
    nodes: list[int]
    """The program's node, unless the fault hits nobody."""
    evidence: Evidence


def may_mean_agents(fault: Fault) -> bool:
    if fault.scenario and not (fault.episode and depends_on_leader(fault.target, it=None)):
        return False
    if fault.process or PROCESSES in fault.params or fault.kind not in KINDS_ON_AGENT:
        return False
    is_on_all_links = fault.params.get("way") == WITHIN and not names_in(fault.target)
    if ignores_target(fault) or is_on_all_links or fault.params.get("peer") == ALL_CLIENTS:
        return False
    return fault.target.partition(":")[0] in _SELECTING


def aimed_at_agents(fault: Fault, node: AgentView, directory: AgentDirectory, draw: Draw, where: str) -> Aimed | None:
    """None if the fault is for the whole program. Raises UnknownAgentError."""
    if not may_mean_agents(fault):
        return None
    names = names_in(fault.target)
    if names == [node.name] and node.name not in directory.names():
        return None
    if not names and not directory.names():  # its agents are threads
        return None
    agents = chosen_agents(fault.target, directory, draw, f"{where}.target")
    params: dict[str, Parameter] = fault.params | {PROCESSES: pids_of(agents)}
    if peer := params.pop("peer", ""):
        other = agent_called(str(peer), directory, f"{where}.params.peer")
        if other is None:
            return Aimed(fault, [], {"nobody": f"its peer {peer} was down"})
        params[PEER_PROCESSES] = str(other.pid)
    if not agents:
        return Aimed(fault, [], {"nobody": f"no running agent matches the target {fault.target!r}"})
    if fault.kind == "partition":
        params[IN_FLIGHT] = HELD
    evidence = agent_evidence(agents) | ({"peer": peer} if peer else {})
    if depends_on_leader(fault.target, it=None) and directory.leader() is None:
        evidence[MISSED] = "no leader was known, so a random agent took its place"
    process = CHILD + ANY if fault.kind in KINDS_ON_CHILD else ""
    return Aimed(replace(fault, target="all", process=process, params=params), [node.id], evidence)
