"""Agents and clients in virtual time: their steps, messages and syncs, and the record of them.

Faults are in ``faults.py``, and the end of a run is in ``world.py``. Agents, clients and checks are the same as on real
processes; nothing here knows what a ballot is. A digest of every delivery and step shows whether two runs were identical.
"""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from math import floor
from random import Random
from typing import Any, TypedDict

import msgspec

from harness.errors import NOT_THE_TESTED_CODE
from harness.paxos.backends.simulated.loop import EventLoop
from harness.paxos.backends.simulated.network import Sender, SimulatedNetwork
from harness.paxos.backends.simulated.process import Died, SimulatedProcess
from harness.paxos.backends.simulated.processor import Processor
from harness.paxos.backends.simulated.rehearsal import Rehearsals
from harness.paxos.backends.simulated.seen_messages import SeenMessages, long_sync_ns
from harness.paxos.backends.simulated.sized_network import SizedNetwork
from harness.paxos.checkers import end_of_run
from harness.paxos.clients.open_loop import OpenLoop
from harness.paxos.oracles.all_oracles import OnlineOracles
from harness.paxos.oracles.oracle import Handler, ignore, in_turn
from harness.paxos.system import (
    AgentSpec,
    agent_specs,
    agents_playing,
    make_client_config,
    make_config,
    make_parts,
)
from harness.paxos.workload import MixedWorkload
from harness.record.results import Violation
from harness.record.rows import AgentEvent, FaultEvent, Operation
from nemesis.plan import CLOCK_DRIFT, Plan, changes_members
from paxos_impl.agent import Config, ProtocolViolation, Trace
from paxos_impl.gate import Gate
from paxos_impl.log import LogCorrupted, StorageFault
from paxos_impl.messages import (
    FIRST_CLIENT_ADDRESS,
    NO_BALLOT,
    Accept,
    Accepted,
    AnyMessage,
    MembersReply,
    Prepare,
    Promise,
)
from paxos_impl.node import Node
from paxos_impl.parts import Parts

DIGEST_BLOCK = 64
"""The fewest entries hashed in one call."""
UNRECORDED = frozenset({"sync_begun", "sync_ended", "power_lost", "disk_damaged"})
"""Kinds of events that real processes do not record, besides messages that leave and arrive (``seen_messages.py``)."""
NETWORK = ("network", 0)
"""The network's key in a recorded trace, like an agent's (name, incarnation)."""
SENT_KINDS: dict[type, str] = {
    Prepare: "sent_prepare",
    Promise: "sent_promise",
    Accept: "sent_accept",
    Accepted: "sent_accepted",
}


class Recording(msgspec.Struct):
    """The record of a simulated run, in memory, with the same rows as in a run directory."""

    history: list[Operation] = []
    faults: list[FaultEvent] = []
    events: dict[tuple[str, int], list[AgentEvent]] = {}
    clients: dict[int, int] = {}
    """Process number of the history -> logical client."""


Event = Callable[[Any, int], None]
"""An agent's event handler: (argument, the time on its clock)."""


class Stopped(BaseException):
    """Raised through the agents' code to end a run at its first violation."""


class Options(TypedDict, total=False):
    """Options of a simulated run besides its plan."""

    record: bool
    """Keep the rows of the run directory."""
    oracles: bool
    """Check every step. This is the default."""
    as_recorded: bool
    """Check only what a record of real processes would show. The trigger ``would_forget`` then never fires."""
    parts: Parts | None
    """Classes of agents and clients; None: those that the plan names."""
    stop_at_first: bool
    keep_notes: bool
    """Keep what goes into the digest, to find where two runs differ."""


def _make_oracles(
    plan: Plan, names: Mapping[int, str], ledger: end_of_run.Ledger, *, as_recorded: bool = False
) -> OnlineOracles:
    """All online checks, with what they need to know of the plan. ``ledger`` handles chosen and applied values first."""
    voters = frozenset(agents_playing(plan, "acceptor"))
    collapsed = plan.cluster.deployment == "collapsed"
    known: dict[str, Any] = {
        "spares": agents_playing(plan, "learner") if collapsed else (),
        "decree_slots": plan.limits.window if collapsed else 0,
        "changes_members": changes_members(plan),
    }
    if as_recorded:
        return OnlineOracles(voters, len(voters) // 2 + 1, names, ledger.first, **known)
    return OnlineOracles(
        voters,
        len(voters) // 2 + 1,
        names,
        ledger.first,
        window=plan.limits.window if plan.cluster.deployment == "collapsed" else 0,
        lag_slots=max(plan.limits.window, plan.limits.keep_slots) if plan.cluster.deployment == "collapsed" else 0,
        learners=agents_playing(plan, "learner"),
        election_timeout_ns=plan.timing.election_timeout_ns,
        retransmit_ns=plan.timing.retransmit_ns,
        blocked_ns=long_sync_ns(plan) if plan.disk.sync_blocks else 0,
        reads=plan.cluster.reads,
        lease_ns=int(plan.timing.election_timeout_ns / (1 + CLOCK_DRIFT)),
        **known,
        checksums=(plan.limits.checksum_every, plan.limits.window),
        epochs=plan.workload.bound > 0,
        malformed=plan.workload.malformed > 0,
    )


class SimulatedCluster:
    """One cluster and its clients. Subclasses add the nemesis."""

    # Only for speed, as in ``paxos_impl.agent.Agent``.
    __slots__ = (
        "__dict__", "__weakref__", "_block", "_client_wake_ns", "_clients_up", "_digest", "_disk_faults", "_encode",
        "_handlers", "_judges", "_on_disk_damaged", "_on_power_lost", "_on_sync_begun", "_on_sync_ended", "_watched",
        "clients", "commands", "crashes", "history", "last_leader", "ledger", "loop", "members", "network", "notes",
        "oracles", "plan", "processes", "recording", "rehearsals", "seen_messages", "steps", "stop_at_first",
    )  # fmt: skip

    def __init__(
        self,
        plan: Plan,
        *,
        record: bool = False,
        oracles: bool = True,
        as_recorded: bool = False,
        parts: Parts | None = None,
        stop_at_first: bool = False,
        keep_notes: bool = False,
    ) -> None:
        self.plan = plan
        self.stop_at_first = stop_at_first
        self.notes: list[Any] | None = [] if keep_notes else None
        self.loop = EventLoop()
        self.network = SimulatedNetwork(plan, self.loop, self._deliver)
        self.steps = 0
        self.last_leader: int | None = None
        self.recording = Recording() if record else None
        self.crashes: list[Violation] = []
        self.history: list[Operation] = [] if self.recording is None else self.recording.history
        self._digest = hashlib.blake2b(digest_size=16)
        self._block: list[Any] = []
        self._encode = msgspec.msgpack.Encoder(enc_hook=self._unsendable).encode
        parts = make_parts(plan) if parts is None else parts
        specs = agent_specs(plan)
        self.processes: list[SimulatedProcess] = []
        for spec in specs:
            self.processes.append(self.make_process(spec, make_config(plan, spec.id, founded=True), parts))
        self._by_address = dict(enumerate(self.processes))
        if plan.costs is not None:
            processors = {process.id: Processor(plan.costs, process) for process in self.processes}
            for process in self.processes:
                process.processor = processors[process.id]
            self.network = SizedNetwork(plan, plan.costs, self.loop, self._deliver_sized, processors)
        names = {spec.id: spec.name for spec in specs}
        self.ledger = end_of_run.Ledger(names, frozenset(agents_playing(plan, "learner")))
        self.oracles = _make_oracles(plan, names, self.ledger, as_recorded=as_recorded)
        self._judges = oracles
        self.rehearsals = Rehearsals(plan.seed, self.oracles.recall)
        self.members: tuple[int, frozenset[int]] = (0, frozenset(agents_playing(plan, "acceptor")))
        """(first slot, members) of the latest membership."""
        listeners: dict[str, Handler] = {
            "leader": self._on_leader,
            "step_down": self._on_step_down,
            "members": self._on_members,
        }
        self._all_handlers: Mapping[str, Sequence[Handler]] = {kind: (one,) for kind, one in listeners.items()}
        if oracles:
            self.oracles.add(self.ledger.handlers)
            self.oracles.add(listeners)
            if any(fault.trigger is not None and "would_forget" in fault.trigger for fault in plan.faults):
                self.oracles.add(self.rehearsals.handlers)
            told = self.oracles.handlers
            self._all_handlers = {kind: told[kind] for kind in told if not (as_recorded and kind in UNRECORDED)}
        self._handlers = {kind: in_turn(handlers) for kind, handlers in self._all_handlers.items()}
        self._on_sync_begun, self._on_sync_ended = self._observer("sync_begun"), self._observer("sync_ended")
        self._on_power_lost, self._on_disk_damaged = self._observer("power_lost"), self._observer("disk_damaged")
        self.seen_messages = SeenMessages(
            plan,
            self.loop,
            self.processes,
            self._handlers,
            self._observer,
            self._found,
            self.oracles.wanted,
            judges=oracles and not as_recorded,
            records=record,
        )
        draw = Random(f"{plan.seed}/clients").random
        workload = MixedWorkload(plan.workload, Random(f"{plan.seed}/workload").random, "v")
        self.clients = OpenLoop(
            FIRST_CLIENT_ADDRESS,
            plan.workload,
            workload,
            make_client_config(plan),
            draw,
            self._record_operation,
            parts.client,
        )
        self._client_wake_ns: int | None = None
        self._clients_up = True
        self.commands = 0
        if record:
            self.network.on_message = self._record_message
        self._disk_faults: dict[int, set[int]] = {}
        self._watched: frozenset[str] = frozenset()
        """Kinds of events that a trigger waits for."""
        if any(fault.trigger is not None and "appended" in fault.trigger for fault in plan.faults):
            for process in self.processes:
                process.disk.on_append = self._append_hook(process)

    def make_process(self, spec: AgentSpec, config: Config, parts: Parts) -> SimulatedProcess:
        """Create one agent's process. Lockstep overrides this."""
        return SimulatedProcess(spec, config, parts, self.plan.seed, self.make_trace)

    # -- processes ------------------------------------------------------------------------------------------------------

    def _start(self, process: SimulatedProcess) -> None:
        try:
            node = process.begin_incarnation()
        except Exception as error:
            self._ended_by(process, error)
            return
        self._step(process, lambda _, now_ns: node.start(now_ns), None)

    def _step(self, process: SimulatedProcess, event: Event, what: Any) -> None:
        """Run one event of an agent and apply its effects. The agent may be killed in the middle, or stop by itself."""
        if process.in_a_step:
            self.loop.at(self.loop.now_ns, self._step_after, process, process.node, (event, what))
            return
        self.steps += 1
        node, now_ns = process.node, self.loop.now_ns
        assert node is not None
        try:
            event(what, now_ns if process.clock_is_true else process.clock.read_ns(now_ns))
            if process.node is not node or process.paused:
                return
            processor = process.processor
            if processor is not None:
                processor.work(node, now_ns)
            if node.gate.outbox:
                self._send(process, node.gate)
            if node.log.wants_sync:
                self._begin_sync(process, node)
            if processor is not None:
                self._stay_busy(process, processor)
            wake_ns = process.wake_ns if process.clock_is_true else None
            for deadline_ns in node.timers.values():
                if wake_ns is None or deadline_ns < wake_ns:
                    self._plan_wake(process, min(node.timers.values()))
                    break
        except Died:
            pass
        except (Exception, SystemExit) as error:
            self._ended_by(process, error)

    def _step_after(self, process: SimulatedProcess, node: Node, step: tuple[Event, Any]) -> None:
        """A step that had to wait for the end of another step of the same agent."""
        if process.node is not node:
            return
        if process.paused:
            process.defer(lambda: self._step(process, *step))
        else:
            self._step(process, *step)

    def _plan_wake(self, process: SimulatedProcess, deadline_ns: int) -> None:
        """Wake the agent when its clock shows ``deadline_ns``, unless it is woken earlier anyway."""
        at_ns = deadline_ns if process.clock_is_true else process.clock.when_ns(deadline_ns)
        if process.wake_ns is None or at_ns < process.wake_ns:
            process.wake_ns = at_ns = max(at_ns, self.loop.now_ns)
            self.loop.at(at_ns, self._wake, process, process.incarnation, at_ns)

    def _send(self, process: SimulatedProcess, gate: Gate) -> None:
        outbox, gate.outbox = gate.outbox, []
        leaves = self.seen_messages.leaves
        for target, message in outbox:
            if self._watched:
                kind = SENT_KINDS.get(type(message))
                if kind is not None and kind in self._watched:
                    self._trigger(process, kind, getattr(message, "slot", 0))
            tell = leaves.get(type(message))
            if tell is not None:
                tell(process, target, message)
            self.network.send(process.sender, target, message)

    def _begin_sync(self, process: SimulatedProcess, node: Node) -> None:
        node.begin_sync()
        disk = self.plan.disk
        latency_ns = disk.sync_ns + floor(process.disk_draw() * disk.jitter_ns)
        if process.sync_extras_ns:
            latency_ns += sum(process.sync_extras_ns.values())
        process.blocked = disk.sync_blocks
        now_ns = self.loop.now_ns
        if process.processor is not None:
            latency_ns += process.processor.sync(now_ns)
        if latency_ns > self.seen_messages.long_sync_ns:
            process.hold(now_ns + latency_ns)
        self._on_sync_begun(process.id, process.incarnation, now_ns, NO_BALLOT, 0, None, None)
        self.loop.at(now_ns + latency_ns, self._end_sync, process, process.incarnation)

    def _stay_busy(self, process: SimulatedProcess, processor: Processor) -> None:
        """If its work takes time, the agent handles nothing else until it is done."""
        if process.blocked or processor.free_ns <= self.loop.now_ns:
            return
        process.blocked = True
        if processor.free_ns - self.loop.now_ns > self.seen_messages.long_sync_ns:
            process.hold(processor.free_ns)
        self.loop.at(processor.free_ns, self._end_work, process, process.incarnation, processor.free_ns)

    def _end_work(self, process: SimulatedProcess, incarnation: int, at_ns: int) -> None:
        processor = process.processor
        assert processor is not None
        if process.incarnation != incarnation or process.node is None or not process.blocked or processor.sync_waits:
            return
        if processor.free_ns != at_ns:  # it got more work, for example after a clock jump
            if not process.node.log.syncing:  # otherwise it continues when the sync ends
                self._work_on(process, processor, incarnation)
            return
        if process.paused:
            process.defer(lambda: self._work_on(process, processor, incarnation))
            return
        self._step(process, self._unblock, process)

    def _work_on(self, process: SimulatedProcess, processor: Processor, incarnation: int) -> None:
        """Continue an agent that was paused or still busy when its work would have ended."""
        if process.incarnation == incarnation and process.blocked:
            at_ns = processor.free_ns
            self.loop.at(max(at_ns, self.loop.now_ns), self._end_work, process, incarnation, at_ns)

    def _observer(self, kind: str) -> Handler:
        """The handler that passes this kind of event to the checks and the record. The digest does not depend on it."""
        check_end_of_run: Handler = self._handlers.get(kind, ignore)
        recording = self.recording
        if recording is None:
            return check_end_of_run

        def observed(agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
            check_end_of_run(agent, inc, time_ns, ballot, slot, value, extra)
            rows = recording.events.setdefault((self.processes[agent].name, inc), [])
            rows.append(AgentEvent(time_ns, kind, None if ballot == NO_BALLOT else ballot, slot, value, extra))

        return observed

    def _wake(self, process: SimulatedProcess, incarnation: int, at_ns: int) -> None:
        if process.incarnation != incarnation or not process.up or process.wake_ns != at_ns:
            return
        process.wake_ns = None
        if process.paused:
            process.defer(partial(self._on_wake, process))
            return
        self._on_wake(process)

    def _on_wake(self, process: SimulatedProcess) -> None:
        if process.blocked:
            process.overslept = True
            return
        node = process.node
        assert node is not None
        deadline_ns = node.deadline_ns()
        if deadline_ns is None:
            return
        now_ns, is_true = self.loop.now_ns, process.clock_is_true
        if deadline_ns > (now_ns if is_true else process.clock.read_ns(now_ns)):
            process.wake_ns = at_ns = deadline_ns if is_true else max(process.clock.when_ns(deadline_ns), now_ns)
            self.loop.at(at_ns, self._wake, process, process.incarnation, at_ns)
            return
        self._step(process, self._fire_timers, node)

    def _fire_timers(self, node: Node, now_ns: int) -> None:
        node.wake(now_ns)
        node.finish()

    def _end_sync(self, process: SimulatedProcess, incarnation: int, _c: Any) -> None:
        if process.incarnation != incarnation or not process.up:
            return
        if process.paused:
            process.defer(partial(self._end_sync, process, incarnation, None))
            return
        processor = process.processor
        if processor is not None:
            processor.sync_waits = processor.free_ns > self.loop.now_ns
            if processor.sync_waits:
                self.loop.at(processor.free_ns, self._end_sync, process, incarnation)
                return
        self._step(process, self._sync_done, process)

    def _sync_done(self, process: SimulatedProcess, now_ns: int) -> None:
        node = process.node
        assert node is not None
        try:
            process.disk.end_sync()
        except OSError as error:
            node.fail_sync(error)
        else:
            self._on_sync_ended(process.id, process.incarnation, self.loop.now_ns, NO_BALLOT, 0, None, None)
        if "synced" in self._watched:
            self._trigger(process, "synced", 0)
        node.end_sync(now_ns)
        if process.blocked:
            self._unblock(process, now_ns)
        if "would_forget" in self._watched and self.rehearsals.is_due(process):
            # After the messages that this sync releases, because their content must survive too.
            self.loop.at(self.loop.now_ns, self._rehearse, process, process.incarnation)

    def _rehearse(self, process: SimulatedProcess, incarnation: int, _c: Any) -> None:
        """Try a restart on a copy of the disk. If the agent would forget something, fire the ``would_forget`` triggers."""
        if "would_forget" not in self._watched or not process.up or process.incarnation != incarnation:
            return
        now_ns = self.loop.now_ns
        if self.rehearsals.would_forget(process, process.clock.read_ns(now_ns)):
            with contextlib.suppress(Died):
                self._trigger(process, "would_forget", 0)

    def _unblock(self, process: SimulatedProcess, now_ns: int) -> None:
        """Handle what arrived while the process waited for its sync, before another sync begins."""
        node = process.node
        assert node is not None
        process.blocked = False
        overslept, process.overslept = process.overslept, False
        batch, process.inbox = process.inbox, []
        if overslept or batch:
            self._send(process, node.gate)
        self.steps += overslept + len(batch)
        # Like a real process, a busy agent handles messages before its timers.
        hears_first = process.processor is not None
        if overslept and not hears_first:
            self._fire_timers(node, now_ns)
        if batch:
            for sender, message in batch:
                self.seen_messages.arrived(process, sender, message)
            node.handle(batch, now_ns)
        if overslept and hears_first:
            self._fire_timers(node, now_ns)

    def _deliver_sized(self, target: int, sized: tuple[Sender, int], message: AnyMessage) -> None:
        sender, size = sized
        if 0 <= target < len(self.processes):
            processor = self.processes[target].processor
            assert processor is not None
            processor.receive(size)
        self._deliver(target, sender, message)

    def _deliver(self, target: int, sender: Sender, message: AnyMessage) -> None:
        now_ns = self.loop.now_ns
        if target >= FIRST_CLIENT_ADDRESS:
            self._block.append((now_ns, target, sender, message))
            if type(message) is MembersReply:
                self._answer_operator(sender[0], message)
            elif self._clients_up:
                self._step_clients(self.clients.on_message, sender[0], message, now_ns)
            return
        try:
            process = self._by_address[target]
        except KeyError:
            self._misaddressed(target, sender[0], message)
            return
        node = process.node
        if node is None:
            return
        if process.paused:
            process.defer(partial(self._deliver, target, sender, message))
            return
        if process.step_costs_ns and process.processor is None:
            if process.free_ns > now_ns:
                self.loop.at(process.free_ns, self._deliver, target, sender, message)
                return
            process.free_ns = now_ns + max(process.step_costs_ns.values())
        block = self._block
        block.append((now_ns, target, sender, message))
        if len(block) >= DIGEST_BLOCK:
            self._close_digest()
        if process.blocked:
            process.inbox.append((sender, message))
        else:
            self.seen_messages.arrived(process, sender, message)
            self._step(process, node.handle, ((sender, message),))

    def _ended_by(self, process: SimulatedProcess, error: BaseException) -> None:
        """Handle an agent's exception: a disk failure, a safety violation or a bug. Harness errors are re-raised."""
        if isinstance(error, NOT_THE_TESTED_CODE):
            raise error
        if isinstance(error, StorageFault):
            self._stopped_by_disk(process, error)
            return
        self._record_end(process, error)
        if isinstance(error, ProtocolViolation):
            self._crash(process, "crash/protocol-violation", str(error))
        else:
            self._crash(process, f"crash/{type(error).__name__}", f"{type(error).__name__}: {error}")

    def _stopped_by_disk(self, process: SimulatedProcess, fault: StorageFault) -> None:
        """An agent stops when its disk fails. That is a violation unless a fault caused the failure."""
        self._record_end(process, fault)
        if self._disk_faults.get(process.id) or process.disk_was_damaged:
            process.die()
            process.crashed = f"disk: {fault}"
            return
        rule = "crash/log-corrupted" if isinstance(fault, LogCorrupted) else "crash/storage"
        self._crash(process, rule, str(fault))

    def _record_end(self, process: SimulatedProcess, error: BaseException) -> None:
        """The last row of an incarnation that stopped by itself."""
        if self.recording is not None:
            row = AgentEvent(
                self.loop.now_ns, "stopped", None, 0, None, {"type": type(error).__name__, "error": str(error)}
            )
            self.recording.events.setdefault((process.name, process.incarnation), []).append(row)

    def _crash(self, process: SimulatedProcess, rule: str, text: str) -> None:
        process.die()
        process.crashed = text
        sentence = f"{process.name} (incarnation {process.incarnation}) exited unexpectedly: {text}"
        self._found(rule, sentence, (process.name,))

    def _misaddressed(self, target: int, source: int, message: AnyMessage) -> None:
        sender = self.processes[source].name if source < FIRST_CLIENT_ADDRESS else "a client"
        self._found(
            "crash/no-such-node", f"{sender} sent {type(message).__name__} to node {target}, which does not exist", ()
        )

    def _unsendable(self, message: object) -> Any:
        """Called when the digest meets a message that could not be sent over a network."""
        name = type(message).__name__
        self._found("crash/unsendable", f"a node sent an object of type {name}, which cannot be serialised", ())
        return name

    def _found(self, rule: str, sentence: str, agents: tuple[str, ...]) -> None:
        """A violation after which the tested code cannot go on."""
        self.crashes.append(Violation(rule, sentence, self.loop.now_ns, agents=agents))
        if self.stop_at_first:
            raise Stopped

    # -- clients --------------------------------------------------------------------------------------------------------

    def _start_clients(self, _a: Any, _b: Any, _c: Any) -> None:
        self._step_clients(self.clients.start, self.loop.now_ns)

    def _step_clients(self, event: Callable[..., None], *arguments: Any) -> None:
        """One event of the clients. Their sessions are tested code too: an exception there is a violation."""
        try:
            event(*arguments)
            self._after_clients()
        except (Exception, SystemExit) as error:
            if isinstance(error, NOT_THE_TESTED_CODE):
                raise
            self._clients_up = False
            self.clients.stop()
            self._found(
                f"crash/{type(error).__name__}", f"a client's session raised {type(error).__name__}: {error}", ()
            )

    def _after_clients(self) -> None:
        clients = self.clients
        if clients.outbox:
            outbox, clients.outbox = clients.outbox, []
            for target, message in outbox:
                self.network.send((clients.address, 0), target, message)
        deadline_ns = clients.deadline_ns()
        if deadline_ns is not None and (self._client_wake_ns is None or deadline_ns < self._client_wake_ns):
            self._client_wake_ns = max(deadline_ns, self.loop.now_ns)
            self.loop.at(self._client_wake_ns, self._wake_clients, self._client_wake_ns)

    def _wake_clients(self, at_ns: int, _b: Any, _c: Any) -> None:
        if self._client_wake_ns != at_ns:
            return
        self._client_wake_ns = None
        self.steps += 1
        if self._clients_up:
            self._step_clients(self.clients.on_time, self.loop.now_ns)

    # -- observing ------------------------------------------------------------------------------------------------------

    def make_trace(self, process: SimulatedProcess, incarnation: int) -> Trace:
        """The trace of one incarnation. It feeds the checks, the digest, the record and the triggers, in that order."""
        loop, agent, name = self.loop, process.id, process.name
        handlers_of, note = self._all_handlers.get, self._block.append
        stop_at = self.oracles.violations if self.stop_at_first else []
        recording = self.recording
        rows = None if recording is None else recording.events.setdefault((name, incarnation), [])

        def trace(kind: str, ballot: Any = None, slot: int = 0, value: Any = None, extra: Any = None, /) -> None:
            handlers = handlers_of(kind)
            if handlers is not None:
                for handler in handlers:
                    handler(agent, incarnation, loop.now_ns, ballot, slot, value, extra)
                if stop_at:
                    raise Stopped
            note((kind, agent, ballot, slot))
            if rows is not None:
                rows.append(AgentEvent(loop.now_ns, kind, None if ballot == NO_BALLOT else ballot, slot, value, extra))
            if kind in self._watched:
                self._trigger(process, kind, slot)

        processor = process.processor
        return trace if processor is None else processor.counting(trace)

    def _on_leader(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        self.last_leader = agent

    def _on_step_down(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        if self.last_leader == agent:
            self.last_leader = None

    def _on_members(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        if slot > self.members[0]:
            self.members = slot, frozenset(extra)

    def _append_hook(self, process: SimulatedProcess) -> Callable[[], None]:
        def appended() -> None:
            if "appended" in self._watched and process.up:
                self._trigger(process, "appended", 0)

        return appended

    def _close_digest(self) -> None:
        self._digest.update(self._encode(self._block))
        if self.notes is not None:
            self.notes.extend(msgspec.to_builtins(self._block))
        self._block.clear()

    def _record_operation(self, operation: Operation) -> None:
        if operation.type == "ok":
            self.commands += 1
        self.history.append(operation)

    def _record_message(self, source: int, target: int, message: AnyMessage, arrivals: Sequence[int]) -> None:
        """One row for each copy that arrives, or for the loss. Messages of clients are in the history."""
        if self.recording is None or max(source, target) >= FIRST_CLIENT_ADDRESS:
            return
        rows = self.recording.events.setdefault(NETWORK, [])
        now_ns = self.loop.now_ns
        extra = {
            "name": type(message).__name__,
            "source": self.processes[source].name,
            "target": self.processes[target].name,
            "sent_ns": now_ns,
            "fate": "delivered" if arrivals else "lost",
        }
        ballot, slot = getattr(message, "ballot", None), getattr(message, "slot", 0)
        for at_ns in arrivals or (now_ns + self.plan.network.latency_ns,):
            rows.append(AgentEvent(at_ns, "message", None if ballot == NO_BALLOT else ballot, slot, None, extra))

    def _answer_operator(self, source: int, reply: MembersReply) -> None:
        raise NotImplementedError

    def _trigger(self, process: SimulatedProcess, kind: str, slot: int) -> None:
        """Fire the triggers that wait for this event. Raises ``Died`` if a fault kills the agent."""
        raise NotImplementedError
