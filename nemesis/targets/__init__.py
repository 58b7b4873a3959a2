"""Resolve a fault's target to agents, at the moment when the fault begins.

Rules
-----
* *Voters* are the agents that count for a quorum: acceptors, and replicas that are members of the cluster now. Minority
  and majority are counted over them: of 5 voters a minority is 2 and a majority 3.
* A replica plays every role, so ``role:acceptor`` finds replicas if the roles are co-located.
* Random targets are chosen among the agents that are up, if there are any.
  Named agents are targeted even if they are down.
* If no leader is known, a random node takes its place. The scheduler records that (``evidence.MISSED``).
* Each fault draws from its own random stream, in the order of agent ids: the same plan in the same state hits the same
  agents.
"""

from collections.abc import Sequence

from nemesis.backend_interface import AgentView
from nemesis.draws import Draw, choice, sample

VOTING_ROLES = frozenset({"replica", "acceptor"})
LEADING_ROLES = frozenset({"replica", "proposer"})


def voters(agents: Sequence[AgentView]) -> list[AgentView]:
    return [agent for agent in agents if agent.role in VOTING_ROLES and agent.votes and not agent.trust.is_whole]


def leads_without_vote(agent: AgentView) -> bool:
    """Whether its role may lead, but never counts for a quorum."""
    return agent.role in LEADING_ROLES - VOTING_ROLES


def minority_size(voting: int) -> int:
    """The most voters that can fail while a majority is left: 3 -> 1, 4 -> 1, 5 -> 2."""
    return (voting - 1) // 2


def majority_size(voting: int) -> int:
    return voting // 2 + 1


def plays(agent: AgentView, role: str) -> bool:
    """Whether the agent plays that role; a replica plays all of them."""
    return role in (agent.system_role, agent.role) or (agent.role == "replica" and not agent.system_role)


def depends_on_leader(target: str, it: int | None) -> bool:
    kind = target.partition(":")[0]
    return kind in ("leader", "leaders", "follower") or (kind == "others" and it is None)


def resolve(target: str, agents: Sequence[AgentView], *, leader: int | None, it: int | None, draw: Draw) -> list[int]:
    """Agent ids that ``target`` (see ``faults.TARGETS``) means now, in ascending order; empty if no agent fits.

    ``it``: the agent that triggered the fault. Raises ValueError for an unknown target.
    """
    views = sorted(agents, key=lambda view: view.id)
    electorate = voters(views)
    if target == "one":
        return _some(views, 1, draw)
    if target == "minority":
        return _some(electorate, minority_size(len(electorate)), draw)
    if target == "majority":
        return _some(electorate, majority_size(len(electorate)), draw)
    if target == "all":
        return [view.id for view in views]
    if target == "leaders":
        return [view.id for view in views if view.leads] or _one_leader(views, leader, draw)
    if target == "leader":
        return _one_leader(views, leader, draw)
    if target == "follower":
        return _some([view for view in electorate if view.id != leader and not view.leads], 1, draw)
    return _with_argument(target, views, leader=leader, it=it, draw=draw)


def _with_argument(target: str, views: list[AgentView], *, leader: int | None, it: int | None, draw: Draw) -> list[int]:
    """The targets that name nodes or roles, or depend on the trigger."""
    kind, _, name = target.partition(":")
    if kind == "others":
        spared = it if it is not None else leader
        if spared is None and views:
            spared = choice(draw, _possible_leaders(views)).id
        return [view.id for view in views if view.id != spared and view.name not in name.split(",")]
    if target == "it":
        return [it] if it is not None else []
    if kind == "role":
        return _some([view for view in views if plays(view, name)], 1, draw)
    if kind == "agent":
        names = name.split(",")
        return [view.id for view in views if view.name in names]
    raise ValueError(f"unknown target {target!r}")


def _some(candidates: Sequence[AgentView], count: int, draw: Draw) -> list[int]:
    """Choose among the candidates that are up, or among all if none is."""
    among = [view for view in candidates if view.up] or candidates
    return sorted(view.id for view in sample(draw, among, count))


def _one_leader(views: Sequence[AgentView], leader: int | None, draw: Draw) -> list[int]:
    leaders = [view for view in views if view.leads]
    if len(leaders) > 1:
        return _some(leaders, 1, draw)
    if leader is not None:
        return [leader]
    return _some(_possible_leaders(views), 1, draw)


def _possible_leaders(views: Sequence[AgentView]) -> list[AgentView]:
    return [view for view in views if view.role in LEADING_ROLES] or list(views)
