"""The requests that the harness sends to the supervisor, and the notices that come back (see ``backends/launcher.py``)."""

from __future__ import annotations

from typing import Literal

import msgspec

from harness.images.root import Root
from nemesis.sites import Sighting

Role = Literal["node", "process", "helper", "switch", "disk"]


class Place(msgspec.Struct, frozen=True):
    """A node's address and folders."""

    name: str
    address: str
    folder: str
    """The path at which the program sees its disk."""
    backing: str
    """The host directory that stores that disk."""
    scratch: str
    """Where what it writes into /tmp and the like is kept."""
    hostnames: tuple[str, ...] = ()
    """Further names that resolve to its address."""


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
    paths: tuple[str, ...]
    """Where the harness finds its modules."""
    user: int = 0
    group: int = 0
    """Unused: each Start says who the node is."""
    sync_calls: bool = False
    """sync(2) and syncfs(2) can be passed on to the disks."""
    shared: tuple[str, ...] = ()
    """Directories that all nodes may really write to."""


class Program(msgspec.Struct, frozen=True):
    name: str
    """Empty if it is the node's only one."""
    command: tuple[str, ...]
    environment: dict[str, str]
    log: str
    """Name of its file below logs/."""
    terminal: bool = True


class Start(msgspec.Struct, frozen=True, tag=True):
    """Start a node's program. Answered by Started, and Exited when it is gone; or by Exited alone."""

    node: int
    incarnation: int
    programs: tuple[Program, ...]
    files: dict[str, str]
    """Written into its folder before: name -> text."""
    user: int
    group: int
    boot_id: str
    isolated: bool
    root: Root | None = None
    wiped: bool = False
    """Its disk has been emptied since the last start."""

    @property
    def command(self) -> tuple[str, ...]:
        return self.programs[0].command

    @property
    def environment(self) -> dict[str, str]:
        return self.programs[0].environment


class Revive(msgspec.Struct, frozen=True, tag=True):
    """Start a named program again on a node that is up. Answered like Start, with the role ``process``."""

    node: int
    incarnation: int
    program: Program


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


class Watch(msgspec.Struct, frozen=True, tag=True):
    """Report the log lines that match these sites, and no others."""

    sites: list[str]


class Survey(msgspec.Struct, frozen=True, tag=True):
    """Answer with ``Surveyed``."""


class Surveyed(msgspec.Struct, frozen=True, tag=True):
    """The log sites that the nodes have reached since the previous ``Survey``."""

    sightings: list[Sighting]


class Reached(msgspec.Struct, frozen=True, tag=True):
    """A node has printed a line that matches a watched site."""

    number: int
    site: str


class Ready(msgspec.Struct, frozen=True, tag=True):
    """Setup is carried out."""


class Started(msgspec.Struct, frozen=True, tag=True):
    """Sent by the process itself: a helper, a node's init, or the parent of one of its named programs."""

    role: Role
    number: int
    incarnation: int
    process: str = ""


class Ended(msgspec.Struct, frozen=True, tag=True):
    """A program's first process has ended, or later one that crashed or was the last. ``left``: how many live on."""

    number: int
    incarnation: int
    code: int
    left: int
    process: str = ""


class Exited(msgspec.Struct, frozen=True, tag=True):
    """It is gone, with all that it started. ``code``: its exit code, or minus the signal that killed it."""

    role: Role
    number: int
    incarnation: int
    code: int
    process: str = ""


class Said(msgspec.Struct, frozen=True, tag=True):
    """A line of a node's output was one of the system's ``log_events``."""

    number: int
    incarnation: int
    event: str


class Failed(msgspec.Struct, frozen=True, tag=True):
    """Something could not be done. ``number``: the node whose program could not be run; -1: the backend itself failed."""

    text: str
    number: int = -1
    incarnation: int = 0


Order = Setup | Start | Revive | Began | Renew | Help | Watch | Survey
Notice = Ready | Started | Ended | Exited | Said | Failed | Surveyed | Reached
encode = msgspec.msgpack.Encoder().encode
decode_order = msgspec.msgpack.Decoder(Order).decode
decode_notice = msgspec.msgpack.Decoder(Notice).decode
