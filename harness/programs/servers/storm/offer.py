"""Tells the search what it can use in this run, such as the backend's fault kinds and the system's operator actions."""

import re

import msgspec

from nemesis.recovery.removed_nodes import REMOVES_NODE
from nemesis.tolerance.storage_promises import REORDERING_MODES
from nemesis.tolerance.trusted_programs import Trust
from nemesis.triggers import SAID

_ELECTION = re.compile(r"elect|leader|promot|primary|master", re.IGNORECASE)


class Offer(msgspec.Struct, frozen=True):
    kinds: tuple[str, ...]
    """Fault kinds that the backend can inject and that apply to this system."""
    moments: tuple[str, ...] = ()
    """Trigger events that the backend always provides, such as ``sent``, unlike sites, which are learned."""
    log_events: tuple[str, ...] = ()
    actions: tuple[str, ...] = ()
    names_leader: bool = False
    failover_ns: int = 0
    """The longest that a failover may take; 0: the system does not fail over."""
    excluded: tuple[str, ...] = ()
    """Kinds that the system does not claim to tolerate."""
    processes: tuple[tuple[str, str], ...] = ()
    """(node, name) of each process of the nodes that have several."""
    undoes: dict[str, str] = {}
    """Action -> the action that it undoes, such as "add" -> "remove"."""
    processors: int = 1
    reordering_modes: tuple[str, ...] = REORDERING_MODES
    """The modes of power cuts that reorder writes, as far as the system's storage allows them."""
    corruptions: tuple[str, ...] = ("bit",)
    """The kinds of damage for the fault ``corrupt``."""
    child_kinds: tuple[str, ...] = ()
    """Kinds to aim at the processes that a node's program has forked. They may be ``excluded`` for whole nodes."""
    outage_limit_ns: int = 0
    """How long the other nodes may serve no write while a minority is away."""
    quorums: tuple[tuple[int, int], ...] = ()
    """For each declared quorum: the number of its nodes, and how many of them are needed."""
    max_value_bytes: int = 0
    replaces_nodes: bool = False
    """Whether the system says how to replace a member, and claims to survive faults in a first boot."""
    prepares_nodes: bool = False
    """Whether other commands run before a new node's program. They need not survive faults."""
    has_watchers: bool = False
    """Whether the clients of this run keep streams open."""
    lease_ns: int = 0
    """The time to live of the leases that they hold; 0 if they hold none."""
    forming_kinds: tuple[str, ...] = ()
    """The kinds that may strike while the cluster first forms."""
    is_specified: bool = False
    """Whether the clients call the operations of a specification."""
    roles: dict[str, str] = {}
    """Node -> its role in the system file."""
    trust: dict[str, Trust] = {}
    """Node -> its trusted and tested programs. Empty unless the system is an application with trusted services."""
    client_nodes: tuple[str, ...] = ()
    operations: tuple[str, ...] = ()
    changes: tuple[str, ...] = ()
    """The operations that are not reads."""
    longest_timeout_ns: int = 0
    """The system recovers within this time, so none of its locks and claims can last longer."""
    has_services: bool = False
    """Whether its nodes are the services of a Compose file."""
    promises_quorum: bool = False
    """Whether the system has declared its ``quorums``, and so must serve with no more nodes than that."""

    @property
    def is_plain_application(self) -> bool:
        """Whether trusted services keep its state, and it elects no leader of its own."""
        return bool(self.trust) and not self.names_leader and not self.election_events()

    def is_undo(self, action: str) -> bool:
        return action in self.undoes

    def has_undo(self, action: str) -> bool:
        return action in self.undoes.values()

    def removals(self) -> list[str]:
        """The actions that take a node out of the cluster and can be undone."""
        return [name for name in self.undoes.values() if REMOVES_NODE.search(name)]

    def additions(self) -> dict[str, str]:
        """Each action that adds a node to the cluster -> the one that removes it."""
        removals = self.removals()
        return {name: undone for name, undone in self.undoes.items() if undone in removals}

    def election_events(self) -> list[str]:
        """The declared log events whose names suggest that they mark a new leader."""
        return [SAID + name for name in self.log_events if _ELECTION.search(name) and name not in self.actions]
