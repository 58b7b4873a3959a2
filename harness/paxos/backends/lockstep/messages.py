"""The protocol between the simulator and an agent's process. A request is answered with the list of its effects.

An agent that reaches a watched event reports it and waits. The simulator then lets it continue, or kills it there.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from paxos_impl.messages import AnyMessage, Ballot, Value


class Request(msgspec.Struct, array_like=True):
    """``what``: start, handle, wake, begin_sync, end_sync, fail_sync or stop. At a watched event: go_on, rot (damage the
    memory) or look (check that damage)."""

    what: str
    now_ns: int
    watched: tuple[str, ...] = ()
    full: bool = False
    """The disk is full: appends fail."""
    batch: Sequence[tuple[tuple[int, int], AnyMessage]] = ()
    rot: Any = None
    """(part, seed) for rot; the evidence of the damage for look."""


class Traced(msgspec.Struct, array_like=True, tag="t"):
    kind: str
    ballot: Ballot | None
    slot: int
    value: Value | None
    extra: Any


class FileChange(msgspec.Struct, array_like=True, tag="f"):
    """A call of the file port that changed something. ``other``: the new name of a rename."""

    what: str
    name: str
    other: str = ""
    data: bytes = b""
    size: int = 0


Effect = Traced | FileChange


class Answer(msgspec.Struct, array_like=True):
    """The effects since the last answer. Unless ``done``, the agent waits at the last of them."""

    effects: list[Effect]
    done: bool
    outbox: list[tuple[int, AnyMessage]]
    deadline_ns: int | None
    wants_sync: bool
    applied: int
    error: tuple[str, str] | None
    """(type, text) of the exception that ended the agent."""


encode = msgspec.msgpack.Encoder().encode
decode_request = msgspec.msgpack.Decoder(Request).decode
decode_answer = msgspec.msgpack.Decoder(Answer).decode
