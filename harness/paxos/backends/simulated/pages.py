"""Checks that long messages are split into pages, because a real socket limits the size of a message.

A sender adds values to a page until it reaches ``limits.page_bytes``, so only the last value may exceed that limit. A
snapshot page may not exceed it at all. The real network rejects only messages that are far too long; the simulator is
stricter, and reports a page that has even one value too many.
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
