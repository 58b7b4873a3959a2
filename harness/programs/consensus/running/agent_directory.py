"""Finds out which process of one program is which agent. It implements ``nemesis.targets.agents.AgentDirectory``.

An agent has the names that its process prints, which only virtual time can tell, and the name of its ``Process``. A
process that has printed nothing yet inherits the printed names of a dead one with the same ``Process`` name.
"""

import re
from collections import defaultdict
from pathlib import Path
from typing import Protocol, cast, runtime_checkable

from harness.backends.contract import BlackBoxBackend
from harness.host.python_memory import Identity
from harness.record.log_lines import Logs
from nemesis.backend_interface import Evidence
from nemesis.targets.agents import Agent
from nemesis.targets.child_processes import ChildHost
from nemesis.triggers.election_events import winner_events
from nemesis.triggers.printed_steps import ACCEPTED, LEARNED, PROMISED

ONLY_NODE = 0


class InspectsProcesses(ChildHost, Protocol):
    """A lock is known by the inode of its semaphore."""

    def identity_of(self, pid: int) -> Identity | None: ...

    def held_locks(self, pid: int) -> list[int]: ...

    def awaited_locks(self, pid: int) -> list[int]: ...


@runtime_checkable
class FollowsPipes(Protocol):
    def follow_pipes(self, vote_pattern: str) -> None:
        """Call this before the program starts, if a fault needs to know who writes to whom."""

    def vote_getter(self) -> int | None: ...


class ObservedAgents:
    def __init__(self, backend: BlackBoxBackend, directory: Path) -> None:
        self._backend = backend
        self._host = cast(InspectsProcesses, backend)
        self._directory = directory
        patterns = {kind: getattr(backend.system, kind) for kind in (LEARNED, PROMISED, ACCEPTED)}
        self._patterns = {kind: re.compile(pattern) for kind, pattern in patterns.items() if pattern}
        self._identities: dict[int, Identity] = {}
        self._agents: dict[int, Agent] = {}
        """By process id, including the dead ones."""
        self._printed_names: dict[str, None] = {}
        self._running: list[int] = []
        self._looked_ns: int | None = None
        self.held_locks = self._host.held_locks

    @property
    def has_looked(self) -> bool:
        return self._looked_ns is not None

    def running(self) -> list[Agent]:
        self._look()
        return [self._agents[pid] for pid in self._running]

    def names(self) -> list[str]:
        self._look()
        known = (name for agent in self._agents.values() for name in agent.names)
        return list(dict.fromkeys((*known, *self._printed_names))) if self._agents else []

    def unmapped(self) -> list[str]:
        self._look()
        mapped = {name for agent in self._agents.values() for name in agent.names}
        return [name for name in self._printed_names if name not in mapped and self._agents]

    def leader(self) -> int | None:
        pid = self._backend.vote_getter() if isinstance(self._backend, FollowsPipes) else None
        if pid is None:
            pid = self._logged_leader()
        return pid if any(agent.pid == pid for agent in self.running()) else None

    def _logged_leader(self) -> int | None:
        logs = Logs(self._directory)
        hits = [
            hit for pattern in winner_events(self._backend.system.log_events).values() for hit in logs.search(pattern)
        ]
        if not hits:
            return None
        line, match = max(hits, key=lambda hit: hit[0].time_ns)
        name = match.groupdict().get("agent")
        return line.pid or next((agent.pid for agent in self.running() if name in agent.names), None)

    def as_evidence(self) -> Evidence:
        """For the note ``agents``."""
        running = {agent.pid: self._host.awaited_locks(agent.pid) for agent in self.running()}
        processes = [
            agent._asdict() | {"is_running": pid in running, "awaited_locks": running.get(pid, [])}
            for pid, agent in self._agents.items()
        ]
        return {"processes": processes, "unmapped": self.unmapped()}

    def _look(self) -> None:
        children = [child for child in self._host.children(ONLY_NODE) if not child.is_helper]
        pids = [child.pid for child in children]
        if (self._backend.record_ns(), pids) == (self._looked_ns, self._running):
            return
        self._looked_ns, self._running = self._backend.record_ns(), pids
        for child in children:
            if child.pid not in self._identities and (identity := self._host.identity_of(child.pid)):
                self._identities[child.pid] = identity
            name, code = self._identities.get(child.pid, (f"{child.name}-{child.pid}", ""))
            self._agents[child.pid] = Agent(child.pid, (name,), code)
        self._add_printed_names()

    def _add_printed_names(self) -> None:
        names: dict[int, dict[str, None]] = defaultdict(dict)
        steps: dict[int | str, set[str]] = defaultdict(set)
        """By process id, or in real time by name."""
        logs = Logs(self._directory)
        for kind, pattern in self._patterns.items():
            for pid, name in dict.fromkeys((one.line.pid, one.fields.agent) for one in logs.steps(pattern)):
                steps[pid or name].add(kind)
                if name:
                    names[pid][name] = self._printed_names[name] = None
        predecessors: dict[str, Agent] = {}
        for pid, agent in self._agents.items():
            own_name = agent.names[-1]
            before = predecessors.get(own_name, Agent(0, ()))
            printed = names[pid] or before.names[:-1]
            all_steps = {*steps[pid], *steps[own_name], *before.steps}
            self._agents[pid] = agent._replace(names=(*printed, own_name), steps=tuple(sorted(all_steps)))
            if pid not in self._running:
                predecessors[own_name] = self._agents[pid]
