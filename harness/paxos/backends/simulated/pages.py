"""Checks that long messages are split into pages, because no socket would take them whole.

A page ends with the value that fills it, so without its last value it is shorter than ``limits.page_bytes``. A page of a
snapshot is never longer than that. The real network refuses only messages that are far too long; the simulator reports a
page with one value too many.
"""

import msgspec

from paxos_impl.messages import Learn, Promise, SnapshotPage

PAGED = Promise | Learn | SnapshotPage
_encode = msgspec.msgpack.Encoder().encode


def excess(message: PAGED, page_bytes: int) -> int:
    """Return the number of bytes by which the message exceeds the limit, or 0."""
    if isinstance(message, SnapshotPage):
        return max(0, len(message.data) - page_bytes)
    held = message.votes if isinstance(message, Promise) else message.values
    return max(0, len(_encode(held[:-1])) - page_bytes) if len(held) > 1 else 0
