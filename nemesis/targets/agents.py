"""The agents of a consensus program whose ``main()`` starts them all, and how a fault's target selects among them.

The cluster has a single node, which owns the disk, the clock and the address. Its agents are the processes that it has
forked. A target selects among them by the same rules as among nodes.
"""

from collections.abc import Collection, Sequence
from typing import NamedTuple, Protocol

from harness.errors import UserError
from harness.text.lists import joined
from nemesis.backend_interface import AgentView, EndsTheRun, Evidence
from nemesis.draws import Draw
from nemesis.suggest import did_you_mean
from nemesis.targets import resolve
from nemesis.triggers.printed_steps import ACCEPTED, PROMISED

AGENTS = "own_agents"
"""The evidence key that lists the agents which a fault has hit. Also the kind of the note that lists them all."""
NAMED = "agent:"


class Agent(NamedTuple):
    """One process of the program."""

    pid: int
    names: tuple[str, ...]
    """Those that it prints, and then that of its ``Process``. It has at least one."""
    code: str = ""
    """What it runs. The agents of one role have the same."""
    steps: tuple[str, ...] = ()
    """The kinds of step that it or its predecessors have printed."""

    @property
    def name(self) -> str:
        return self.names[0]

    @property
    def votes(self) -> bool:
        return PROMISED in self.steps or ACCEPTED in self.steps


class AgentDirectory(Protocol):
    """Finds out which process is which agent."""

    def running(self) -> list[Agent]:
        """The oldest first."""

    def names(self) -> list[str]:
        """Those of all agents so far, including the dead ones."""

    def unmapped(self) -> list[str]:
        """The printed names whose process is unknown."""

    def leader(self) -> int | None:
        """The process id of the agent that gets the votes, if that is known."""

    def held_locks(self, pid: int) -> list[int]: ...


class UnknownAgentError(UserError, EndsTheRun):
    """The names are known only once the program runs, so this ends the run."""


def names_in(target: str) -> list[str]:
    kind, _, names = target.partition(":")
    return names.split(",") if names and kind in ("agent", "others") else []


def chosen_agents(target: str, directory: AgentDirectory, draw: Draw, where: str) -> list[Agent]:
    """The running agents that the target means. Raises UnknownAgentError."""
    agents = directory.running()
    named = {name: agent_called(name, directory, where) for name in names_in(target)}
    if target.startswith(NAMED):
        return list(dict.fromkeys(filter(None, named.values())))
    has_voters = any(agent.votes for agent in agents)
    views = [
        AgentView(agent.pid, agent.name, "replica", up=True, votes=agent.votes or not has_voters)
        for agent in agents
        if agent not in named.values()
    ]
    pids = resolve(target.partition(":")[0], views, leader=directory.leader(), it=None, draw=draw)
    return [agent for agent in agents if agent.pid in pids]


def agent_called(name: str, directory: AgentDirectory, where: str) -> Agent | None:
    """None if it is down. Raises UnknownAgentError."""
    agents = [agent for agent in directory.running() if name in agent.names]
    if len(agents) > 1:
        others = joined([agent.names[-1] for agent in agents])
        raise UnknownAgentError(
            f"{where}: {name!r} is ambiguous, because {len(agents)} processes go by that name ({others}); "
            "give each agent a name of its own"
        )
    if not agents and name in directory.unmapped():
        raise UnknownAgentError(
            f"{where}: real time does not show which process prints as {name!r}; "
            f"start it with Process(name={name!r}), or use virtual time"
        )
    if not agents and name not in directory.names():
        raise UnknownAgentError(f"{where}: {_unknown(name, directory.names())}")
    return next(iter(agents), None)


def _unknown(name: str, known: Collection[str]) -> str:
    return (
        f"the program has no agent {name!r}{did_you_mean(name, known)}; so far it has {', '.join(known) or 'none'}. "
        "An agent has the name that it prints, or that its Process has. If it starts later, so must the fault"
    )


def pids_of(agents: Sequence[Agent]) -> str:
    return ",".join(str(agent.pid) for agent in agents)


def agent_evidence(agents: Sequence[Agent]) -> Evidence:
    return {
        "process": NAMED + ",".join(agent.name for agent in agents),
        AGENTS: [{"name": agent.name, "pid": agent.pid} for agent in agents],
    }
