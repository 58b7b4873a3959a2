"""The simulated process of one agent: it can be paused, slowed, killed, and restarted as a new incarnation.

Injects: a crash between steps or between two side effects of a step, pauses after which messages and timers arrive in a
burst, slowness (each step takes time), a restart that takes time. If the plan says that syncs block, what arrives
during a sync is handled after it as one batch. Does not inject: partial execution of Python code inside one effect,
loss of the page cache without a power cut.
"""

from collections import deque
from collections.abc import Callable
from random import Random

from harness.paxos.backends import rot
from harness.paxos.backends.simulated.clock import SimulatedClock
from harness.paxos.backends.simulated.disk import SimulatedDisk
from harness.paxos.backends.simulated.network import Sender
from harness.paxos.backends.simulated.processor import Processor
from harness.paxos.system import AgentSpec
from nemesis.backend_interface import Evidence
from paxos_impl.messages import NO_BALLOT, AnyMessage, Ballot
from paxos_impl.node import Node
from paxos_impl.parts import Parts
from paxos_impl.runtime.config import Config
from paxos_impl.runtime.context import Trace

LONG_AGO_NS = -(1 << 62)


class Died(BaseException):
    """Raised through the agent's code when a trigger kills the agent in the middle of a step."""


MakeTrace = Callable[["SimulatedProcess", int], Trace]
"""(process, incarnation) -> the callback to which that incarnation reports its events"""


class SimulatedProcess:
    """One agent over all its incarnations. Disk and clock persist; each restart creates a new node."""

    # The slots are only for speed.
    __slots__ = (
        "__dict__", "__weakref__", "blocked", "busy_since_ns", "clock", "clock_is_true", "commit_source",
        "commit_source_changes", "config", "corrupted", "crashed", "damaged_incarnation",
        "disk", "disk_draw", "disk_faults", "disk_was_damaged", "drifts", "free_ns",
        "heard_ns", "held_until_ns", "id", "in_a_step", "inbox", "incarnation", "last_sent", "led_by", "led_ns",
        "make_trace", "name", "node", "parts", "paused", "processor", "seed", "sender", "spec", "step_costs_ns",
        "sync_extras_ns", "sync_latency_ns", "timer_missed", "up", "waiting", "wake_ns",
    )  # fmt: skip

    def __init__(self, spec: AgentSpec, config: Config, parts: Parts, seed: int, make_trace: MakeTrace) -> None:
        self.spec = spec
        self.id = spec.id
        self.name = spec.name
        self.config = config
        self.parts = parts
        self.seed = seed
        self.make_trace = make_trace
        self.disk = SimulatedDisk()
        self.processor: Processor | None = None
        """None if the plan does not model processing costs."""
        self.clock = SimulatedClock()

        # Whether the agent can run; see ``cluster.py``.
        self.incarnation = 0
        self.sender: Sender = (spec.id, 0)
        self.node: Node | None = None
        self.up = False
        self.crashed = ""
        """Why the agent stopped by itself; empty if it did not."""
        self.paused = False
        self.waiting: deque[Callable[[], None]] = deque()
        """Events that arrived while the agent was paused."""
        self.in_a_step = False
        """True while a trigger fires in the middle of a step.

        Further steps of this agent wait until that step has ended.
        """
        self.blocked = False
        """True while the agent waits for a blocking sync, or its processor is busy."""

        # Notes for the oracles; see ``seen_messages.py``.
        self.heard_ns: dict[int, int] = {}
        """When the agent last handled a message from each sender, keyed by address."""
        self.led_by: tuple[Ballot, int] = (NO_BALLOT, LONG_AGO_NS)
        """(ballot, time) of the latest message from a leader.

        Messages from a leader's earlier incarnations do not count.
        """
        self.led_ns = LONG_AGO_NS
        """When the agent last heard from any leader."""
        self.commit_source: int | None = None
        """The peer that last reported the commit index to this agent."""
        self.commit_source_changes = 0
        self.last_sent: AnyMessage | None = None
        """The last ``Heartbeat`` or ``Vote`` that the agent sent.

        It is kept so that a broadcast is reported only once.
        """
        self.sync_latency_ns = 0
        """The time that the disk needs for the running or the latest sync."""
        self.busy_since_ns = 0
        """Since when a slowed agent has been handling messages without a break."""
        self.held_until_ns = 0
        """Messages sent before this time may be stale, because of a pause, a slow disk or a clock change."""

        # Events that wait for the agent.
        self.inbox: list[tuple[Sender, AnyMessage]] = []
        """Messages that arrived while the agent was blocked."""
        self.timer_missed = False
        """A timer became due while the agent was blocked."""
        self.wake_ns: int | None = None
        """The time of its scheduled wake-up. Wake-ups for other times are outdated."""

        # The effects of faults; see ``faults.py``.
        self.step_costs_ns: dict[int, int] = {}
        """The duration of a step under each active slowdown, keyed by fault index. The longest one applies."""
        self.free_ns = 0
        """When a slowed agent can handle its next message."""
        self.sync_extras_ns: dict[int, int] = {}
        """The extra latency of a sync, keyed by fault index."""
        self.drifts: dict[int, float] = {}
        """The clock rate of each active drift, keyed by fault index. The rates are multiplied."""
        self.clock_is_true = True
        """True until the first clock fault: the agent's clock shows the simulation's true time."""
        self.disk_faults: set[int] = set()
        """The active faults that make its disk fail."""
        self.disk_was_damaged = False
        self.damaged_incarnation = 0
        """The latest incarnation that had begun when a fault last damaged its disk."""
        self.corrupted: tuple[int, Evidence] | None = None
        """(incarnation, evidence) of the last memory damage."""
        self.disk_draw = Random(f"{seed}/disk/{spec.id}").random

    def begin_incarnation(self) -> Node:
        """Create a new node on the old disk. The caller starts it."""
        self.incarnation += 1
        if self.incarnation == 1:
            self.disk.initialise()
        self.up = True
        self.crashed = ""
        self.paused = False
        self.blocked = self.timer_missed = False
        self.led_by = (NO_BALLOT, LONG_AGO_NS)
        self.wake_ns = None
        self.free_ns = 0
        incarnation = self.incarnation
        self.sender = (self.id, incarnation)
        trace = self.make_trace(self, incarnation)
        draw = Random(f"{self.seed}/agent/{self.id}/{incarnation}").random
        self.node = Node(self.config, incarnation, self.disk, draw, trace, self.parts)
        return self.node

    def die(self) -> None:
        """Like SIGKILL: memory and waiting events are lost, and files stay in the page cache."""
        self.up = False
        self.node = None
        self.paused = False
        self.blocked = self.timer_missed = False
        self.waiting.clear()
        self.inbox.clear()
        self.wake_ns = None
        self.disk.process_died()

    def rot(self, part: str, seed: str) -> Evidence:
        """Corrupt one entry of the agent's in-memory state, and remember it for ``look_for_rot``."""
        evidence = self.damage(part, seed)
        if "after" in evidence:
            self.corrupted = (self.incarnation, evidence)
        return evidence

    def damage(self, part: str, seed: str) -> Evidence:
        """The part of ``rot`` that touches the node's memory. Lockstep overrides it, and ``report_rot`` too."""
        assert self.node is not None
        return rot.damage(self.node, part, seed, self.node.context.trace)

    def look_for_rot(self) -> None:
        """Trace an event if the entry that ``rot`` damaged in this incarnation is still damaged."""
        if not self.up or self.node is None or self.corrupted is None:
            return
        incarnation, evidence = self.corrupted
        if incarnation == self.incarnation:
            self.report_rot(evidence)

    def report_rot(self, found: Evidence) -> None:
        assert self.node is not None
        rot.report_if_damaged(self.node, found, self.node.context.trace)

    def defer(self, event: Callable[[], None]) -> None:
        self.waiting.append(event)

    def hold(self, until_ns: int) -> None:
        """Record that the agent or its messages are delayed until ``until_ns``, so that timing checks excuse it."""
        self.held_until_ns = max(self.held_until_ns, until_ns)
