"""Malformed requests that every leader must refuse. They are sent alongside the load, and appear in no history."""

from typing import Any

from harness.record.rows import CLIENT_SERIAL_BITS, MALFORMED_SERIAL
from nemesis.draws import Draw, choice
from paxos_impl.decrees import DECREES
from paxos_impl.kv import MAX_LIST, MAX_TEXT_BYTES
from paxos_impl.messages import Command, Request
from paxos_impl.multi_op import MAX_OPERAND, MAX_PARTS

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
REQUESTS: tuple[tuple[str, str, Any, Any], ...] = (
    *((f, "k", None, None) for f in ("", "add", "open", *sorted(DECREES))),
    ("read", _TOO_LONG, None, None),
    ("write", "k", ["v"], None),
    ("write", "k", _TOO_LONG, None),
    ("write", "k", "€" * (MAX_TEXT_BYTES // 3 + 1), None),
    ("append", "k", 1, None),
    *(("cas", "k", "v", expected) for expected in (_TOO_LONG, [["v"]], {"k": "v"}, [""] * (MAX_LIST + 1))),
    ("multi", "", [[]], []),
    ("multi", "", [[], []], None),
    ("multi", "", [[["read", "k", None]] * MAX_PARTS, []], [["is", "k", None]]),
    *(("multi", "", [[], []], [test]) for test in _BAD_TESTS),
    *(("multi", "", lists, []) for bad in _BAD_OPERATIONS for lists in ([[bad], []], [[], [bad]])),
)
"""(function, key, value, expected)"""


def malformed_request(address: int, seq: int, draw: Draw) -> Request:
    client = address << CLIENT_SERIAL_BITS | MALFORMED_SERIAL
    f, key, value, expected = choice(draw, REQUESTS)
    return Request(Command(client, seq, 1, f, key, value, expected))
