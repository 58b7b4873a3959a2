"""The protocol between the simulator and an agent (node) process, which answers each request with its effects.

At an event that a fault trigger watches, the agent reports it and waits. The simulator then resumes or kills the agent.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from paxos_impl.messages import AnyMessage, Ballot, Value


class Request(msgspec.Struct, array_like=True):
    """``what``: start, handle, wake, begin_sync, end_sync, fail_sync or stop.

    At a watched event: go_on (resume), rot (corrupt the in-memory state) or look (report whether that corruption is
    still present).
    """

    what: str
    now_ns: int
    watched: tuple[str, ...] = ()
    full: bool = False
    """The disk is full: appends fail."""
    batch: Sequence[tuple[tuple[int, int], AnyMessage]] = ()
    rot: Any = None
    """For ``rot``: (the part of the state to corrupt, a seed).

    For ``look``: the description of the earlier corruption.
    """


class Traced(msgspec.Struct, array_like=True, tag="t"):
    kind: str
    ballot: Ballot | None
    slot: int
    value: Value | None
    extra: Any


class FileChange(msgspec.Struct, array_like=True, tag="f"):
    """A file operation that the agent performed, other than a read. ``other``: for a rename, the new name."""

    what: str
    name: str
    other: str = ""
    data: bytes = b""
    size: int = 0


Effect = Traced | FileChange


class Answer(msgspec.Struct, array_like=True):
    """The effects since the last answer.

    If ``done`` is false, the agent is paused at the last effect, a watched event.
    """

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
