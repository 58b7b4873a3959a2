"""The clients in virtual time: the load, and the operators that request membership changes.

The event loop passes three arguments to every callback. ``_b`` and ``_c`` take the unused ones.
"""

from collections.abc import Callable
from random import Random
from typing import Any

from harness.errors import NOT_THE_TESTED_CODE
from harness.paxos.backends.simulated.network import SimulatedNetwork
from harness.paxos.backends.simulated.observer import Observer
from harness.paxos.clients.open_loop import OpenLoop
from harness.paxos.clients.operator import Operators
from harness.paxos.system import make_client_config
from harness.paxos.workload import MixedWorkload
from nemesis.backend_interface import Evidence, MemberChange
from nemesis.plan import Plan
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, MembersReply
from paxos_impl.parts import Parts

_SENDER = (FIRST_CLIENT_ADDRESS, 0)
"""The (address, incarnation) of all clients. They share one simulated process, which never restarts."""


class SimulatedLoad:
    """Connects the workload's clients to the simulated network and clock."""

    def __init__(self, plan: Plan, parts: Parts, network: SimulatedNetwork, observer: Observer) -> None:
        self._network = network
        self._loop = network.loop
        self._observer = observer
        draw = Random(f"{plan.seed}/clients").random
        workload = MixedWorkload(plan.workload, Random(f"{plan.seed}/workload").random, writer="v")
        config = make_client_config(plan)
        self.clients = OpenLoop(
            FIRST_CLIENT_ADDRESS, plan.workload, workload, config, draw, observer.record_operation, parts.client
        )
        self.up = True
        self.steps = 0
        self._wake_ns: int | None = None

    def start(self, *_unused: Any) -> None:
        self.step(self.clients.start, self._loop.now_ns)

    def step(self, event: Callable[..., None], *arguments: Any) -> None:
        """Run one client event.

        Client sessions are part of the code under test, so an exception in them is a violation.
        """
        try:
            event(*arguments)
            self.flush()
        except (Exception, SystemExit) as error:
            if isinstance(error, NOT_THE_TESTED_CODE):
                raise
            self.up = False
            self.clients.stop()
            self._observer.report_violation(
                f"crash/{type(error).__name__}", f"a client's session raised {type(error).__name__}: {error}", ()
            )

    def flush(self) -> None:
        """Send the clients' messages, and schedule a wake-up for their next deadline."""
        clients = self.clients
        if clients.outbox:
            outbox = clients.outbox
            clients.outbox = []
            for target, message in outbox:
                self._network.send(_SENDER, target, message)
        deadline_ns = clients.deadline_ns()
        if deadline_ns is not None and (self._wake_ns is None or deadline_ns < self._wake_ns):
            self._wake_ns = max(deadline_ns, self._loop.now_ns)
            self._loop.at(self._wake_ns, self._wake, self._wake_ns)

    def _wake(self, at_ns: int, _b: Any, _c: Any) -> None:
        if self._wake_ns != at_ns:  # another wake-up has replaced this one; the loop cannot cancel events
            return
        self._wake_ns = None
        self.steps += 1
        if self.up:
            self.step(self.clients.on_time, self._loop.now_ns)


class SimulatedOperators:
    def __init__(self, plan: Plan, network: SimulatedNetwork) -> None:
        self._network = network
        self._loop = network.loop
        self._operators = Operators(plan)
        self._wake_ns: int | None = None

    def begin(self, fault: int, changes: list[MemberChange]) -> Evidence:
        evidence = self._operators.begin(fault, changes, self._loop.now_ns)
        self._flush()
        return evidence

    def end(self, fault: int) -> Evidence:
        return self._operators.end(fault)

    def on_reply(self, source: int, reply: MembersReply) -> None:
        self._operators.on_reply(source, reply, self._loop.now_ns)
        self._flush()

    def ask_again(self) -> bool:
        """Repeat the pending requests now, whatever their deadlines. Returns whether there were any."""
        self._operators.ask_again(self._loop.now_ns)
        has_asked = bool(self._operators.outbox)
        self._flush()
        return has_asked

    def _flush(self) -> None:
        outbox = self._operators.outbox
        self._operators.outbox = []
        for target, message in outbox:
            self._network.send(_SENDER, target, message)
        deadline_ns = self._operators.deadline_ns()
        if deadline_ns is not None and deadline_ns != self._wake_ns:
            self._wake_ns = max(deadline_ns, self._loop.now_ns)
            self._loop.at(self._wake_ns, self._wake, self._wake_ns)

    def _wake(self, at_ns: int, _b: Any, _c: Any) -> None:
        if self._wake_ns == at_ns:
            self._wake_ns = None
            self._operators.on_time(self._loop.now_ns)
            self._flush()
