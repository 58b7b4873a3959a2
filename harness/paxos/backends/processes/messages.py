"""The messages between the harness and its launcher, over one SOCK_SEQPACKET pair.

The socket that connects the harness to the switchboard (the message proxy) is passed as a file descriptor with
``Started``. Commands to agents and clients, and their reports, do not use this pair. They pass through the switchboard,
from and to ``CONTROL_ADDRESS``, as lists whose first item is the name of the command or report.
"""

from typing import Literal

import msgspec

Role = Literal["switchboard", "agent", "client"]


class Setup(msgspec.Struct, frozen=True):
    """The first request. ``plan`` is JSON, scaled to real time."""

    plan: bytes
    directory: str
    data_directory: str
    client_processes: int


class Spawn(msgspec.Struct, frozen=True, tag=True):
    role: Role
    address: int
    incarnation: int


class Started(msgspec.Struct, frozen=True, tag=True):
    role: Role
    address: int
    incarnation: int
    pid: int


class Exited(msgspec.Struct, frozen=True, tag=True):
    """A child has exited. ``code`` is its exit code, or minus the signal that killed it."""

    role: Role
    address: int
    incarnation: int
    pid: int
    code: int


class Failed(msgspec.Struct, frozen=True, tag=True):
    """The launcher could not carry out a request."""

    text: str


Request = Setup | Spawn
Notice = Started | Exited | Failed
encode = msgspec.msgpack.Encoder().encode
decode_setup = msgspec.msgpack.Decoder(Setup).decode
decode_request = msgspec.msgpack.Decoder(Spawn).decode
decode_notice = msgspec.msgpack.Decoder(Notice).decode
