"""Watches a simulated run without affecting it: the online checks, the digest, and the optional recording.

The digest is a hash of every delivery and every protocol step, so it shows whether two runs were identical.
"""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from harness.paxos.backends.simulated.loop import EventLoop
from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.paxos.backends.simulated.seen_messages import long_sync_ns
from harness.paxos.backends.simulated.trial_restarts import TrialRestarts
from harness.paxos.checkers import end_of_run
from harness.paxos.oracles.all_oracles import OnlineOracles
from harness.paxos.oracles.events import AgentIds, FirstSlot, Unused
from harness.paxos.oracles.oracle import Handler, ignore, in_turn
from harness.paxos.system import agent_specs, agents_playing
from harness.record.results import Violation
from harness.record.rows import AgentEvent, FaultEvent, Operation
from harness.record.store import add_events
from nemesis.plan import CLOCK_DRIFT, Plan, changes_members
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NO_BALLOT, AnyMessage
from paxos_impl.storage.log import LogCorrupted

UNRECORDED = frozenset({"sync_begun", "sync_ended", "power_lost", "disk_damaged"})
"""Event kinds that real processes do not record, in addition to the message events of ``seen_messages.py``."""
NETWORK = ("network", 0)
"""The key of the network's events in a recorded trace. It has the same form as an agent's key: (name, incarnation)."""
NEVER_NS = 1 << 56
"""The timeouts that the oracles are given for a plan with steps. Its time means nothing, so no deadline may pass."""
DIGEST_BLOCKS_PER_WRITE = 128
"""With ``record_in``, the events are written after this many blocks of the digest: some thousands at a time."""


class Recording(msgspec.Struct):
    """The record of a simulated run, in memory, with the same rows as in a run directory."""

    history: list[Operation] = []
    faults: list[FaultEvent] = []
    events: dict[tuple[str, int], list[AgentEvent]] = {}
    clients: dict[int, int] = {}
    """Maps each process number in the history to its logical client."""

    def move_events(self, directory: Path, now_ns: int) -> None:
        """Append the events to their files. Messages that are still under way stay, so that their file is sorted."""
        due = {writer: [row for row in rows if row.time_ns <= now_ns] for writer, rows in self.events.items() if rows}
        add_events(directory, due)
        for writer in due:
            rows = self.events[writer]
            rows[:] = [row for row in rows if row.time_ns > now_ns]  # in place, because the agent's trace holds it


class Membership(NamedTuple):
    first_slot: int
    agents: frozenset[int]


class Stopped(BaseException):
    """Raised through the agents' code to end a run at its first violation."""


def _make_oracles(
    plan: Plan, names: Mapping[int, str], ledger: end_of_run.Ledger, *, as_recorded: bool = False
) -> OnlineOracles:
    """Create the *oracles*, which check invariants at every event. ``ledger`` handles chosen and applied values first.

    With ``as_recorded``, the checks that need the plan's limits and timing stay off, as for a record of real processes.
    In a *collapsed* deployment every agent has all roles; only there can the membership change.
    """
    voters = frozenset(agents_playing(plan, "acceptor"))
    quorum = len(voters) // 2 + 1
    collapsed = plan.cluster.deployment == "collapsed"
    membership_options: dict[str, Any] = {
        "spares": agents_playing(plan, "learner") if collapsed else (),
        "decree_slots": plan.limits.window if collapsed else 0,
        "changes_members": changes_members(plan),
    }
    if as_recorded:
        return OnlineOracles(voters, quorum, names, ledger.first, **membership_options)
    return OnlineOracles(
        voters,
        quorum,
        names,
        ledger.first,
        window=plan.limits.window if collapsed else 0,
        lag_slots=max(plan.limits.window, plan.limits.keep_slots) if collapsed else 0,
        learners=agents_playing(plan, "learner"),
        election_timeout_ns=NEVER_NS if plan.steps else plan.timing.election_timeout_ns,
        retransmit_ns=NEVER_NS if plan.steps else plan.timing.retransmit_ns,
        blocked_ns=long_sync_ns(plan) if plan.disk.sync_blocks else 0,
        reads=plan.cluster.reads,
        lease_ns=int(plan.timing.election_timeout_ns / (1 + CLOCK_DRIFT)),
        **membership_options,
        checksums=(plan.limits.checksum_every, plan.limits.window),
        epochs=plan.workload.bound > 0,
        malformed=plan.workload.malformed > 0,
        adaptive=plan.timing.adaptive,
    )


class Observer:
    """Observes one run. The keyword arguments are described in ``cluster.Options``."""

    def __init__(
        self,
        plan: Plan,
        loop: EventLoop,
        *,
        record: bool = False,
        record_in: Path | None = None,
        oracles: bool = True,
        as_recorded: bool = False,
        stop_at_first: bool = False,
        keep_notes: bool = False,
    ) -> None:
        self._plan = plan
        self._loop = loop
        self._names = {spec.id: spec.name for spec in agent_specs(plan)}
        self.checks = oracles
        self.as_recorded = as_recorded
        self.stop_at_first = stop_at_first
        self.recording = Recording() if record else None
        self._record_in = record_in
        self._digest_blocks = 0
        self.history: list[Operation] = [] if self.recording is None else self.recording.history
        self.commands = 0
        """The number of operations that succeeded."""
        self.crashes: list[Violation] = []
        """Violations that the simulator found, as opposed to the oracles."""
        self.block: list[Any] = []
        """The entries that have not been added to the digest yet."""
        self.notes: list[Any] | None = [] if keep_notes else None
        self.digest = hashlib.blake2b(digest_size=16)
        self._encode = msgspec.msgpack.Encoder(enc_hook=self._unsendable).encode
        self.last_leader: int | None = None
        self.members = Membership(first_slot=0, agents=frozenset(agents_playing(plan, "acceptor")))
        """The latest membership."""
        self.ledger = end_of_run.Ledger(self._names, frozenset(agents_playing(plan, "learner")))
        self.oracles = _make_oracles(plan, self._names, self.ledger, as_recorded=as_recorded)
        self.trial_restarts = TrialRestarts(plan.seed, self.oracles.recall)
        self.all_handlers = self._connect_handlers()
        """Kind of event -> its handlers. The hottest caller loops over these; the others use ``handlers``."""
        self.handlers = {kind: in_turn(handlers) for kind, handlers in self.all_handlers.items()}
        """For each kind of event, one function that calls all handlers of that kind."""

    def _connect_handlers(self) -> Mapping[str, Sequence[Handler]]:
        """The leader and the membership are tracked even without checks, because faults pick targets by them."""
        listeners: dict[str, Handler] = {
            "leader": self._on_leader,
            "step_down": self._on_step_down,
            "members": self._on_members,
        }
        if not self.checks:
            return {kind: (listener,) for kind, listener in listeners.items()}
        self.oracles.add(self.ledger.handlers)
        self.oracles.add(listeners)
        if any(fault.trigger is not None and "would_forget" in fault.trigger for fault in self._plan.faults):
            self.oracles.add(self.trial_restarts.handlers)
        hidden = UNRECORDED if self.as_recorded else frozenset[str]()
        return {kind: handlers for kind, handlers in self.oracles.handlers.items() if kind not in hidden}

    def listen(self, listeners: Mapping[str, Handler]) -> None:
        """Before the run begins, add handlers for events that the agents trace."""
        added = {kind: (*self.all_handlers.get(kind, ()), listener) for kind, listener in listeners.items()}
        self.all_handlers = {**self.all_handlers, **added}

    def handler(self, kind: str) -> Handler:
        """Return a handler that passes this kind of event to the checks and the recording, but not to the digest."""
        check: Handler = self.handlers.get(kind, ignore)
        recording = self.recording
        if recording is None:
            return check

        def observed(agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
            check(agent, inc, time_ns, ballot, slot, value, extra)
            rows = recording.events.setdefault((self._names[agent], inc), [])
            rows.append(AgentEvent(time_ns, kind, None if ballot == NO_BALLOT else ballot, slot, value, extra))

        return observed

    def collect_violations_in(self, make_list: Callable[[], list[Violation]]) -> None:
        """Before the run begins, replace the lists of violations, so that a replay can watch them grow."""
        self.crashes = make_list()
        self.oracles.collect_in(make_list())

    def report_violation(self, rule: str, sentence: str, agents: tuple[str, ...]) -> None:
        """Report a violation after which the tested code cannot continue."""
        self.crashes.append(Violation(rule, sentence, self._loop.now_ns, agents=agents))
        if self.stop_at_first:
            raise Stopped

    def _unsendable(self, message: object) -> Any:
        """Called when the digest meets a message that could not be sent over a network."""
        name = type(message).__name__
        self.report_violation(
            "crash/unsendable", f"a node sent an object of type {name}, which cannot be serialised", ()
        )
        return name

    def flush_digest(self) -> None:
        self.digest.update(self._encode(self.block))
        if self.notes is not None:
            self.notes.extend(msgspec.to_builtins(self.block))
        self.block.clear()
        self._digest_blocks += 1
        if self.recording and self._record_in and self._digest_blocks % DIGEST_BLOCKS_PER_WRITE == 0:
            self.recording.move_events(self._record_in, self._loop.now_ns)

    def record_operation(self, operation: Operation) -> None:
        if operation.type == "ok":
            self.commands += 1
        self.history.append(operation)

    def record_message(
        self, source: int, target: int, message: AnyMessage, arrivals: Sequence[int], sent_ns: int | None = None
    ) -> None:
        """Record one row per delivered copy of a message, or one row if it is lost.

        Client messages are only in the history.
        """
        if self.recording is None or max(source, target) >= FIRST_CLIENT_ADDRESS:
            return
        rows = self.recording.events.setdefault(NETWORK, [])
        if sent_ns is None:
            sent_ns = self._loop.now_ns
        extra = {
            "name": type(message).__name__,
            "source": self._names[source],
            "target": self._names[target],
            "sent_ns": sent_ns,
            "fate": "delivered" if arrivals else "lost",
        }
        ballot = getattr(message, "ballot", None)
        slot = getattr(message, "slot", 0)
        for at_ns in arrivals or (sent_ns + self._plan.network.latency_ns,):
            rows.append(AgentEvent(at_ns, "message", None if ballot == NO_BALLOT else ballot, slot, None, extra))

    def record_end(self, process: SimulatedProcess, error: BaseException) -> None:
        """Record that an incarnation stopped by itself."""
        if isinstance(error, LogCorrupted):
            self.ledger.with_unreadable_log.add(process.id)
        if self.recording is not None:
            row = AgentEvent(
                self._loop.now_ns, "stopped", None, 0, None, {"type": type(error).__name__, "error": str(error)}
            )
            self.recording.events.setdefault((process.name, process.incarnation), []).append(row)

    def _on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.last_leader = agent

    def _on_step_down(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        if self.last_leader == agent:
            self.last_leader = None

    def _on_members(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstSlot, value: Unused, extra: AgentIds
    ) -> None:
        if slot > self.members.first_slot:
            self.members = Membership(slot, agents=frozenset(extra))
