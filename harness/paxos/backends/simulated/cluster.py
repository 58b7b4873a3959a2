"""Runs the agents (Paxos nodes) of a simulation: their steps, messages, timers and syncs.

The agents run the same code as on real processes. This module contains no Paxos logic. An agent's ``process`` lasts for
the whole run and holds its scheduling state. Its ``node`` is the protocol code of one incarnation, and is None while
the agent is down. It has a ``processor`` only if the plan has ``costs``; otherwise its work takes no time.
The processor is busy until its ``free_ns``.

Whatever an agent does is a *step* (``_step``): it handles one event, and then its messages are sent, its sync begins
and its timer is set. An event has to wait in three cases:

* The agent is ``paused`` by a fault. The event is deferred until ``resume``.
* It is ``blocked``. Messages and timers collect until ``_unblock``.
* A *trigger* (a fault that waits for an event) has interrupted its step. ``faults.py`` sets ``in_a_step`` meanwhile.
  Steps must not nest, so a step that the fault causes runs right after the interrupted one.

``blocked`` is one flag with two causes. The end of a sync waits for the processor, so it can clear both::

    cause                         blocked by           unblocked by
    a blocking sync               _begin_sync          _end_sync
    a busy processor              _block_while_busy    _end_work, which leaves it to _end_sync if a sync is due

A pause, a clock change or a long block makes a correct agent late. ``process.hold(time)`` tells the timing checks
(``seen_messages.py``) to excuse it until then. It delays nothing.

Events have four sources, each with a section below. The first method is the event loop's callback, which decides
whether the agent can run. The second runs inside the step::

    a message arrives       _deliver    Node.handle
    a timer is due          _wake       _fire_timers
    a sync ends             _end_sync   _handle_synced
    the processor is free   _end_work   _unblock

``now_ns`` is the simulation's true time. ``clock_ns`` is the time on the agent's clock, which faults can change.

The event loop cannot cancel events, so a callback first checks that its incarnation and time are still current. The
loop passes three arguments to every callback; ``_b`` and ``_c`` take the unused ones.
"""

import contextlib
from collections.abc import Callable
from functools import partial
from math import floor
from pathlib import Path
from typing import Any, TypedDict, Unpack

from harness.paxos.backends.sent_kinds import SENT_KINDS
from harness.paxos.backends.simulated.clients import SimulatedLoad, SimulatedOperators
from harness.paxos.backends.simulated.exits import end_by_exception
from harness.paxos.backends.simulated.loop import EventLoop
from harness.paxos.backends.simulated.network import Sender, SimulatedNetwork
from harness.paxos.backends.simulated.observer import Observer, Stopped
from harness.paxos.backends.simulated.process import Died, SimulatedProcess
from harness.paxos.backends.simulated.processor import Processor
from harness.paxos.backends.simulated.seen_messages import SeenMessages
from harness.paxos.backends.simulated.sized_network import SizedNetwork
from harness.paxos.system import AgentSpec, agent_specs, make_config, make_parts
from harness.record.rows import AgentEvent
from nemesis.plan import Plan
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NO_BALLOT, AnyMessage, MembersReply
from paxos_impl.node import Node
from paxos_impl.parts import Parts
from paxos_impl.runtime.config import Config
from paxos_impl.runtime.context import Trace
from paxos_impl.storage.gate import Gate

RESTART_NS = 5_000_000
"""The delay from a restart request until the agent runs."""
DIGEST_BLOCK = 64
"""The run's digest (a hash of all its events) is updated in batches of this many events."""

MakeProcess = Callable[[AgentSpec, Config, Parts], SimulatedProcess]
Event = Callable[[Any, int], None]
"""An agent's event handler: it takes one argument and the time on the agent's clock."""


class Options(TypedDict, total=False):
    """Options of a simulated run besides its plan."""

    record: bool
    """Keep in memory the rows that a real run would write to its run directory."""
    record_in: Path | None
    """With ``record``: move the agents' events to this run directory as they come. The last ones stay in memory."""
    oracles: bool
    """Run the invariant checks at every step. True by default."""
    as_recorded: bool
    """Check only what a record of real processes would show. The trigger ``would_forget`` then never fires."""
    parts: Parts | None
    """The classes of agents and clients. By default, those that the plan names."""
    stop_at_first: bool
    keep_notes: bool
    """Keep the events that are hashed into the digest, to find where two runs differ."""
    make_process: MakeProcess | None
    """The lockstep backend uses this to replace the simulated processes with real ones."""


class SimulatedCluster:
    """The agents, with their network and clients. The nemesis sets ``watched`` and ``trigger``."""

    network_class = SimulatedNetwork

    def __init__(self, plan: Plan, **options: Unpack[Options]) -> None:
        self.plan = plan
        self.loop = EventLoop()
        parts = options.pop("parts", None)
        make = options.pop("make_process", None) or self.make_process
        self.observer = observer = Observer(plan, self.loop, **options)  # type: ignore[misc]
        self.steps = 0
        self.watched: frozenset[str] = frozenset()
        """The kinds of event that a trigger waits for."""
        self.trigger: Callable[[SimulatedProcess, str, int], None] = lambda process, kind, slot: None
        """Called at a watched event. Raises ``Died`` if a fault kills the agent."""
        parts = make_parts(plan) if parts is None else parts
        self.processes = [make(spec, make_config(plan, spec.id, founded=True), parts) for spec in agent_specs(plan)]
        self._by_address = dict(enumerate(self.processes))
        """Unlike the list, this has no entry for a negative address, to which a planted bug may send."""
        if plan.costs is None:
            self.network = self.network_class(plan, self.loop, self._deliver)
        else:
            processors = {process.id: Processor(plan.costs, process) for process in self.processes}
            for process in self.processes:
                process.processor = processors[process.id]
            self.network = SizedNetwork(plan, plan.costs, self.loop, self._deliver_sized, processors)
        self.load = SimulatedLoad(plan, parts, self.network, observer)
        self.operators = SimulatedOperators(plan, self.network)
        self.seen_messages = SeenMessages(
            plan,
            self.loop,
            self.processes,
            handlers=observer.handlers,
            observed=observer.handler,
            found=observer.report_violation,
            wanted=observer.oracles.wanted,
            judges=observer.checks and not observer.as_recorded,
            records=observer.recording is not None,
        )
        if self.seen_messages.adaptive is not None:
            self.network.on_delay = self.seen_messages.adaptive.delayed_message
            self.seen_messages.adaptive.link_rules = self.network.links.by_link
        self._check_claims = observer.oracles.claims.check if observer.checks and not observer.as_recorded else None
        self._digest_block = observer.block
        # Handlers take (agent, incarnation, time, ballot, slot, value, extra). A sync has only the first three.
        self._on_sync_begun = observer.handler("sync_begun")
        self._on_sync_ended = observer.handler("sync_ended")
        if observer.recording is not None:
            self.network.on_message = observer.record_message
        if any(fault.trigger is not None and "appended" in fault.trigger for fault in plan.faults):
            for process in self.processes:
                process.disk.on_append = partial(self._on_append, process)

    def make_process(self, spec: AgentSpec, config: Config, parts: Parts) -> SimulatedProcess:
        return SimulatedProcess(spec, config, parts, self.plan.seed, self.make_trace)

    # -- processes

    def restart(self, process: SimulatedProcess) -> None:
        self.loop.at(self.loop.now_ns + RESTART_NS, self.start, process)

    def start(self, process: SimulatedProcess, _b: Any = None, _c: Any = None) -> None:
        """Start a new incarnation, unless the agent is up."""
        if process.up:
            return
        try:
            node = process.begin_incarnation()
        except Exception as error:
            end_by_exception(self.observer, process, error)
            return
        self._step(process, lambda _, clock_ns: node.start(clock_ns), None)

    def resume(self, process: SimulatedProcess) -> None:
        """Continue a paused agent, and deliver the events that it missed."""
        process.paused = False
        process.hold(self.loop.now_ns)
        if process.clock_is_true:
            self._step(process, lambda _, clock_ns: None, None)  # an empty step sends what was left in the outbox
        else:
            self.clock_changed(process)
        incarnation = process.incarnation
        while process.waiting and not process.paused and process.up and process.incarnation == incarnation:
            deferred = process.waiting.popleft()
            deferred()

    def clock_changed(self, process: SimulatedProcess) -> None:
        """Reschedule the agent's deadlines after its clock has changed."""
        process.hold(self.loop.now_ns)
        node = process.node
        if not process.up or process.paused or node is None:
            return
        process.wake_ns = None
        if process.blocked:
            process.timer_missed = True
        else:
            self._step(process, self._fire_timers, node)

    # -- steps

    def _step(self, process: SimulatedProcess, event: Event, argument: Any) -> None:
        """Run one event of an agent and apply its effects. The agent may be killed in the middle, or stop by itself."""
        if process.in_a_step:  # set by ``self.trigger``, which is the only way from one step into another
            self.loop.at(self.loop.now_ns, self._postponed_step, process, process.node, (event, argument))
            return
        self.steps += 1
        node = process.node
        now_ns = self.loop.now_ns
        assert node is not None
        try:
            clock_ns = now_ns if process.clock_is_true else process.clock.read_ns(now_ns)
            event(argument, clock_ns)
            if process.node is not node or process.paused:
                return  # a trigger has killed or paused the agent during the event
            processor = process.processor
            if processor is not None:
                processor.work(node, now_ns)
            if node.gate.outbox:
                self._send(process, node.gate)
            if node.log.wants_sync:
                self._begin_sync(process, node)
            if processor is not None:
                self._block_while_busy(process, processor)
            # Usually no timer precedes the scheduled wake-up. Only on a true clock can the two be compared directly.
            wake_ns = process.wake_ns if process.clock_is_true else None
            for deadline_ns in node.timers.values():
                if wake_ns is None or deadline_ns < wake_ns:
                    self._schedule_wake(process, min(node.timers.values()))
                    break
        except Died:
            pass  # the fault has already ended the incarnation
        except (Exception, SystemExit) as error:
            end_by_exception(self.observer, process, error)

    def _postponed_step(self, process: SimulatedProcess, node: Node, step: tuple[Event, Any]) -> None:
        """Run a step that had to wait for another step of the same agent to end."""
        if process.node is not node:
            return
        if process.paused:
            process.defer(lambda: self._step(process, *step))
        else:
            self._step(process, *step)

    # -- messages

    def _send(self, process: SimulatedProcess, gate: Gate) -> None:
        """Empty the outbox. A trigger may kill the agent between two messages, and the rest are then lost."""
        outbox = gate.outbox
        gate.outbox = []
        on_send = self.seen_messages.on_send
        checked = None
        for target, message in outbox:
            if self.watched:
                kind = SENT_KINDS.get(type(message))
                if kind is not None and kind in self.watched:
                    self.trigger(process, kind, getattr(message, "slot", 0))
            report = on_send.get(type(message))
            if report is not None:
                report(process, target, message)
            if message is not checked and self._check_claims is not None:  # a broadcast is checked once
                checked = message
                self._check_claims(process.id, self.loop.now_ns, message)
            self.network.send(process.sender, target, message)

    def _deliver(self, target: int, sender: Sender, message: AnyMessage) -> None:
        """A message arrives. It is lost if the agent is down, and waits if the agent is paused, slowed or blocked."""
        now_ns = self.loop.now_ns
        if target >= FIRST_CLIENT_ADDRESS:
            self._deliver_to_client(target, sender, message)
            return
        try:
            process = self._by_address[target]
        except KeyError:
            source, _ = sender
            self._misaddressed(target, source, message)
            return
        node = process.node
        if node is None:
            return
        if process.paused:
            process.defer(partial(self._deliver, target, sender, message))
            return
        if process.step_costs_ns and process.processor is None:
            # A slowed agent takes one message at a time. A processor would account for the slowdown itself.
            if process.free_ns > now_ns:
                self.loop.at(process.free_ns, self._deliver, target, sender, message)
                return
            self._charge_slow_step(process)
        block = self._digest_block
        block.append((now_ns, target, sender, message))
        if len(block) >= DIGEST_BLOCK:
            self.observer.flush_digest()
        if process.blocked:
            process.inbox.append((sender, message))
        else:
            self.seen_messages.arrived(process, sender, message)
            self._step(process, node.handle, ((sender, message),))

    def _charge_slow_step(self, process: SimulatedProcess) -> None:
        now_ns = self.loop.now_ns
        if process.free_ns < now_ns:
            process.busy_since_ns = now_ns
        process.free_ns = now_ns + max(process.step_costs_ns.values())
        self.note_delay(process, process.free_ns - process.busy_since_ns)

    def _deliver_sized(self, target: int, sized: tuple[Sender, int], message: AnyMessage) -> None:
        """Like ``_deliver``, but first charge the receiver's processor for decoding."""
        sender, size = sized
        if 0 <= target < len(self.processes):
            processor = self.processes[target].processor
            assert processor is not None
            processor.receive(size)
        self._deliver(target, sender, message)

    def _deliver_to_client(self, target: int, sender: Sender, message: AnyMessage) -> None:
        now_ns = self.loop.now_ns
        self._digest_block.append((now_ns, target, sender, message))
        source, _ = sender
        if type(message) is MembersReply:
            self.operators.on_reply(source, message)
        elif self.load.up:
            self.load.step(self.load.clients.on_message, source, message, now_ns)

    def _misaddressed(self, target: int, source: int, message: AnyMessage) -> None:
        sender = self.processes[source].name if source < FIRST_CLIENT_ADDRESS else "a client"
        self.observer.report_violation(
            "crash/no-such-node", f"{sender} sent {type(message).__name__} to node {target}, which does not exist", ()
        )

    # -- timers

    def _schedule_wake(self, process: SimulatedProcess, deadline_ns: int) -> None:
        """Wake the agent when its clock shows ``deadline_ns``, unless it is woken earlier anyway."""
        at_ns = deadline_ns if process.clock_is_true else process.clock.when_ns(deadline_ns)
        if process.wake_ns is None or at_ns < process.wake_ns:
            process.wake_ns = at_ns = max(at_ns, self.loop.now_ns)
            self.loop.at(at_ns, self._wake, process, process.incarnation, at_ns)

    def _wake(self, process: SimulatedProcess, incarnation: int, at_ns: int) -> None:
        if process.incarnation != incarnation or not process.up or process.wake_ns != at_ns:
            return
        process.wake_ns = None
        if process.paused:
            process.defer(partial(self._check_timers, process))
            return
        self._check_timers(process)

    def _check_timers(self, process: SimulatedProcess) -> None:
        """Fire the timers that are due. If all were postponed since the wake-up was set, sleep until the next."""
        if process.blocked:
            process.timer_missed = True
            return
        node = process.node
        assert node is not None
        deadline_ns = node.deadline_ns()
        if deadline_ns is None:
            return
        now_ns = self.loop.now_ns
        clock_ns = now_ns if process.clock_is_true else process.clock.read_ns(now_ns)
        if deadline_ns <= clock_ns:
            self._step(process, self._fire_timers, node)
            return
        at_ns = deadline_ns if process.clock_is_true else max(process.clock.when_ns(deadline_ns), now_ns)
        process.wake_ns = at_ns
        self.loop.at(at_ns, self._wake, process, process.incarnation, at_ns)

    def _fire_timers(self, node: Node, clock_ns: int) -> None:
        node.wake(clock_ns)
        node.finish()

    # -- syncs

    def _begin_sync(self, process: SimulatedProcess, node: Node) -> None:
        """Start a sync and schedule its end. The agent is blocked meanwhile if the plan says so."""
        earlier_calls = process.disk.sync_calls
        node.begin_sync()
        disk = self.plan.disk
        latency_ns = disk.sync_ns + floor(process.disk_draw() * disk.jitter_ns)
        if process.sync_extras_ns:
            delays = process.disk.sync_calls - earlier_calls
            latency_ns += delays * sum(process.sync_extras_ns.values())
        process.blocked = disk.sync_blocks
        now_ns = self.loop.now_ns
        if process.processor is not None:
            latency_ns += process.processor.sync(now_ns)
        if latency_ns > self.seen_messages.long_sync_ns:
            process.hold(now_ns + latency_ns)
        process.sync_latency_ns = latency_ns
        self.note_delay(process, latency_ns)
        self._on_sync_begun(process.id, process.incarnation, now_ns, NO_BALLOT, 0, None, None)
        self.loop.at(now_ns + latency_ns, self._end_sync, process, process.incarnation)

    def _end_sync(self, process: SimulatedProcess, incarnation: int, _c: Any) -> None:
        """The disk has finished. The agent learns of it as soon as it is neither paused nor busy."""
        if process.incarnation != incarnation or not process.up:
            return
        if process.paused:
            process.defer(partial(self._end_sync, process, incarnation, None))
            return
        processor = process.processor
        if processor is not None:
            if processor.free_ns > self.loop.now_ns:
                processor.sync_waits = True  # keeps ``_end_work`` from starting new work before this sync is handled
                self.loop.at(processor.free_ns, self._end_sync, process, incarnation)
                return
            processor.sync_waits = False
        self._step(process, self._handle_synced, process)

    def _handle_synced(self, process: SimulatedProcess, clock_ns: int) -> None:
        """Make the synced bytes durable, or fail the sync, and let the agent continue."""
        node = process.node
        assert node is not None
        try:
            process.disk.end_sync()
        except OSError as error:
            node.fail_sync(error)
        else:
            self._on_sync_ended(process.id, process.incarnation, self.loop.now_ns, NO_BALLOT, 0, None, None)
        if self.seen_messages.adaptive is not None:
            self.seen_messages.adaptive.sync_ended(process)
        if "synced" in self.watched:
            self.trigger(process, "synced", 0)
        node.end_sync(clock_ns)
        if process.blocked:  # by this sync, or by the processor, for which ``_end_sync`` has waited
            self._unblock(process, clock_ns)
        if "would_forget" in self.watched and self.observer.trial_restarts.is_due(process):
            # Try the restart after the messages that waited for this sync are sent: what they promise must survive too.
            self.loop.at(self.loop.now_ns, self._try_restart, process, process.incarnation)

    def _try_restart(self, process: SimulatedProcess, incarnation: int, _c: Any) -> None:
        """Try a restart on a copy of the disk. Fire the ``would_forget`` triggers if the agent would lose state."""
        if "would_forget" not in self.watched or not process.up or process.incarnation != incarnation:
            return
        if self.observer.trial_restarts.would_forget(process, process.clock.read_ns(self.loop.now_ns)):
            with contextlib.suppress(Died):
                self.trigger(process, "would_forget", 0)

    # -- the busy processor

    def _block_while_busy(self, process: SimulatedProcess, processor: Processor) -> None:
        """Block the agent until its simulated processor has finished the current work."""
        if process.blocked or processor.free_ns <= self.loop.now_ns:
            return
        process.blocked = True
        self.note_delay(process, processor.free_ns - self.loop.now_ns)
        if processor.free_ns - self.loop.now_ns > self.seen_messages.long_sync_ns:
            process.hold(processor.free_ns)
            self._note_slow_work(process, processor.free_ns - self.loop.now_ns)
        self.loop.at(processor.free_ns, self._end_work, process, process.incarnation, processor.free_ns)

    def _note_slow_work(self, process: SimulatedProcess, length_ns: int) -> None:
        """The library times its commands itself. Simulated work takes no real time, so the node must be told."""
        if self.plan.timing.adaptive and process.node is not None:
            context = process.node.context
            context.timing.on_slow_work(length_ns)
            if self.seen_messages.adaptive is not None:
                self.seen_messages.adaptive.worked_slowly(process)

    def _end_work(self, process: SimulatedProcess, incarnation: int, expected_free_ns: int) -> None:
        """The processor was expected to be free by now. Unblock the agent, or arrange for that to happen later."""
        processor = process.processor
        assert processor is not None
        if process.incarnation != incarnation or process.node is None or not process.blocked:
            return
        got_more_work = processor.free_ns != expected_free_ns  # for example after a clock jump
        # A finished sync goes before new work, or a busy agent would never handle it. A running sync will wait for
        # the additional work, which therefore needs no event of its own.
        sync_will_unblock = processor.sync_waits or (got_more_work and process.node.log.syncing)
        if sync_will_unblock:
            return
        if got_more_work:
            self._reschedule_end_of_work(process, processor, incarnation)
        elif process.paused:
            process.defer(lambda: self._reschedule_end_of_work(process, processor, incarnation))
        else:
            self._step(process, self._unblock, process)

    def _reschedule_end_of_work(self, process: SimulatedProcess, processor: Processor, incarnation: int) -> None:
        """Continue an agent that was paused or still busy when its work would have ended."""
        if process.incarnation == incarnation and process.blocked:
            at_ns = processor.free_ns
            self.loop.at(max(at_ns, self.loop.now_ns), self._end_work, process, incarnation, at_ns)

    def _unblock(self, process: SimulatedProcess, clock_ns: int) -> None:
        """Handle the messages and timers that collected while the agent was blocked, before another sync begins."""
        node = process.node
        assert node is not None
        process.blocked = False
        timer_missed = process.timer_missed
        process.timer_missed = False
        batch = process.inbox
        process.inbox = []
        if timer_missed or batch:
            self._send(process, node.gate)  # what the sync has released leaves before the new work
        self.steps += len(batch)
        if timer_missed:
            self.steps += 1
        # Like a real process, a busy agent handles messages before its timers.
        messages_first = process.processor is not None
        if timer_missed and not messages_first:
            self._fire_timers(node, clock_ns)
        if batch:
            for sender, message in batch:
                self.seen_messages.arrived(process, sender, message)
            node.handle(batch, clock_ns)
        if timer_missed and messages_first:
            self._fire_timers(node, clock_ns)

    # -- observing

    def note_delay(self, process: SimulatedProcess, length_ns: int) -> None:
        """Tell the timing checks that a slow disk or processor holds the agent up."""
        if self.seen_messages.adaptive is not None:
            self.seen_messages.adaptive.delayed_host(process, length_ns)

    def make_trace(self, process: SimulatedProcess, incarnation: int) -> Trace:
        """Return one incarnation's trace callback.

        Each event goes to the checks, digest, record and triggers, in order.
        """
        observer = self.observer
        loop = self.loop
        agent = process.id
        name = process.name
        handlers_of = observer.all_handlers.get
        add_to_digest = observer.block.append
        # The oracles append to this very list, so it becomes true at the first violation.
        fatal_violations = observer.oracles.violations if observer.stop_at_first else []
        recording = observer.recording
        rows = None if recording is None else recording.events.setdefault((name, incarnation), [])

        def trace(kind: str, ballot: Any = None, slot: int = 0, value: Any = None, extra: Any = None, /) -> None:
            handlers = handlers_of(kind)
            if handlers is not None:
                for handler in handlers:
                    handler(agent, incarnation, loop.now_ns, ballot, slot, value, extra)
                if fatal_violations:
                    raise Stopped
            add_to_digest((kind, agent, ballot, slot))
            if rows is not None:
                rows.append(AgentEvent(loop.now_ns, kind, None if ballot == NO_BALLOT else ballot, slot, value, extra))
            if kind in self.watched:
                self.trigger(process, kind, slot)

        processor = process.processor
        return trace if processor is None else processor.counting(trace)

    def _on_append(self, process: SimulatedProcess) -> None:
        if "appended" in self.watched and process.up:
            self.trigger(process, "appended", 0)
