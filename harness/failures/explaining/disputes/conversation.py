"""Which agent sent and read each message. An agent is a node, or a process if all run on one node."""

from bisect import bisect_right
from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.failures.explaining.disputes.dispute import Print
from harness.failures.explaining.evidence import CLIENTS, Evidence
from harness.failures.explaining.traffic import LOG_PRECISION_NS
from harness.record.observations import Message
from nemesis.plan import MILLISECOND

REACTION_NS = 25 * MILLISECOND
"""What an agent does later than this after a message usually comes from a timer."""


class Agent(NamedTuple):
    node: str
    pid: int = 0


@dataclass(eq=False)
class Statement:
    """All messages with the same bytes from one agent: the copies of a broadcast, and their repeats."""

    sender: Agent
    time_ns: int
    copies: list[Message] = field(default_factory=list)
    deliveries: list["Delivery"] = field(default_factory=list)

    @property
    def message(self) -> Message:
        return self.copies[0]

    @property
    def addressees(self) -> list[Agent]:
        """Within a node, only those that have read it are known."""
        nodes = {Agent(copy.peer) for copy in self.copies if copy.peer not in ("", copy.node)}
        return sorted(nodes | {delivery.receiver for delivery in self.deliveries})


@dataclass(eq=False)
class Delivery:
    statement: Statement
    message: Message
    receiver: Agent
    time_ns: int


def sent_ns(message: Message) -> int:
    """When the agent handed it over, which for a Queue is before its feeder thread writes it."""
    return message.time_ns - message.queued_for_ns


class Conversation:
    def __init__(self, evidence: Evidence, until_ns: int, *, is_one_program: bool) -> None:
        self._is_one_program = is_one_program
        self._received: defaultdict[Agent, list[Delivery]] = defaultdict(list)
        self._reads: defaultdict[int, list[tuple[Agent, int]]] = defaultdict(list)
        for receipt in evidence.receipts:
            self._reads[receipt.message].append((self._agent(receipt.node, receipt.pid), receipt.time_ns))
        read_streams = {(one.connection, one.node) for one in evidence.messages if one.number in self._reads}
        statements: dict[tuple[Agent, bytes], Statement] = {}
        for message in sorted(evidence.messages, key=sent_ns):
            if message.peer == CLIENTS or not (message.peer or is_one_program):
                continue
            sender = self._agent(message.node, message.pid)
            key = (sender, message.content or message.preview)
            statement = statements.setdefault(key, Statement(sender, sent_ns(message)))
            statement.copies.append(message)
            reads = self._reads.get(message.number, [])
            has_unseen_reads = message.connection and (message.connection, message.node) not in read_streams
            if has_unseen_reads and message.arrived_ns is not None and message.arrived_ns <= until_ns:
                reads = [(Agent(message.peer), message.arrived_ns)]
            for receiver, time_ns in reads:
                delivery = Delivery(statement, message, receiver, time_ns)
                statement.deliveries.append(delivery)
                self._received[receiver].append(delivery)
        self.statements = list(statements.values())
        """In the order of time."""
        for deliveries in self._received.values():
            deliveries.sort(key=lambda delivery: delivery.time_ns)

    def _agent(self, node: str, pid: int) -> Agent:
        return Agent(node, pid if self._is_one_program and node != CLIENTS else 0)

    def printer_of(self, one: Print) -> Agent:
        return self._agent(one.step.line.node, one.step.line.pid)

    def received(self, agent: Agent, until_ns: int, limit: int) -> list[Delivery]:
        """The last messages that the agent had read by then, the latest first."""
        deliveries = self._received[agent]
        end = bisect_right(deliveries, until_ns + LOG_PRECISION_NS, key=lambda delivery: delivery.time_ns)
        return deliveries[max(0, end - limit) : end][::-1]

    def trigger(self, agent: Agent, time_ns: int) -> Delivery | None:
        """The message that the agent had just read."""
        latest = self.received(agent, time_ns, limit=1)
        return latest[0] if latest and time_ns - latest[0].time_ns <= REACTION_NS else None
