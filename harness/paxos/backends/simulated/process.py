"""The simulated process of one agent: it can be paused, slowed, killed, and restarted as a new incarnation.

Injects: death between steps or between two effects of one, pauses after which messages and timers come all at once,
slowness (each step takes time), a restart that takes time. If the plan says that syncs block, what arrives during a sync is
handled after it as one batch. Does not inject: partial execution of Python code inside one effect, loss of the page cache
without a power cut.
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
from nemesis.port import Evidence
from paxos_impl.agent import Config, Trace
from paxos_impl.messages import NO_BALLOT, AnyMessage, Ballot
from paxos_impl.node import Node
from paxos_impl.parts import Parts

LONG_AGO_NS = -(1 << 62)


class Died(BaseException):
    """Raised through the agent's code when a trigger kills the agent in the middle of a step."""


MakeTrace = Callable[["SimulatedProcess", int], Trace]
"""(process, incarnation) -> that incarnation's trace"""


class SimulatedProcess:
    """One agent over all its incarnations. Disk and clock persist; each restart creates a new node."""

    # Only for speed, as in ``paxos_impl.agent.Agent``.
    __slots__ = (
        "__dict__", "__weakref__", "blocked", "clock", "clock_is_true", "commit_source", "commit_source_changes", "config",
        "corrupted", "crashed", "disk", "disk_draw", "disk_faults", "disk_was_damaged", "drifts", "free_ns", "heard_ns",
        "held_until_ns", "id", "in_a_step", "inbox", "incarnation", "last_sent", "led_by", "led_ns", "make_trace", "name",
        "node", "parts", "paused", "processor", "seed", "sender", "spec", "step_costs_ns", "sync_extras_ns", "timer_missed",
        "up", "waiting", "wake_ns",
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
        """None if its work takes no time."""
        self.clock = SimulatedClock()
        self.incarnation = 0
        self.sender: Sender = (spec.id, 0)
        self.node: Node | None = None
        self.up = False
        self.crashed = ""
        """Why the agent stopped by itself; empty if it did not."""
        self.paused = False
        self.waiting: deque[Callable[[], None]] = deque()
        """Events that arrived while it was paused."""
        self.in_a_step = False
        """A trigger fired in the middle of its step. Faults take effect when the step has ended."""
        self.blocked = False
        """It is waiting for its sync, or busy."""
        self.heard_ns: dict[int, int] = {}
        """Address -> when a message from there was handled last."""
        self.led_by: tuple[Ballot, int] = (NO_BALLOT, LONG_AGO_NS)
        """(ballot, time) of the leader that it heard last, unless that leader has restarted since."""
        self.led_ns = LONG_AGO_NS
        """When it last heard from any leader."""
        self.commit_source = -1
        """The agent that last reported the commit index to it."""
        self.commit_source_changes = 0
        """How often that agent has changed."""
        self.last_sent: AnyMessage | None = None
        """The last heartbeat, or vote for learners, that it sent."""
        self.held_until_ns = 0
        """Messages sent before this time may be stale, because of a pause, a slow disk or a clock change."""
        self.inbox: list[tuple[Sender, AnyMessage]] = []
        """Messages that arrived while it was blocked."""
        self.timer_missed = False
        """A timer became due while it was blocked."""
        self.wake_ns: int | None = None
        self.step_costs_ns: dict[int, int] = {}
        """Fault -> how long each step takes while that fault is on. The longest one counts."""
        self.free_ns = 0
        self.sync_extras_ns: dict[int, int] = {}
        """Fault -> time that it adds to each sync."""
        self.drifts: dict[int, float] = {}
        """Fault -> rate of the clock; they multiply."""
        self.clock_is_true = True
        """No clock fault has touched it, so it shows the run's time."""
        self.disk_faults: set[int] = set()
        """The active faults that make its disk fail."""
        self.disk_was_damaged = False
        self.corrupted: tuple[int, Evidence] | None = None
        """(incarnation, evidence) of the last memory damage."""
        self.disk_draw = Random(f"{seed}/disk/{spec.id}").random

    def begin_incarnation(self) -> Node:
        """Create a new node on the old disk. The caller starts it."""
        self.incarnation += 1
        if self.incarnation == 1:
            self.disk.found()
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
        """Damage one entry of its state in memory."""
        found = self.damage(part, seed)
        if "after" in found:
            self.corrupted = (self.incarnation, found)
        return found

    def damage(self, part: str, seed: str) -> Evidence:
        assert self.node is not None
        return rot.damage(self.node, part, seed, self.node.context.trace)

    def look_for_rot(self) -> None:
        """Report whether that damage is still there."""
        if self.up and self.node is not None and self.corrupted is not None and self.corrupted[0] == self.incarnation:
            self.report_rot(self.corrupted[1])

    def report_rot(self, found: Evidence) -> None:
        assert self.node is not None
        rot.look(self.node, found, self.node.context.trace)

    def defer(self, event: Callable[[], None]) -> None:
        self.waiting.append(event)

    def hold(self, until_ns: int) -> None:
        """Note that the agent or its messages are delayed until then."""
        self.held_until_ns = max(self.held_until_ns, until_ns)
