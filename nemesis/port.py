"""The port: the primitives with which faults are injected. Every backend implements it.

The scheduler (``scheduler.py``) decides when and where, a fault's kind (``faults/``) says which primitives to use, and the
backend carries them out. Every method returns evidence, a JSON-able dict, or raises ``NotSupported``, which is never a
silent pass. Healing is idempotent, and never raises for a node that is gone.
"""

from __future__ import annotations

from typing import Any, Protocol

import msgspec

Parameter = int | float | str
Evidence = dict[str, Any]


class NotSupported(Exception):
    """This world or machine cannot inject that fault; the text says why and what would help."""


class EndsTheRun(Exception):
    """Raised by a backend, it passes through the scheduler instead of counting as one failed fault."""


class AgentView(msgspec.Struct, frozen=True):
    """What the nemesis may know of an agent."""

    id: int
    name: str
    role: str
    """replica, proposer, acceptor or learner"""
    up: bool
    """Its process runs (perhaps stopped) and has reported in."""
    votes: bool = True
    """False for a replica that is no member of the cluster now."""
    system_role: str = ""
    """One of the ``roles`` of a black-box system."""
    leads: bool = False
    """A black-box system names it as its leader, or as one of several."""


class LinkRule(msgspec.Struct, frozen=True):
    """One link fault in force, on the directed link source -> target. Parameters as in ``faults.KINDS``."""

    fault: int
    """Index in the plan: evidence is counted by it."""
    kind: str
    source: int
    target: int
    params: dict[str, Parameter]
    """Complete: defaults are filled in."""
    stream: str = ""
    """Names the fault in the keys of random streams; stays the same when other faults leave the plan."""


class MemberChange(msgspec.Struct, frozen=True):
    """What an operator asks for: this agent becomes a member, that one is none any more; -1: nobody."""

    add: int = -1
    remove: int = -1


class World(Protocol):
    """What a world offers to the nemesis. Agent ids are those of ``agents()``."""

    def now_ns(self) -> int:
        """Time of the run."""

    def agents(self) -> list[AgentView]: ...

    def leader(self) -> int | None:
        """Id of the agent that most recently became leader, if it is up."""

    def kill(self, agents: list[int]) -> Evidence:
        """SIGKILL; returns when they are seen dead."""

    def restart(self, agents: list[int]) -> Evidence:
        """Start those that are down, a new incarnation each; nothing for one that is up."""

    def pause(self, agents: list[int]) -> Evidence:
        """SIGSTOP; a stutter on the same agent must not wake it."""

    def resume(self, agents: list[int]) -> Evidence:
        """SIGCONT; nothing for one that is gone or runs."""

    def slow(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        """kind: stutter or hog."""

    def unslow(self, fault: int, kind: str, agents: list[int]) -> Evidence: ...

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        """Kill and treat the unsynced bytes; ``seed`` draws how much is kept. ``restart`` brings them back.

        Some may be down already: their unsynced bytes are treated all the same.
        """

    def add_links(self, rules: list[LinkRule]) -> Evidence: ...

    def remove_links(self, fault: int) -> Evidence:
        """Take away all rules of that fault; the evidence counts what they did: {"dropped": …, "delayed": …, …}."""

    def links_so_far(self, fault: int) -> Evidence:
        """What the rules of that fault have done until now, as ``remove_links`` would tell it. Asked only where the harness may
        change a plan that it drew (``adaptive_scheduler.py``)."""

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        """``corrupt`` and ``wipe``: the agents were killed before."""

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence: ...

    def clock_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence: ...

    def damage_memory(self, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        """Change one entry of the state that each of them has in memory. That cannot be undone."""

    def heal_clock(self, fault: int, kind: str, agents: list[int]) -> Evidence: ...

    def change_members(self, fault: int, changes: list[MemberChange]) -> Evidence:
        """An operator begins to ask for them, one after the other."""

    def end_change(self, fault: int) -> Evidence:
        """The operator asks no more. What came of it: ``in_force`` and ``given_up``."""
