"""The state of one client, and of a surge of extra clients. ``black_box.py`` runs them and explains the roles."""

import math
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple

from harness.record.rows import OperationType
from harness.workloads.workload import Backlog, Request
from nemesis.draws import Draw

Role = Literal["roaming", "stand-in", "pinned", "reader", "surge", "probe", "stream"]
NOT_IN_LOAD = -1
"""The index of a client whose operations the workload does not learn from."""


@dataclass
class Surge:
    """Extra load on one node.

    A client is added only when all existing ones are busy, because connections are expensive.
    """

    key: str
    """Identifies the fault that has started it."""
    position: int
    """The node's index among the nodes that serve clients."""
    max_clients: int
    """0 once the surge has ended."""
    rate: float
    reads: float
    """The share of reads."""
    due_ns: int
    """The due time of the latest operation that one of the surge's clients has claimed."""
    reads_first: bool
    """Whether to start with an immediate read.

    The surge's trigger, such as an election, may open a short window.
    """
    together: int = 1
    """How many operations share a due time."""
    value_bytes: int = 0
    claimed: int = 0
    clients: int = 0
    idle: int = 0

    @property
    def is_exhausted(self) -> bool:
        """Whether it has several clients, all of them are busy, and no more may be added."""
        return self.max_clients > 1 and self.clients >= self.max_clients and not self.idle

    def claim_due_time(self, now_ns: int, draw: Draw) -> int:
        self.due_ns = max(self.due_ns, now_ns)
        starts_group = self.claimed % self.together == 0
        is_first_read = self.reads_first and self.clients == 1
        if starts_group and not is_first_read:
            # Poisson arrivals: a group waits for one exponentially distributed gap for each of its operations.
            gaps = sum(-math.log(1 - draw()) for _ in range(self.together))
            self.due_ns += int(gaps / self.rate * 1e9)
        self.claimed += 1
        return self.due_ns


class Outcome(NamedTuple):
    type: OperationType
    error: str = ""
    answer: Any = None


class Client:
    def __init__(self, index: int, process: int, role: Role = "roaming") -> None:
        self.index = index
        """The client's index in the workload. A replacement client gets the same index."""
        self.process = process
        """The client's process number in the history, which changes after an ``info``."""
        self.role = role
        self.seq = 0
        """The number of operations that it has begun."""
        self.node_index = index
        """The client sends its requests to the node at index ``node_index % len(nodes)``."""
        self.homed_seq = 0
        """The value of ``seq`` when it last went back to its first node."""
        self.connection: Any = None
        self.began_ns = 0
        """The start time of the operation in flight, or 0 if there is none."""
        self.request: Request | None = None
        self.surge: Surge | None = None
        self.rate = 0.0
        """The operations per second of a reader."""
        self.has_waited = False
        """Whether a surge client has claimed a due time before. A new one already counts as idle."""
        self.backlog: Backlog | None = None
        """The consumer's backlog at its last attempt to catch up."""
        self.refusals = 0
        """The number of consecutive failures."""
        self.blocked_ns = 0
        """How long the clients that this one replaces were blocked, one after the other. An answer resets it."""
        self.declined = False
        """Whether the last operation was declined by a node that seems healthy, such as a follower."""
        self.replaced = False
        """Whether another client has replaced this one.

        It then finishes and records its operation in flight, and stops.
        """
        self.is_recorded = True
        """Whether its operations join the history."""
        self.timed_out = False
        """Whether the client's operation was recorded as timed out. A late answer is then ignored."""

    @property
    def in_flight(self) -> bool:
        return self.began_ns != 0

    @property
    def has_own_loop(self) -> bool:
        """Whether another module than ``black_box.py`` runs it, and replaces it."""
        return self.role in ("probe", "stream")

    @property
    def roams(self) -> bool:
        return self.role in ("roaming", "stand-in")

    @property
    def is_pinned(self) -> bool:
        return self.role in ("pinned", "reader")
