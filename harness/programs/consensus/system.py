"""``Consensus``: the class that describes your own Paxos, or any program whose learners print what they decide.

``docs/reference/consensus.md`` is the manual.
"""

from typing import ClassVar

import msgspec

from harness.system_kind import CLIENT_HOOKS, base_class_of
from harness.systems.system import Cluster, Node, System
lazy from nemesis.plan import Workload

NOTE = "consensus"
"""The kind of the note under which ``Declaration`` is stored in a run's record."""
KIND_NAME = "consensus"
PATTERNS = ("learned", "promised", "accepted", "submitted", "received")
CATCH_UP = "catch-up"
PROGRESS = "progress"
GAPS = "gaps"
"""The part of ``CATCH_UP`` that asks for the instances that nobody has learned."""
ACKNOWLEDGED = "acknowledged"
VALIDITY = "validity"
SUBMIT_HOOKS = ("submit", "submit_command", "submit_line")
LOAD_HOOKS = (*SUBMIT_HOOKS, *CLIENT_HOOKS)
PROBE_S = 0.25


class Consensus(System):
    """A ``System`` with the defaults of a program that you write to learn or study Paxos. It needs ``learned``."""

    restarts: ClassVar[bool | tuple[str, ...]] = ()
    """No agent is restarted."""
    shared_localhost: ClassVar[bool] = True
    """The agents reach each other at 127.0.0.1."""
    start_delay_s: ClassVar[float] = 0.25
    """The roles start one after the other."""
    busy_waits: bool = True
    """Loops that poll without sleeping are expected."""
    max_value_bytes: int = 0
    """All values are short."""
    _unclaimed_faults = ("clock_jump", "clock_drift", "reset", "sever", "client_reset", "withhold", "throttle")

    def ready(self, node: Node, cluster: Cluster) -> bool:
        """Whether this node can take values. It is polled after the start."""
        return True


class Declaration(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the checkers need to know of a ``Consensus``. Fields without a description are copies of its attributes."""

    roles: dict[str, str]
    """Node -> its role."""
    learned: str
    learner_roles: tuple[str, ...] = ()
    single_decree: bool = False
    skips_instances: bool = False
    items: str = ""
    no_op: str = ""
    submitted: str = ""
    received: str = ""
    promised: str = ""
    accepted: str = ""
    acceptors: int = 0
    vote_quorum: int = 0
    waived: tuple[str, ...] = ()
    has_load: bool = False
    """Whether the harness submits the values."""
    takers: tuple[str, ...] = ()
    """The nodes that take values."""
    needed: dict[str, int] = {}
    """Role -> how many of its nodes must be alive for progress."""
    is_real_time: bool = False
    fault_model: str = ""
    """In words."""
    kinds: tuple[str, ...] = ()
    """The kinds of fault that it includes."""
    restarts: bool | tuple[str, ...] = ()
    needs_peers_to_start: bool = False
    has_clients: bool = False
    """Whether the load is a workload, whose operations are in the history."""
    gets_storms: bool = False
    """Whether its fault model admits the faults of the strategy ``storm``."""
    unchecked: tuple[str, ...] = ()
    """What one more declaration would add, in words."""


def defines(system: System, name: str) -> bool:
    return getattr(type(system), name) is not getattr(base_class_of(system), name)


def load_hook(system: System) -> str:
    """The name of the method that submits values; empty if the program makes its own."""
    return next((name for name in LOAD_HOOKS if defines(system, name)), "")


def probe_interval_s(workload: Workload) -> float:
    """The mean time between two *probes*: the single values of the warm-up, and those after the faults."""
    return max(PROBE_S, 1 / workload.rate)


def may_restart(system: System, node: Node) -> bool:
    if isinstance(system.restarts, bool):
        return system.restarts
    return node.role in system.restarts
