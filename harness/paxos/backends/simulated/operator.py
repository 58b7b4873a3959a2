"""Operators in virtual time: clients that request membership changes."""

from __future__ import annotations

from typing import Any, Unpack

from harness.paxos.backends.simulated.cluster import Options, SimulatedCluster
from harness.paxos.clients.operator import Operators
from nemesis.plan import Plan
from nemesis.port import Evidence, MemberChange
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, MembersReply


class OperatedCluster(SimulatedCluster):
    """The membership part of ``nemesis.port.World``."""

    def __init__(self, plan: Plan, **options: Unpack[Options]) -> None:
        super().__init__(plan, **options)
        self.operators = Operators(plan)
        self._operators_wake_ns: int | None = None

    def change_members(self, fault: int, changes: list[MemberChange]) -> Evidence:
        evidence = self.operators.begin(fault, changes, self.loop.now_ns)
        self._after_operators()
        return evidence

    def end_change(self, fault: int) -> Evidence:
        return self.operators.end(fault)

    def _answer_operator(self, source: int, reply: MembersReply) -> None:
        self.operators.on_reply(source, reply, self.loop.now_ns)
        self._after_operators()

    def _after_operators(self) -> None:
        outbox, self.operators.outbox = self.operators.outbox, []
        for target, message in outbox:
            self.network.send((FIRST_CLIENT_ADDRESS, 0), target, message)
        deadline_ns = self.operators.deadline_ns()
        if deadline_ns is not None and deadline_ns != self._operators_wake_ns:
            self._operators_wake_ns = max(deadline_ns, self.loop.now_ns)
            self.loop.at(self._operators_wake_ns, self._wake_operators, self._operators_wake_ns)

    def _wake_operators(self, at_ns: int, _b: Any, _c: Any) -> None:
        if self._operators_wake_ns == at_ns:
            self._operators_wake_ns = None
            self.operators.on_time(self.loop.now_ns)
            self._after_operators()
