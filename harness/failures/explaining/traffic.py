"""Which message a node was handling when it did something.

In virtual time, computing takes next to no time. So what a node does follows its cause at once, unless the node has to
wait for its disk or is held by a fault.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from harness.checkers.recording import InjectedFault, Op
from harness.failures.explaining.evidence import CLIENTS, Evidence
from harness.record.observations import Message
from nemesis.plan import MILLISECOND

AT_ONCE_NS = 150_000
IDLE_NS = MILLISECOND
"""After so long without activity, a node's next step comes from a timer."""
LOG_PRECISION_NS = 1000
MAX_STEPS_BACK = 200
_HOLDING_FAULTS = ("pause",)


class _Activity(NamedTuple):
    end_ns: int
    start_ns: int
    arrival: Message | None = None


def arrival_ns(message: Message) -> int:
    assert message.arrived_ns is not None
    return message.arrived_ns


class Traffic:
    def __init__(self, evidence: Evidence, faults: Sequence[InjectedFault], nodes: Sequence[str]) -> None:
        self._sent: dict[str, list[Message]] = defaultdict(list)
        self._arrived: dict[str, list[Message]] = defaultdict(list)
        self._by_connection: dict[int, list[Message]] = defaultdict(list)
        self._activities: dict[str, list[_Activity]] = defaultdict(list)
        for message in evidence.messages:
            self._add(message)
        for call in evidence.file_calls:
            self._activities[call.node].append(_Activity(call.ended_ns or call.time_ns, call.time_ns))
        for fault in faults:
            for node in filter(fault.hit, nodes if fault.kind in _HOLDING_FAULTS else ()):
                self._activities[node].append(_Activity(fault.end_ns, fault.start_ns))
        for arrived in self._arrived.values():
            arrived.sort(key=arrival_ns)
        for activities in self._activities.values():
            activities.sort(key=lambda activity: activity.end_ns)

    def _add(self, message: Message) -> None:
        if message.node == message.peer:
            return
        self._sent[message.node].append(message)
        self._by_connection[message.connection].append(message)
        self._activities[message.node].append(_Activity(message.time_ns, message.time_ns))
        if message.arrived_ns is not None:
            self._arrived[message.peer].append(message)
            self._activities[message.peer].append(_Activity(message.arrived_ns, message.arrived_ns, message))

    def sent_by(self, node: str, from_ns: int, until_ns: int) -> list[Message]:
        sent = self._sent[node]
        first = bisect_left(sent, from_ns, key=lambda message: message.time_ns)
        return sent[first : bisect_right(sent, until_ns, key=lambda message: message.time_ns)]

    def arrived_at(self, node: str, from_ns: int, until_ns: int) -> list[Message]:
        arrived = self._arrived[node]
        return arrived[bisect_left(arrived, from_ns, key=arrival_ns) : bisect_right(arrived, until_ns, key=arrival_ns)]

    def trigger(self, node: str, time_ns: int, peer: str = "") -> Message | None:
        """The message that the node was handling. Of several that were waiting for it, one from ``peer`` is likeliest."""
        waiting = list(self._arrivals_while_busy(node, time_ns + LOG_PRECISION_NS))
        if waiting and time_ns - arrival_ns(waiting[0]) <= AT_ONCE_NS:
            return waiting[0]
        from_nodes = [message for message in waiting if message.node != CLIENTS]
        from_peer = [message for message in from_nodes if message.node == peer]
        return next(iter(from_peer or from_nodes or waiting), None)

    def _arrivals_while_busy(self, node: str, time_ns: int) -> Iterator[Message]:
        """The latest comes first."""
        activities = self._activities[node]
        end = bisect_right(activities, time_ns, key=lambda activity: activity.end_ns)
        busy_since_ns = time_ns
        for activity in reversed(activities[max(0, end - MAX_STEPS_BACK) : end]):
            if activity.end_ns < busy_since_ns - IDLE_NS:
                return
            busy_since_ns = min(busy_since_ns, activity.start_ns)
            if activity.arrival is not None:
                yield activity.arrival

    def request_of(self, reply: Message) -> Message | None:
        """The latest message that had arrived on the same connection, if the other side has opened the exchange."""
        messages = self._by_connection[reply.connection]
        if not reply.connection or messages[0].node == reply.node:
            return None
        end = bisect_left(messages, reply.number, key=lambda message: message.number)
        for message in islice(reversed(messages[:end]), MAX_STEPS_BACK):
            if message.node == reply.peer and message.arrived_ns is not None and message.arrived_ns <= reply.time_ns:
                return message
        return None

    def next_message(self, request: Message, until_ns: int) -> Message | None:
        """The receiver's first message back to the sender, preferably on the same connection. It is usually the reply."""
        sent = self.sent_by(request.peer, arrival_ns(request) + 1, until_ns)
        back = [message for message in sent if message.peer == request.node]
        back = [message for message in back if message.size > 1] or back  # one byte may only keep a connection alive
        on_connection = [message for message in back if message.connection == request.connection]
        return next(iter(on_connection or back), None)

    def answer_to(self, op: Op) -> Message | None:
        """The last message that reached a client before the operation ended."""
        for message in reversed(self.arrived_at(CLIENTS, op.start_ns, op.time_ns)):
            request = self.request_of(message)
            if message.node == op.node and (request is None or request.time_ns >= op.start_ns):
                return message
        return None
