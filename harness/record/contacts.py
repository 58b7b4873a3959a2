"""What a program had to do with other machines before it exited. Virtual time adds this to the evidence of an exit."""

import msgspec

CONTACTS = "contacts"
"""The key in that evidence."""
LATE_NS = 50_000_000
"""A program hardly has a timeout below this."""


class Connection(msgspec.Struct, frozen=True, omit_defaults=True):
    """A TCP connection with a node, or an attempt at one. Times are on the record's clock, and 0 means never."""

    peer: str
    opened_ns: int
    closed_ns: int
    """When the program closed it, or exited."""
    sent_ns: int = 0
    received_ns: int = 0
    late_ns: int = 0
    """When an answer last came after more than ``LATE_NS``."""
    has_failed: bool = False
    peer_has_closed: bool = False


class Contacts(msgspec.Struct, frozen=True, omit_defaults=True):
    connections: list[Connection] = []
    """The latest ones with each peer."""
    has_read_request: bool = False
    """Whether it has read anything from a client."""
    sends_datagrams: bool = False
    """If so, the connections are only a part of its node's traffic."""
    services: dict[str, list[str]] = {}
    """Each node of an application -> the nodes to which it has sent a request."""
