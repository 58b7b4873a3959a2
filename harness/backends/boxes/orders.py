"""What the harness and its supervisor say to each other, over one SOCK_SEQPACKET pair.

Every notice comes with the pid of its sender, as the harness sees it: processes in namespaces do not know their own.
"""

from __future__ import annotations

from typing import Literal

import msgspec

MESSAGE_BYTES_MAX = 1 << 16
"""Longer orders come in a file of their own, as the last descriptor, behind the message LONG."""
LONG = b"long"

Role = Literal["node", "helper", "switch", "disk"]


class Place(msgspec.Struct, frozen=True):
    """A node's address and folders."""

    name: str
    address: str
    folder: str
    """Where its program sees its disk."""
    backing: str
    """Where the bytes of that disk are kept."""
    scratch: str
    """Where what it writes into /tmp and the like is kept."""


class Setup(msgspec.Struct, frozen=True, tag=True):
    """The first order. With it come the switch's end of its queue, and one end of a control socket for each disk."""

    seed: int
    directory: str
    nodes: tuple[Place, ...]
    scratch: str
    """An empty folder, for a file system in memory that holds the scratch folders of all nodes."""
    network: bool
    """Every box has a TUN device; else all share one network that is not ours."""
    disks: bool
    """Every folder is a disk of ours; else it is a plain folder."""
    log_events: dict[str, str]
    started_ns: int
    """As in Began."""
    paths: tuple[str, ...]
    """Where the harness finds its modules."""
    user: int
    group: int


class Start(msgspec.Struct, frozen=True, tag=True):
    """Start a node's program. Answered by Started, and Exited when it is gone; or by Exited alone."""

    node: int
    incarnation: int
    command: tuple[str, ...]
    environment: dict[str, str]
    files: dict[str, str]
    """Written into its folder before: name -> text."""


class Began(msgspec.Struct, frozen=True, tag=True):
    """The time of the run counts from here, for the times in the nodes' logs."""

    started_ns: int


class Renew(msgspec.Struct, frozen=True, tag=True):
    """The node's machine lost its power: its next program gets a new box."""

    node: int


class Help(msgspec.Struct, frozen=True, tag=True):
    """Run a function in the clients' box. With it comes its end of a queue. Answered by Started."""

    number: int
    function: bytes
    """Pickled: the function, and its arguments."""


class Ready(msgspec.Struct, frozen=True, tag=True):
    """Setup is carried out."""


class Started(msgspec.Struct, frozen=True, tag=True):
    """Sent by the process itself: a helper, or the init above a node's program."""

    role: Role
    number: int
    incarnation: int


class Ended(msgspec.Struct, frozen=True, tag=True):
    """The first process of a node's program has ended. ``left``: so many others of it live on."""

    number: int
    incarnation: int
    code: int
    left: int


class Exited(msgspec.Struct, frozen=True, tag=True):
    """It is gone, with all that it started. ``code``: its exit code, or minus the signal that killed it."""

    role: Role
    number: int
    incarnation: int
    code: int


class Said(msgspec.Struct, frozen=True, tag=True):
    """A line of a node's output was one of the system's ``log_events``."""

    number: int
    incarnation: int
    event: str


class Failed(msgspec.Struct, frozen=True, tag=True):
    """Something could not be done. ``number``: the node it is about, or -1."""

    text: str
    number: int = -1
    incarnation: int = 0


Order = Setup | Start | Began | Renew | Help
Notice = Ready | Started | Ended | Exited | Said | Failed
encode = msgspec.msgpack.Encoder().encode
decode_order = msgspec.msgpack.Decoder(Order).decode
decode_notice = msgspec.msgpack.Decoder(Notice).decode
