"""Operators are ordinary clients that request membership changes over the same network.

Each membership fault has one.
"""

from collections.abc import Sequence

from harness.paxos.system import agent_specs, agents_playing
from nemesis.backend_interface import Evidence, MemberChange
from nemesis.plan import Plan
from paxos_impl.extensions.operator import ChangeRequest, Operator
from paxos_impl.messages import CLIENT_SERIAL_BITS, FIRST_CLIENT_ADDRESS, NO_NODE, ChangeMembers, MembersReply

FIRST_OPERATOR = FIRST_CLIENT_ADDRESS << CLIENT_SERIAL_BITS | 1 << (CLIENT_SERIAL_BITS - 1)
"""The operator of fault n has this client id plus n. Operators share the address of the first client process."""


class Operators:
    """The host sends ``outbox``, delivers replies, and calls ``on_time`` at ``deadline_ns()``."""

    def __init__(self, plan: Plan) -> None:
        self.servers = agents_playing(plan, "proposer")
        self.timing = plan.timing
        self.names = [spec.name for spec in agent_specs(plan)]
        self.outbox: list[tuple[int, ChangeMembers]] = []
        self.active: dict[int, tuple[Operator, list[ChangeRequest]]] = {}
        """Fault -> (its operator, the requested changes)."""

    def begin(self, fault: int, changes: Sequence[MemberChange], now_ns: int) -> Evidence:
        operator = Operator(FIRST_OPERATOR + fault, self.servers, self.timing.client_retry_ns, self.timing.heartbeat_ns)
        requests = [ChangeRequest(change.add, change.remove) for change in changes]
        self.active[fault] = operator, requests
        for request in requests:
            operator.request(request, now_ns)
        self._collect()
        return {"asked_for": [self._describe(request) for request in requests]}

    def end(self, fault: int) -> Evidence:
        """Stop the fault's operator, and return the outcome so far. A pending change may still take effect later."""
        _, requests = self.active.pop(fault, (None, []))
        done = [self._describe(request) for request in requests if request.status == "ok"]
        left = {self._describe(request): request.why or "no answer" for request in requests if request.status != "ok"}
        return {"in_force": done} | ({"given_up": left} if left else {})

    def deadline_ns(self) -> int | None:
        deadlines = [one.deadline_ns for one, _ in self.active.values() if one.deadline_ns is not None]
        return min(deadlines, default=None)

    def on_reply(self, source: int, reply: MembersReply, now_ns: int) -> None:
        for operator, _ in self.active.values():
            operator.on_reply(source, reply, now_ns)
        self._collect()

    def on_time(self, now_ns: int) -> None:
        for operator, _ in self.active.values():
            if operator.deadline_ns is not None and operator.deadline_ns <= now_ns:
                operator.on_time(now_ns)
        self._collect()

    def ask_again(self, now_ns: int) -> None:
        for operator, _ in self.active.values():
            operator.on_time(now_ns)
        self._collect()

    def _collect(self) -> None:
        for operator, _ in self.active.values():
            self.outbox.extend(operator.outbox)
            operator.outbox.clear()

    def _describe(self, request: ChangeRequest) -> str:
        nodes = {"+": request.add, "-": request.remove}
        words = [sign + self.names[node] for sign, node in nodes.items() if node != NO_NODE]
        return " ".join(words)
