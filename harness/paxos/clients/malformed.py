"""Malformed requests that every leader must refuse. They are sent alongside the load, and appear in no history."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from harness.record.rows import CLIENT_SERIAL_BITS, MALFORMED_SERIAL
from nemesis.draws import Draw, choice
from paxos_impl.extensions.decrees import DECREES
from paxos_impl.extensions.multi_op import MAX_OPERAND, MAX_PARTS
from paxos_impl.messages import Command, Request
from paxos_impl.state.kv import MAX_LIST, MAX_TEXT_BYTES

_TOO_LONG = "x" * (MAX_TEXT_BYTES + 1)
_BAD_OPERATIONS: tuple[Any, ...] = (
    ["write", "k"],
    ["cas", "k", "v"],
    ["write", 1, "v"],
    ["append", "k", ["v"]],
    ["add", "k", "1"],
    ["add", "k", MAX_OPERAND + 1],
    ["write", "k", _TOO_LONG],
)
_BAD_TESTS: tuple[Any, ...] = (["is", "k"], ["like", "k", "v"], ["at-least", "k", "1"], ["epoch", "", -1])


class _Request(NamedTuple):
    f: str
    key: str = "k"
    value: Any = None
    expected: Any = None


def _multi(guard: Any, branches: Any) -> _Request:
    """In a valid transaction, ``guard`` is a list of tests, and ``branches`` two lists of operations: then and else."""
    return _Request("multi", key="", value=branches, expected=guard)


def _requests() -> Iterator[_Request]:
    for f in ("", "add", "open", *sorted(DECREES)):
        yield _Request(f)
    yield _Request("read", key=_TOO_LONG)
    yield _Request("write", value=["v"])
    yield _Request("write", value=_TOO_LONG)
    yield _Request("write", value="€" * (MAX_TEXT_BYTES // 3 + 1))  # too many bytes, but not too many characters
    yield _Request("append", value=1)
    for expected in (_TOO_LONG, [["v"]], {"k": "v"}, [""] * (MAX_LIST + 1)):
        yield _Request("cas", value="v", expected=expected)
    yield _multi(guard=[], branches=[[]])
    yield _multi(guard=None, branches=[[], []])
    yield _multi(guard=[["is", "k", None]], branches=[[["read", "k", None]] * MAX_PARTS, []])  # one part too many
    for test in _BAD_TESTS:
        yield _multi(guard=[test], branches=[[], []])
    for operation in _BAD_OPERATIONS:
        yield _multi(guard=[], branches=[[operation], []])
        yield _multi(guard=[], branches=[[], [operation]])


REQUESTS = tuple(_requests())


def malformed_request(address: int, seq: int, draw: Draw) -> Request:
    client = address << CLIENT_SERIAL_BITS | MALFORMED_SERIAL
    f, key, value, expected = choice(draw, REQUESTS)
    return Request(Command(client, seq, session=1, f=f, key=key, value=value, expected=expected))
