"""The interface through which the nemesis injects faults. Every backend implements it.

The scheduler (``scheduling/scheduler.py``) decides when and where, a fault's kind (``faults/``) says which primitives
to use, and the backend carries them out. Every method returns evidence, a JSON-able dict, or raises ``NotSupported``,
which is never a silent pass. Healing is idempotent, and never raises for a node that is gone.

An *agent* is a node of the cluster. Methods take nodes by their ids, and a ``fault`` by its index in the plan.
"""

from typing import Any, Protocol

import msgspec

from nemesis.tolerance.trusted_programs import Trust

Parameter = int | float | str
Evidence = dict[str, Any]
UNPLANNED = -1
"""Takes the place of a fault's index in events that belong to no fault of the plan, such as the final heal."""


class NotSupported(Exception):
    """This backend or machine cannot inject the fault. The message says why, and how to fix that."""


class EndsTheRun(Exception):
    """A backend raises this to end the whole run. Other exceptions fail only the one fault."""


class AgentView(msgspec.Struct, frozen=True):
    """The present state of one node."""

    id: int
    name: str
    role: str
    """replica, proposer, acceptor or learner"""
    up: bool
    """Whether its process is running or paused, and has finished starting."""
    votes: bool = True
    """False for a replica that is not currently a member."""
    system_role: str = ""
    """One of the ``roles`` of a black-box system."""
    leads: bool = False
    """Whether a black-box system reports this node as a leader."""
    trust: Trust = Trust()


class LinkRule(msgspec.Struct, frozen=True):
    """One link fault in force, on the directed link source -> target. Parameters as in ``faults.KINDS``."""

    fault: int
    """The fault's index in the plan."""
    kind: str
    source: int
    target: int
    params: dict[str, Parameter]
    """The parameters, with defaults filled in."""
    stream: str = ""
    """The part of a random stream's key that identifies the fault.

    It is stable when other faults are removed from the plan.
    """


class MemberChange(msgspec.Struct, frozen=True):
    """A membership change: the node to add and the node to remove; -1 means none."""

    add: int = -1
    remove: int = -1


class FaultHost(Protocol):
    """The primitives that a backend offers to the nemesis. Node ids are those of ``agents()``."""

    def now_ns(self) -> int:
        """The time since the load began."""

    def agents(self) -> list[AgentView]: ...

    def leader(self) -> int | None:
        """The id of the node that most recently became leader, if it is up."""

    def kill(self, agents: list[int]) -> Evidence:
        """Send SIGKILL, and return when the processes are dead."""

    def restart(self, agents: list[int]) -> Evidence:
        """Restart the nodes that are down, each as a new incarnation. Nodes that are up are unaffected."""

    def pause(self, agents: list[int]) -> Evidence:
        """Send SIGSTOP. A ``stutter`` fault on the same node must not resume it."""

    def resume(self, agents: list[int]) -> Evidence:
        """Send SIGCONT. Nodes that are gone or already running are unaffected."""

    def slow(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        """Slow the nodes down. ``kind`` is ``stutter`` or ``hog``."""

    def unslow(self, fault: int, kind: str, agents: list[int]) -> Evidence: ...

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        """Kill the nodes, and lose or damage their unsynced data according to ``seed``.

        This applies even if they are already down.
        """

    def add_links(self, rules: list[LinkRule]) -> Evidence: ...

    def remove_links(self, fault: int) -> Evidence:
        """Remove a fault's rules. The evidence counts what they did: {"dropped": …, "delayed": …, …}."""

    def links_so_far(self, fault: int) -> Evidence:
        """The effect of that fault's rules so far, as ``remove_links`` would report it."""

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        """Inject a disk fault. For ``corrupt`` and ``wipe``, the caller has already killed the nodes."""

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence: ...

    def clock_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence: ...

    def damage_memory(self, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        """Change one entry of the state that each node has in memory. That cannot be undone."""

    def heal_clock(self, fault: int, kind: str, agents: list[int]) -> Evidence: ...

    def change_members(self, fault: int, changes: list[MemberChange]) -> Evidence:
        """Start an operator that requests these changes, one after the other."""

    def end_change(self, fault: int) -> Evidence:
        """Stop the operator.

        The evidence reports the outcome of its changes under the keys ``in_force`` and ``given_up``.
        """
