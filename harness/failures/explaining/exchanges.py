"""Finds the requests and replies of a specified call on the wire, by the values of its arguments."""

import re
from dataclasses import dataclass, field

from harness.checkers.recording import Op
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.scene import Scene
from harness.record.observations import Message
from harness.workloads.specified.calls import operation_name
from harness.workloads.specified.values import atoms


@dataclass
class Exchange:
    """What a client sent on one connection until the node answered."""

    parts: list[Message] = field(default_factory=list)
    reply: Message | None = None

    @property
    def node(self) -> str:
        return self.parts[0].peer

    @property
    def arrived_ns(self) -> int | None:
        return self.parts[-1].arrived_ns


def words_of(op: Op) -> list[str]:
    """What the messages and records of the call probably contain."""
    return [str(atom) for atom in atoms(list(op.value.values()))] or [operation_name(op.f)]


def has_word(data: bytes, word: str) -> bool:
    return re.search(rb"(?<!\d)" + re.escape(word.encode(errors="replace")) + rb"(?!\d)", data) is not None


def exchanges_of(scene: Scene, op: Op) -> list[Exchange]:
    """More than one means that the client has sent the call again. Empty if its arguments are encoded otherwise."""
    during = _exchanges(scene, op.start_ns, scene.subject.given_up_ns(op))
    matching = [one for one in during if _carries(scene, one, op)]
    return matching[:1] if has_lookalike(scene, op) else matching


def has_lookalike(scene: Scene, op: Op) -> bool:
    """Whether a concurrent call has the same arguments, so that its request would pass for a retry."""
    subject = scene.subject
    words = set(words_of(op))
    until_ns = subject.given_up_ns(op)
    earlier = (one for one in subject.run.history if one is not op and one.start_ns <= until_ns and one.key == op.key)
    return any(words <= set(words_of(one)) and subject.given_up_ns(one) >= op.start_ns for one in earlier)


def _exchanges(scene: Scene, from_ns: int, until_ns: int) -> list[Exchange]:
    found = []
    waiting: dict[int, Exchange] = {}
    for message in scene.evidence.messages:
        if message.node == CLIENTS and from_ns <= message.time_ns <= until_ns:
            if message.connection not in waiting:
                waiting[message.connection] = Exchange()
                found.append(waiting[message.connection])
            waiting[message.connection].parts.append(message)
        elif message.peer == CLIENTS and message.connection in waiting:
            waiting.pop(message.connection).reply = message
    return found


def _carries(scene: Scene, exchange: Exchange, op: Op) -> bool:
    headings = (scene.evidence.headings.get(part.number, "").encode() + b" " for part in exchange.parts)
    data = b"".join(headings) + b"".join(part.content or part.preview for part in exchange.parts)
    return all(has_word(data, word) for word in words_of(op))
