"""Pages: long messages must be sent in pieces, or no socket would take them.

A page ends with the value that fills it, so without its last value it is shorter than ``limits.page_bytes``. A piece of
a snapshot is never longer than that. The real network refuses only messages that are far too long; here a page with one
value too many is a violation already.
"""

from __future__ import annotations

import msgspec

from paxos_impl.messages import Learn, Promise, SnapshotPage

PAGED = Promise | Learn | SnapshotPage
_encode = msgspec.msgpack.Encoder().encode


def excess(message: PAGED, page_bytes: int) -> int:
    """Bytes beyond the limit of a page; 0: it is short enough."""
    if isinstance(message, SnapshotPage):
        return max(0, len(message.data) - page_bytes)
    held = message.votes if isinstance(message, Promise) else message.values
    return max(0, len(_encode(held[:-1])) - page_bytes) if len(held) > 1 else 0
