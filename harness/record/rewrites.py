"""The outcome of changing old keys again (``clients/rewrites.py``), as the clients report it and the record keeps it."""

import msgspec

NOTE = "rewrites"
"""The kind of the note, and the key in the clients' report."""
BEGIN = "rewrites_begin"
"""The note between the final reads and the changes that follow them."""
HAS_SUSPECTS = "has_suspect_keys"
"""A key of the clients' report."""


class Rejection(msgspec.Struct, frozen=True):
    """A key that took no change."""

    key: str
    function: str
    attempts: int
    waited_ns: int
    error: str
    may_be_answer: bool
    """Whether the client only raised ``Refused``, which the workload allows in some states of a key."""


class Rewritten(msgspec.Struct, frozen=True):
    keys: int = 0
    accepted: int = 0
    rejections: tuple[Rejection, ...] = ()
