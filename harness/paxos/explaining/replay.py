"""Replays a plan in the simulator with probes on the agents.

The probes wrap attributes of the replay's own objects, so neither ``paxos_impl`` nor an ordinary run knows of them. They
change no behaviour: the replay has the digest of the run.
"""

import sys
from collections import deque
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import nullcontext
from functools import partial
from itertools import count
from typing import Any

from harness.paxos.backends.simulated.observer import Stopped
from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.paxos.backends.simulated.simulation import Simulation
from harness.paxos.explaining.branches import Path, following
from harness.paxos.explaining.journal import Action, ActionKind, Journal, Turn, TurnKind
from harness.paxos.explaining.source import stack_at, stack_of
from harness.paxos.explaining.waits import waits_of
from harness.paxos.system import AgentSpec
from harness.record.results import Violation
from harness.record.rows import AgentEvent
from nemesis.plan import Plan
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NO_BALLOT, AnyMessage
from paxos_impl.node import Node
from paxos_impl.parts import Parts
from paxos_impl.runtime.config import Config
from paxos_impl.runtime.context import Trace
from paxos_impl.storage.gate import Gate


def observe(plan: Plan, until_ns: int, turns: Collection[int] = ()) -> tuple[Journal, str]:
    """Returns the journal up to and including ``until_ns``, and the digest of the whole run.

    ``turns``: the numbers of the turns to follow line by line.
    """
    replay = _Replay(plan, until_ns, turns)
    run = replay.simulation.run()
    replay.read_waits()
    return replay.journal, run.digest


def follow(plan: Plan, until_ns: int, turns: Collection[int]) -> Journal:
    """Like ``observe``, but ends at ``until_ns``."""

    def stop(*_unused: Any) -> None:
        raise Stopped

    replay = _Replay(plan, until_ns, turns)
    replay.simulation.loop.at(until_ns + 1, stop)
    replay.simulation.run()
    replay.read_waits()
    return replay.journal


class _Replay:
    def __init__(self, plan: Plan, until_ns: int, turns: Collection[int]) -> None:
        self.simulation = Simulation(plan, make_process=partial(_ProbedProcess, self, plan.seed))
        self.journal = Journal([process.name for process in self.simulation.processes])
        self._loop = self.simulation.loop
        self._until_ns = until_ns
        self._follow = turns
        self._numbers = count()
        self._turn: Turn | None = None
        self._tracing: Action | None = None
        """The traced event that the oracles are checking."""
        self._queued: dict[tuple[int, int], Action] = {}
        """(id of the message, target) -> its sending, until it leaves."""
        self._unblamed: list[Violation] = []
        """Found outside an agent's code. The oracles check a message just before the network takes it."""
        self.simulation.cluster.network.on_message = self._on_message
        self.simulation.observer.collect_violations_in(partial(_List, self._on_violation))
        self._loop.at(until_ns + 1, self.read_waits)

    @property
    def _is_observing(self) -> bool:
        return self._loop.now_ns <= self._until_ns

    def read_waits(self, *_unused: Any) -> None:
        """Called at the moment to explain, and at the end in case the run never reaches that."""
        if not self.journal.waits:
            for process in self.simulation.processes:
                self.journal.waits += waits_of(process, self._loop.now_ns)

    # -- probes

    def make_trace(self, process: SimulatedProcess, incarnation: int) -> Trace:
        checked = self.simulation.cluster.make_trace(process, incarnation)

        def trace(kind: str, ballot: Any = None, slot: int = 0, value: Any = None, extra: Any = None, /) -> None:
            event = AgentEvent(self._loop.now_ns, kind, None if ballot == NO_BALLOT else ballot, slot, value, extra)
            self._tracing = self._note(process.id, "trace", event)
            try:
                checked(kind, ballot, slot, value, extra)
            finally:
                self._tracing = None

        return trace

    def probe(self, node: Node) -> None:
        agent = node.agent
        self._as_turn(node, agent, "receive", "message")
        self._as_turn(node, agent, "recover", "recovery")
        self._as_turn(node, agent, "flush", "batch")
        self._as_turn(node, agent, "rest", "batch")
        self._as_turn(node, node.gate, "release_durable", "sync")
        handlers = node.context.timer_handlers
        for name, handler in handlers.items():
            handlers[name] = partial(self._take_turn, node, "timer", name, -1, handler)
        self._as_action(node, node.log, "append", "write")
        self._as_action(node, node.log, "start_checkpoint", "write")
        self._as_action(node, node, "begin_sync", "sync_begun")
        self._as_action(node, node, "end_sync", "sync_ended")
        node.timers = node.context.timers = _Timers(partial(self._note, node.id), node.timers)
        _watch_queues(node.gate, partial(self._on_queued, node.id))

    def _as_turn(self, node: Node, owner: object, method: str, kind: TurnKind) -> None:
        handler = getattr(owner, method)

        def probed(*arguments: Any) -> None:
            source, _, message = arguments if kind == "message" else (-1, 0, None)
            self._take_turn(node, kind, message, source, partial(handler, *arguments))

        setattr(owner, method, probed)

    def _as_action(self, node: Node, owner: object, method: str, kind: ActionKind) -> None:
        original = getattr(owner, method)

        def probed(*arguments: Any) -> Any:
            self._note(node.id, kind, arguments[0] if kind == "write" else None)
            return original(*arguments)

        setattr(owner, method, probed)

    # -- what the probes see

    def _take_turn(self, node: Node, kind: TurnKind, subject: Any, source: int, handler: Callable[[], None]) -> None:
        is_nested = self._turn is not None and self._turn.agent == node.id
        if is_nested or not self._is_observing:
            handler()
            return
        turn = Turn(next(self._numbers), self._loop.now_ns, node.id, node.incarnation, kind, subject, source)
        if kind != "batch":
            self.journal.turns.append(turn)
        if turn.number in self._follow:
            turn.path = Path()
        self._unblamed.clear()
        interrupted = self._turn  # a trigger can run another agent in the middle of a turn
        self._turn = turn
        try:
            with following(turn.path) if turn.path else nullcontext():
                handler()
        except Exception as error:
            self._note_exception(node.id, error)
            raise
        finally:
            self._turn = interrupted

    def _note(self, agent: int, kind: ActionKind, subject: Any) -> Action | None:
        if not self._is_observing:
            return None
        turn = self._turn if self._turn is not None and self._turn.agent == agent else None
        action = Action(self._loop.now_ns, agent, kind, subject, stack_at(sys._getframe(1)), turn)
        self.journal.actions.append(action)
        if turn is not None:
            turn.actions.append(action)
            action.branches_before = len(turn.path.branches) if turn.path else 0
        return action

    def _note_exception(self, agent: int, error: BaseException) -> Action | None:
        noted = self.journal.actions[-1] if self.journal.actions else None
        action = noted if noted is not None and noted.subject is error else self._note(agent, "raise", error)
        if action is not None:
            action.stack = stack_of(error)
        return action

    def _on_queued(self, agent: int, queue: str, entry: Any) -> None:
        """A message that waits at the send barrier enters two queues. The first shows who has sent it."""
        target, message = (agent, entry) if queue == "loopback" else entry[-2:]
        key = (id(message), target)
        action = self._queued.get(key) or self._note(agent, "send", message)
        if action is None:
            return
        action.target = target
        if queue == "loopback":
            self._queued.pop(key, None)
            action.left_ns = self._loop.now_ns
            action.arrivals_ns = (action.left_ns,)
        else:
            self._queued[key] = action

    def _on_message(self, source: int, target: int, message: AnyMessage, arrivals_ns: Sequence[int]) -> None:
        action = self._queued.pop((id(message), target), None) or self._note(source, "send", message)
        if action is None or not self._is_observing:
            return
        action.target = target
        action.left_ns = self._loop.now_ns
        action.arrivals_ns = arrivals_ns
        self.journal.blamed += [(one, action) for one in self._unblamed if one.time_ns == action.left_ns]
        self._unblamed.clear()

    def _on_violation(self, violation: Violation) -> None:
        action = self._tracing
        error = sys.exception()
        if action is None and error is not None and violation.rule.startswith("crash/"):
            agent = self.journal.names.index(violation.agents[0]) if violation.agents else FIRST_CLIENT_ADDRESS
            action = self._note_exception(agent, error)
        if action is None:
            self._unblamed.append(violation)
        else:
            self.journal.blamed.append((violation, action))


class _ProbedProcess(SimulatedProcess):
    def __init__(self, replay: _Replay, seed: int, spec: AgentSpec, config: Config, parts: Parts) -> None:
        super().__init__(spec, config, parts, seed, replay.make_trace)
        self._replay = replay

    def begin_incarnation(self) -> Node:
        node = super().begin_incarnation()
        self._replay.probe(node)
        return node


class _List(list[Any]):
    """A list that reports each ``append``."""

    def __init__(self, on_append: Callable[[Any], None], entries: Iterable[Any] = ()) -> None:
        super().__init__(entries)
        self._on_append = on_append

    def append(self, entry: Any) -> None:
        self._on_append(entry)
        super().append(entry)


class _Deque(deque[Any]):
    """A deque that reports each ``append``."""

    def __init__(self, on_append: Callable[[Any], None], entries: Iterable[Any] = ()) -> None:
        super().__init__(entries)
        self._on_append = on_append

    def append(self, entry: Any) -> None:
        self._on_append(entry)
        super().append(entry)


class _Timers(dict[str, int]):
    """An agent's timers. It reports when one is cleared; a timer that fires is deleted, and not reported."""

    def __init__(self, note: Callable[[ActionKind, str], object], timers: dict[str, int]) -> None:
        super().__init__(timers)
        self._note = note

    def pop(self, name: str, *default: Any) -> Any:
        self._note("clear_timer", name)
        return super().pop(name, *default)


def _watch_queues(gate: Gate, on_queued: Callable[[str, Any], None]) -> None:
    """Report each message that enters a queue of the gate, even if the code bypasses ``send`` or replaces the queue."""
    queue_types: dict[str, type[_List] | type[_Deque]] = {"outbox": _List, "held": _Deque, "loopback": _Deque}

    def set_attribute(self: Gate, name: str, value: Any) -> None:
        if name in queue_types:
            value = queue_types[name](partial(on_queued, name), value)
        object.__setattr__(self, name, value)

    gate.__class__ = type(type(gate).__name__, (type(gate),), {"__setattr__": set_attribute})
    for name in queue_types:
        setattr(gate, name, getattr(gate, name))
