"""Programs that speak the Maelstrom protocol (JSON lines on standard input and output), as run by `torture maelstrom`.

This module has the clients. ``harness/foreign/maelstrom/backend`` starts the nodes and delivers their messages.
"""

import itertools
import json
import socket
from contextlib import suppress
from typing import Any

from harness.foreign.maelstrom.services import MISSING, PRECONDITION
from harness.foreign.maelstrom.setting import read_setting
from harness.systems.system import Cluster, Node, Refused, System

ENVELOPE = {"type", "in_reply_to", "msg_id"}
DEFINITE_ERRORS = {1, 10, 11, 12, 14, MISSING, 21, PRECONDITION, 30}
"""Maelstrom's definite error codes, which mean that the operation did not happen."""
MAX_KEY_ROTATIONS = 1_000_000
"""The most times that a workload's key slot can be rotated to a fresh key; see ``key_number``."""
EVENTUAL_WORKLOADS = ("broadcast", "g-set", "g-counter", "pn-counter", "kafka")
QUIET_S = 10.0
"""How long Maelstrom waits before the final reads of the workloads in ``EVENTUAL_WORKLOADS``."""


class Maelstrom(System):
    name = "maelstrom"
    about = "any program that speaks the Maelstrom protocol; run it with `torture maelstrom --bin PROGRAM`"
    operation_timeout_s = 5.0
    start_timeout_s = 30.0

    def __init__(self, arguments: tuple[str, ...] = ()) -> None:
        super().__init__(arguments)
        if arguments:
            self.options = read_setting(arguments)
            self.quiet_s = QUIET_S if self.options.workload in EVENTUAL_WORKLOADS else 0.0
            self.final_reads_once = self.options.one_mistake

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return list(self.options.command)

    def connect(self, node: Node, cluster: Cluster) -> object:
        return CLIENTS[self.options.workload](node)


class BadAnswer(Exception):
    """A reply violates the protocol."""


class Client:
    """A Maelstrom client. The workloads' value ``v12`` is the number 12 in Maelstrom's protocol."""

    def __init__(self, node: Node) -> None:
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.connect(node.address)
        self._lines = self._socket.makefile("rwb")
        self._write(str(node.number).encode())  # the socket leads to the host, which must know the node
        self._msg_ids = itertools.count(1)

    def close(self) -> None:
        self._lines.close()
        self._socket.close()

    def _request(self, kind: str, wanted: str | None = None, **fields: Any) -> Any:
        """Send a request; return the reply's field ``wanted``.

        Raises Refused (definite error) or BadAnswer (malformed).
        """
        msg_id = next(self._msg_ids)
        self._write(json.dumps({"type": kind, "msg_id": msg_id, **fields}).encode())
        reply = self._await_reply(kind, msg_id)
        if reply.get("type") == "error":
            text = f"error {reply.get('code')}: {reply.get('text', '')}"
            raise Refused(text) if reply.get("code") in tuple(DEFINITE_ERRORS) else OSError(text)
        if reply.get("type") != f"{kind}_ok":
            raise BadAnswer(f"{kind} was answered with type {reply.get('type')!r}, not {kind}_ok")
        has = set(reply) - ENVELOPE
        if has != ({wanted} if wanted else set()):
            expected = f"must have the field {wanted}" if wanted else "must have no extra fields"
            raise BadAnswer(f"{kind}_ok {expected}, but it has {', '.join(sorted(has)) or 'none'}")
        return reply[wanted] if wanted else None

    def _await_reply(self, kind: str, msg_id: int) -> dict[str, Any]:
        """As Maelstrom's clients do, skip late replies to earlier requests, and messages that are not replies."""
        while True:
            message = self._read()
            in_reply_to = message.get("in_reply_to")
            if in_reply_to == msg_id:
                return message
            is_reply = message.get("type") in (f"{kind}_ok", "error")
            is_late = in_reply_to in range(1, msg_id)
            if is_reply and not is_late:
                raise BadAnswer(f"in_reply_to is {in_reply_to!r}, but msg_id was {msg_id}")

    def _report_mistake(self, text: str) -> None:
        self._write(b"!" + text.encode())  # the host records such a line instead of delivering it

    def _write(self, line: bytes) -> None:
        self._lines.write(line + b"\n")
        self._lines.flush()

    def _read(self) -> dict[str, Any]:
        line = self._lines.readline()
        if not line:
            raise ConnectionError("the node is gone")
        reply: dict[str, Any] = json.loads(line)
        return reply


def number(value: str) -> int:
    """``v12`` -> 12, and likewise for a key."""
    return int(value[1:])


def value_of(answer: Any) -> Any:
    """Convert a number in a reply to a workload value (12 -> ``v0012``). Some languages print every number as a float."""
    if isinstance(answer, float) and answer.is_integer():
        answer = int(answer)
    return f"v{answer:04}" if isinstance(answer, int) else answer


class Echo(Client):
    def echo(self, value: str) -> Any:
        return self._request("echo", "echo", echo=value)


class UniqueIds(Client):
    def generate(self) -> Any:
        return self._request("generate", "id")


class Broadcast(Client):
    def add(self, key: str, value: str) -> None:
        self._request("broadcast", message=number(value))

    def members(self, key: str) -> list[Any]:
        return [value_of(message) for message in self._request("read", "messages") or ()]


class GrowingSet(Client):
    def add(self, key: str, value: str) -> None:
        self._request("add", element=number(value))

    def members(self, key: str) -> list[Any]:
        return [value_of(element) for element in self._request("read", "value") or ()]


class Counter(Client):
    def increment(self, key: str, by: int) -> None:
        self._request("add", delta=by)

    def count(self, key: str) -> Any:
        return self._request("read", "value")


class KeyValue(Client):
    def read(self, key: str) -> Any:
        try:
            return value_of(self._request("read", "value", key=number(key)))
        except Refused as refusal:
            if f"error {MISSING}:" in str(refusal):
                return None
            raise

    def write(self, key: str, value: str) -> None:
        self._request("write", key=number(key), value=number(value))

    def cas(self, key: str, expected: str | None, new: str) -> bool:
        if expected is None:
            raise Refused("this client has not seen a value of the key yet")
        values: dict[str, Any] = {"from": number(expected), "to": number(new)}
        try:
            self._request("cas", key=number(key), **values)
        except Refused as refusal:
            if str(refusal).startswith((f"error {MISSING}:", f"error {PRECONDITION}:")):
                return False
            raise
        return True


class Kafka(Client):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._assigned: set[str] = set()
        """Logs whose committed offset was requested. Like Maelstrom's clients, this one ignores the reply."""

    def send(self, topic: str, value: str) -> Any:
        return self._request("send", "offset", key=topic_number(topic), msg=number(value))

    def poll(self, topic: str, offset: int) -> list[list[Any]]:
        key = topic_number(topic)
        if key not in self._assigned:
            self._assigned.add(key)
            committed = self._request("list_committed_offsets", "offsets", keys=[key])
            if not isinstance(committed, dict):
                raise BadAnswer(
                    f"offsets is {committed!r}, and must be a map of keys to offsets, such as {{{key!r}: 3}}"
                )
        messages = self._poll(key, offset)
        if messages and offset == 0:  # the first poll and the final poll read to the end of the log
            while more := self._poll_after(key, _offset_of(messages[-1])):
                messages += more
        if messages:
            with suppress(Refused):
                self._request("commit_offsets", offsets={key: _offset_of(messages[-1])})
        return [[offset, value_of(value)] for offset, value in messages]

    def _poll(self, key: str, offset: int) -> list[Any]:
        return list(self._request("poll", "msgs", offsets={key: offset}).get(key) or ())

    def _poll_after(self, key: str, offset: int) -> list[Any]:
        return [message for message in self._poll(key, offset + 1) if _offset_of(message) > offset]


def _offset_of(message: list[Any]) -> Any:
    """A polled message is [offset, value]."""
    return message[0]


def topic_number(topic: str) -> str:
    """Convert ``log2`` to "2". Maelstrom's log keys are strings."""
    return topic.lstrip("abcdefghijklmnopqrstuvwxyz-")


class Transactions(Client):
    """Written values start at 1, so a read of 0 means null. That mistake is reported and tolerated."""

    def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        request = [[f, key_number(key), None if f == "r" else number(value)] for f, key, value in steps]
        done = self._request("txn", "txn", txn=request)
        if len(done) != len(request) or not all(map(_answers_step, done, request, strict=False)):
            raise BadAnswer("the steps of the reply differ from those of the request")
        return [
            [f, key, self._read_result(answer[2]) if f == "r" else value]
            for (f, key, value), answer in zip(steps, done, strict=True)
        ]

    def _read_result(self, value: Any) -> Any:
        if isinstance(value, list):
            return [value_of(element) for element in value]
        if value == 0:
            self._report_mistake("a key that was never written was read as 0; return null instead")
            return None
        return value_of(value)


def _answers_step(answer: list[Any], step: list[Any]) -> bool:
    """A reply must repeat each step, and may change only the value of a read."""
    f, key, _ = step
    if list(answer[:2]) != [f, key]:
        return False
    return f == "r" or answer == step


def key_number(key: str) -> int:
    """``list3.12`` -> 3000012, ``x3`` -> 3."""
    slot, _, rotations = key.lstrip("listx").partition(".")
    return int(slot) * MAX_KEY_ROTATIONS + int(rotations) if rotations else int(slot)


_BY_WORKLOAD: dict[str, tuple[type[Client], str]] = {
    "echo": (Echo, "echo"),
    "unique-ids": (UniqueIds, "unique-ids"),
    "broadcast": (Broadcast, "broadcast"),
    "g-set": (GrowingSet, "broadcast"),
    "g-counter": (Counter, "stale-counter"),
    "pn-counter": (Counter, "pn-counter"),
    "lin-kv": (KeyValue, "register"),
    "kafka": (Kafka, "log"),
    "txn-list-append": (Transactions, "append"),
    "txn-rw-register": (Transactions, "txn-register"),
}
CLIENTS = {name: client for name, (client, _) in _BY_WORKLOAD.items()}
WORKLOADS = {name: workload for name, (_, workload) in _BY_WORKLOAD.items()}
"""Maelstrom's name of a workload -> its name in `torture list workloads`."""
