"""The requests that the harness sends to the supervisor, and the notices that come back.

See ``boxes/supervisor.py``.
"""

from typing import Literal

import msgspec

from harness.backends.restored_files import Restoration
from harness.systems.root_files.root import Root
from nemesis.triggers.sites import Sighting

Role = Literal["node", "process", "helper", "switch", "disk", "exec"]
"""The kinds of process below the supervisor. In a notice, ``number`` is that of the helper, or else of the node."""
NO_NODE = -1


class NodeSetup(msgspec.Struct, frozen=True):
    name: str
    address: str
    folder: str
    """The path at which the program sees its disk."""
    backing: str
    """The host directory that stores that disk."""
    scratch: str
    """The directory that stores its writes to /tmp and the other private directories."""
    hostnames: tuple[str, ...] = ()
    """Further names that resolve to its address."""


class Setup(msgspec.Struct, frozen=True, tag=True):
    """The first request. It carries the descriptors of the switch's queue and of each disk's control socket."""

    seed: int
    directory: str
    nodes: tuple[NodeSetup, ...]
    scratch: str
    """The mount point for the tmpfs that holds the scratch folders of all nodes."""
    network: bool
    """If true, each box has its own network namespace. Otherwise all share one, and link faults are impossible."""
    disks: bool
    """If true, each data folder is a simulated disk. Otherwise it is a plain directory."""
    log_events: dict[str, str]
    started_ns: int
    paths: tuple[str, ...]
    """The harness's ``sys.path``."""
    sync_calls: bool = False
    """Whether sync(2) and syncfs(2) can be forwarded to the simulated disks."""
    shared: tuple[str, ...] = ()
    """Host directories that all nodes write to directly, without an overlay."""
    secrets: dict[str, str] = {}
    """The values to mask in logs -> their names."""
    restoration: Restoration | None = None
    shared_localhost: bool = False
    log_files: tuple[str, ...] = ()
    line_patterns: tuple[str, ...] = ()
    """The lines that match these are kept, however long a log is."""
    stamp_decimals: int = 3
    shared_unix_sockets: bool = False
    limits_output: bool = True


class Program(msgspec.Struct, frozen=True):
    name: str
    """Empty if it is the node's only program."""
    command: tuple[str, ...]
    environment: dict[str, str]
    log: str
    """The name of its file in logs/."""
    terminal: bool = True


class Start(msgspec.Struct, frozen=True, tag=True):
    """Start a node. The answer is ``Started`` and later ``Exited``, or only ``Exited``."""

    node: int
    incarnation: int
    programs: tuple[Program, ...]
    files: dict[str, str]
    """The files to write into its folder first: name -> text."""
    user: int
    group: int
    boot_id: str
    isolated: bool
    root: Root | None = None
    wiped: bool = False
    """Whether the node's disk has been wiped since its last start."""

    @property
    def command(self) -> tuple[str, ...]:
        return self.programs[0].command

    @property
    def environment(self) -> dict[str, str]:
        return self.programs[0].environment


class RestartProcess(msgspec.Struct, frozen=True, tag=True):
    """Start a named program again on a node that is up. Answered like Start, with the role ``process``."""

    node: int
    incarnation: int
    program: Program


class ClockStarted(msgspec.Struct, frozen=True, tag=True):
    """Set time 0 for the timestamps in the nodes' logs."""

    started_ns: int


class ResetNetwork(msgspec.Struct, frozen=True, tag=True):
    """Give the node a new network namespace at its next start, because it has lost power."""

    node: int


class StartHelper(msgspec.Struct, frozen=True, tag=True):
    """Run a function in the clients' box. The request carries the descriptor of its queue.

    The answer is ``Started``.
    """

    number: int
    function: bytes
    """Pickled: the function, and its arguments."""


class Watch(msgspec.Struct, frozen=True, tag=True):
    """Report the log lines that match these sites (``log:`` patterns, see ``nemesis.triggers.sites``), and no others."""

    sites: list[str]


class ListSites(msgspec.Struct, frozen=True, tag=True):
    """Answer with ``SitesListed``."""


class SitesListed(msgspec.Struct, frozen=True, tag=True):
    """The log sites that the nodes have reached since the previous ``ListSites``."""

    sightings: list[Sighting]


class SiteReached(msgspec.Struct, frozen=True, tag=True):
    """A node has printed a line that matches a watched site."""

    number: int
    site: str


class Ready(msgspec.Struct, frozen=True, tag=True):
    """The setup is complete. A node's init sends it to the supervisor when its box is complete."""


class Started(msgspec.Struct, frozen=True, tag=True):
    """Sent by the process itself.

    That is a helper, a disk server, a node's init, or the parent of one of its named programs.
    """

    role: Role
    number: int
    incarnation: int
    process: str = ""


class Ended(msgspec.Struct, frozen=True, tag=True):
    """Reports the exit of a program's initial process.

    If the program has daemonized, it reports a crash or the exit of the last process. ``left`` is the number of
    processes that remain.
    """

    number: int
    incarnation: int
    code: int
    left: int
    process: str = ""


class Exited(msgspec.Struct, frozen=True, tag=True):
    """A child and all its descendants have exited.

    ``code`` is its exit code, or the negated number of the fatal signal.
    """

    role: Role
    number: int
    incarnation: int
    code: int
    process: str = ""


class LogEvent(msgspec.Struct, frozen=True, tag=True):
    """A line of a node's output matched one of the system's ``log_events``."""

    number: int
    incarnation: int
    event: str


class SentKill(msgspec.Struct, frozen=True, tag=True):
    """A program of this node is about to send SIGKILL or SIGTERM. Sent once for each incarnation."""

    number: int


class Failed(msgspec.Struct, frozen=True, tag=True):
    """A request has failed.

    ``number`` is the node whose program could not be run, or ``NO_NODE`` if the backend itself failed.
    """

    text: str
    number: int = NO_NODE
    incarnation: int = 0
    is_limit: bool = False
    """The cause lies in the node's files or its output, and not in the harness."""


Request = Setup | Start | RestartProcess | ClockStarted | ResetNetwork | StartHelper | Watch | ListSites
Notice = Ready | Started | Ended | Exited | LogEvent | Failed | SitesListed | SiteReached | SentKill
encode = msgspec.msgpack.Encoder().encode
decode_request = msgspec.msgpack.Decoder(Request).decode
decode_notice = msgspec.msgpack.Decoder(Notice).decode
