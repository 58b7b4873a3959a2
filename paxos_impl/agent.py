"""Agent: the common base of proposer, acceptor, learner and replica.

An agent handles one event at a time (a message or a timer) and collects the effects in its context: messages to send,
records to append to the log, timers and trace events. It never reads a clock, and takes random numbers only from the
stream it is given.

The proposer and the learner are made of parts, which share the context of their role.

Rules that all roles share live here: the order of ballots, what counts as a quorum, and which messages are outdated.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar

import msgspec

from paxos_impl import defaults
from paxos_impl.gate import Gate
from paxos_impl.log import AnyRecord, Checkpoint, Log
from paxos_impl.marker import Marker
from paxos_impl.members import Members
from paxos_impl.messages import AnyMessage, Ballot, Command, Value
from paxos_impl.sessions import Outcome
from paxos_impl.slow_work import SlowWork
from paxos_impl.sync_times import SyncTimes


class ProtocolViolation(Exception):
    """An agent saw two values chosen in one slot. It stops rather than overwrite one."""


class Config(msgspec.Struct, frozen=True):
    """The settings of an agent and its cluster. Agent ids are indexes into ``names``."""

    node: int
    role: str
    names: tuple[str, ...]
    proposers: tuple[int, ...]
    acceptors: tuple[int, ...]
    learners: tuple[int, ...]
    collapsed: bool
    """True if each process plays all roles (co-located roles); False if each plays one (the ``classic`` deployment)."""
    heartbeat_ns: int = defaults.HEARTBEAT_NS
    election_timeout_ns: int = defaults.ELECTION_TIMEOUT_NS
    retransmit_ns: int = defaults.RETRANSMIT_NS
    window: int = defaults.WINDOW
    """How many slots a leader may be ahead of its commit index."""
    batch_commands: int = defaults.BATCH_COMMANDS
    batch_bytes: int = defaults.BATCH_BYTES
    queue_commands: int = defaults.QUEUE_COMMANDS
    snapshot_every: int = defaults.SNAPSHOT_EVERY
    """Slots between two snapshots; 0 disables them."""
    keep_slots: int = defaults.KEEP_SLOTS
    """How many slots before a snapshot survive compaction, for peers that lag a little."""
    max_sessions: int = defaults.MAX_SESSIONS
    page_bytes: int = defaults.PAGE_BYTES
    """Promises, chosen values and snapshots are sent in pages of about this size."""
    rounds_kept: int = defaults.ROUNDS_KEPT
    """A separate proposer compacts its log when it holds more rounds than this."""
    checksum_every: int = 0
    """Slots between two log entries that make replicas compare state checksums (``checksums.py``); 0 disables them."""
    epochs: bool = False
    """Each new leader begins a new epoch (``epochs.py``)."""
    by_decree: bool = False
    """Membership changes go through the log, and a node that lost its disk rejoins (``members.py``).

    Co-located roles only.
    """
    reads: str = "log"
    """How reads are served (``reads.py``, ``leases.py``): log, index or lease. The last two need co-located roles."""
    clock_drift: float = 0.1
    """No clock runs faster or slower than real time by more than this share. Only leases rely on it (``leases.py``)."""
    founded: bool = False
    """Whether each disk was initialised with a marker (``marker.py``).

    If so, an empty disk means data loss, not a new node.
    """
    adaptive: bool = False
    """Timeouts grow with slow links and disks, and a slow leader is replaced (``election.py``, ``takeover.py``)."""

    @property
    def pages_at_once(self) -> int:
        """Pages sent per request. Small pages imply slow links, where heartbeats would queue behind many."""
        return max(1, min(8, self.page_bytes // 4096))

    @property
    def quorum(self) -> int:
        return len(self.acceptors) // 2 + 1


class Trace(Protocol):
    """Records what an agent did. ``EVENT_KINDS`` of the harness's record lists the kinds and their fields."""

    def __call__(
        self, kind: str, ballot: Ballot | None = None, slot: int = 0, value: Value | None = None, extra: Any = None, /
    ) -> None: ...


class Context:
    """What the roles of one process share: configuration, log, gate, timers, random stream, trace, the current time."""

    def __init__(
        self, config: Config, log: Log, gate: Gate, draw: Callable[[], float], trace: Trace, incarnation: int
    ) -> None:
        self.config = config
        self.log = log
        self.gate = gate
        self.draw = draw
        self.trace = trace
        self.incarnation = incarnation
        self.forgot = ""
        """Why this node abstains: it may have forgotten promises or votes (``marker.py``).

        Empty if it does not abstain.
        """
        self.marker: Marker | None = None
        self.votes_from = 0
        """This node votes from this slot on. Earlier slots precede its readmission."""
        self.local = LocalRoles()
        self.planted: Mapping[Any, Any] = {}
        """Component class -> the subclass with a planted bug to use in its place (``parts.py``)."""
        self.ask_for_detours: Callable[[list[int]], None] = lambda peers: None
        """Set by ``Node`` if there can be detours (``detours.py``)."""
        self.now_ns = 0
        self.syncs = SyncTimes(config.election_timeout_ns)
        self.slow_work = SlowWork(config.election_timeout_ns)
        """Whoever can read a clock while commands are executed reports the slow ones here."""
        self.timers: dict[str, int] = {}
        self.timer_handlers: dict[str, Callable[[], None]] = {}
        self.discarded: list[object] = []
        """Compacted values, which ``Node`` frees a few at a time.

        Freeing a million commands at once takes 200 ms.
        """

    def discard(self, by_slot: dict[int, Any], floor: int) -> None:
        """Delete the entries of slots up to ``floor``."""
        self.discarded.extend(map(by_slot.pop, [slot for slot in by_slot if slot <= floor]))


def slots_above(slots: Collection[int], floor: int) -> list[int]:
    """The slots above ``floor``, sorted. Filtering first avoids sorting the whole log."""
    return sorted([slot for slot in slots if slot > floor])


class LocalRoles:
    """What a role may ask the other roles in its own process.

    This base class is for a role that has a process of its own (classic deployment).

    Only calls that need no durability are direct. Everything else is a message from the node to itself, which waits at
    the send barrier like any other.
    """

    def progress(self) -> tuple[int, int]:
        """(slots applied, slots covered by a durable snapshot) by the learner of this process."""
        return 0, 0

    def chosen_in_log(self) -> int:
        """Every slot up to this is chosen, and the log of this process holds its chosen value."""
        return 0

    def learned(self) -> int | None:
        """Every slot up to this was learned in this process; None if it has no learner."""
        return None

    def learn(self, slot: int, ballot: Ballot | None, value: Value) -> bool:
        """Give a chosen value to the learner of this process. False if there is none."""
        return False

    def outcome_of(self, command: Command) -> Outcome | None:
        """The outcome of a command that was executed already, if it is known here."""
        return None

    def on_peer_compacted(self, source: int, floor: int) -> None:
        """Node ``source`` has compacted its log up to slot ``floor``, which is above what is known here."""

    def promised_other_node(self) -> bool:
        """Whether the acceptor of this process has promised another node's ballot within the last election timeout."""
        return False

    def ask_for_missing_values(self) -> None:
        """Request missing chosen values.

        Called when this node believes that it is not a member, and hears no leader.
        """

    def last_progress_ns(self) -> int:
        """When the learner of this process last received missing data, or began to request it."""
        return 0

    def members(self) -> Members:
        """The members by slot, as far as this process has applied the log. Co-located roles only."""
        raise NotImplementedError

    def incarnation_of(self, node: int) -> int:
        """The incarnation of the node's latest message."""
        return 0

    def read(self, command: Command) -> Any:
        """Execute a read against the current state of this process. Co-located roles only."""
        raise NotImplementedError

    def is_sound(self) -> bool:
        """As far as is known, the state in this process is not damaged (``checksums.py``)."""
        return True

    def awaits_checksums(self) -> bool:
        """Whether this process is computing a state checksum, or slower processes may still be computing theirs."""
        return False

    def last_checksum(self) -> int:
        """The slot at which this process finished its latest state checksum."""
        return 0

    def may_close_sessions(self) -> bool:
        """Whether every learner knows the command that releases a session."""
        return True

    def answers_clients(self) -> bool:
        """Whether this process's learner answers clients.

        With separate roles all learners do, and the first answer counts.
        """
        return True


@dataclass(eq=False, repr=False)
class Component:
    """Base of the roles and their parts: access to the context."""

    context: Context

    def __post_init__(self) -> None:
        self.config = self.context.config
        self.node = self.config.node
        self.send = self.context.gate.send
        self.trace = self.context.trace

    @property
    def local(self) -> LocalRoles:
        return self.context.local

    def set_timer(self, name: str, delay_ns: int) -> None:
        self.context.timers[name] = self.context.now_ns + delay_ns

    def clear_timer(self, name: str) -> None:
        self.context.timers.pop(name, None)

    def on_timer(self, name: str, handler: Callable[[], None]) -> None:
        self.context.timer_handlers[name] = handler

    def randomised_ns(self, lowest_ns: int) -> int:
        """Uniform in [lowest, 2 × lowest). With equal timeouts two candidates could disturb each other forever."""
        return lowest_ns + int(self.context.draw() * lowest_ns)


Handler = Callable[[int, Any], None]
Arguments = ParamSpec("Arguments")
Part = TypeVar("Part", bound=Component)


class Agent(Component):
    """Base of every role. The roles of one process share one context."""

    role = "agent"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.quorum_size = context.config.quorum
        self.handlers: dict[type, Handler] = {}
        self.incarnations: dict[int, int] = {}
        """Sender -> its latest incarnation."""

    def make(
        self, part: Callable[Concatenate[Context, Arguments], Part], *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Part:
        """Make a part of this role, or the planted bug that replaces it."""
        part = self.context.planted.get(part, part)
        return part(self.context, *args, **kwargs)

    # -- events -------------------------------------------------------------------------------------------------------

    def receive(self, source: int, incarnation: int, message: AnyMessage) -> None:
        """Handle one message. A message for which this role has no handler is ignored."""
        if self.is_stale(source, incarnation):
            self.trace("stale", None, 0, None, source)
            return
        self.incarnations[source] = incarnation
        handler = self.handlers.get(type(message))
        if handler is not None:
            handler(source, message)

    def fire_timers(self) -> None:
        """Run every timer that is due, in order of name."""
        now_ns = self.context.now_ns
        timers = self.context.timers
        for name in sorted([name for name, at_ns in timers.items() if at_ns <= now_ns]):
            if name in timers and timers[name] <= now_ns:  # an earlier handler may have cleared or moved it
                del timers[name]
                self.context.timer_handlers[name]()

    def start(self) -> None:
        """Recovery is over: set the first timers."""

    def recover(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        """Restore what earlier incarnations logged."""

    def flush(self) -> None:
        """Called after a batch of events, to send messages that cover the whole batch."""

    def rest(self) -> None:
        """Do the postponed work that no other process is waiting for."""

    def on_checkpoint_durable(self, slot: int) -> None:
        """A checkpoint that covers ``slot`` survives a power cut from now on."""

    def on_clock_set_back(self, by_ns: int) -> None:
        """The clock was set back by ``by_ns``: shift all stored timestamps accordingly. Timers are already shifted."""

    # -- what a host can observe --------------------------------------------------------------------------------------

    def applied_slot(self) -> int:
        """Every slot up to this was applied here; 0 for roles without state."""
        return 0

    def state_digest(self) -> int | None:
        """Checksum of state and sessions after ``applied_slot``; None for roles without state."""
        return None

    # -- rules --------------------------------------------------------------------------------------------------------

    def precedes(self, first: Ballot, second: Ballot) -> bool:
        """Ballots are totally ordered: by round, then by the node that owns them (PTP section 2.1, B1)."""
        return first < second

    def is_quorum(self, members: Collection[int]) -> bool:
        """Any two quorums intersect: a majority of the acceptors, each counted once (PTP section 2.1, B2)."""
        return len(members) >= self.quorum_size

    def is_stale(self, source: int, incarnation: int) -> bool:
        """Whether the message predates its sender's latest restart.

        If so it is dropped: the sender may have forgotten it.
        """
        return incarnation < self.incarnations.get(source, 0)
