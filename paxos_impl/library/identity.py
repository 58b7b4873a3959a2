"""Identity: the file in a node's directory that says whose directory it is, and how often the node has started.

It also lists the directory (*disk*) and the start with which each peer was last seen. A peer that returns with another
directory, or an old copy, has forgotten its promises, and must not vote until it has been readmitted (``marker.py``).
"""

import fcntl
import os
import secrets
import time
import zlib
from pathlib import Path

import msgspec

from paxos_impl.errors import SetupError
from paxos_impl.library.descriptors import once_released
from paxos_impl.storage.marker import FIRST_MARKER

FILE_NAME = ".identity"
LOCAL_CLUSTER = "local"
_STARTS_KEPT = 16
_NEW_FILE_NAME = ".identity.new"
_ALLOWED_IN_NEW_DIRECTORY = {FIRST_MARKER, _NEW_FILE_NAME, "lost+found"}


class Identity(msgspec.Struct):
    cluster: str
    agent: str
    agents: list[str]
    """The agents with which the cluster was created."""
    disk: str
    """A random name of this directory."""
    rejoined: bool
    """Whether this directory replaces one that was lost."""
    incarnation: int
    peer_disks: dict[str, str] = {}
    version: int = 1
    origin: str | None = ""
    """Names the restore that made the cluster; empty if none did. None until a node that joins has met a peer."""
    addresses: list[str] = []
    """The roster (``tcp/roster.py``)."""
    starts: dict[int, str] = {}
    """Incarnation -> a random name of that start. A copy of the directory gives the same number another name."""
    peer_starts: dict[str, tuple[int, str]] = {}
    first_disks: dict[str, str] = {}
    refusal: str = ""
    """Why the peers have refused this directory for good."""
    aliases: list[str] | None = None
    """The addresses through which the node joined that are not in the roster, such as a proxy's. None if unknown."""

    def founding_disks(self) -> dict[str, str]:
        """The directories with which the cluster was created, as far as known. They tell clusters of one name apart."""
        return self.first_disks if self.rejoined else self.first_disks | {self.agent: self.disk}


def are_strangers(founding_disks: dict[str, str], others: dict[str, str]) -> bool:
    known_to_both = founding_disks.keys() & others.keys()
    return bool(known_to_both) and all(founding_disks[name] != others[name] for name in known_to_both)


def read_identity(directory: Path) -> Identity | None:
    """Returns None for a new directory. Raises SetupError."""
    path = directory / FILE_NAME
    if not path.exists():
        return None
    checksum, _, content = path.read_bytes().partition(b" ")
    if checksum != b"%08x" % zlib.crc32(content):
        raise SetupError(f"{path} is damaged; empty {directory}, and let the node rejoin its cluster")
    return msgspec.json.decode(content, type=Identity)


def write_identity(directory: Path, identity: Identity) -> None:
    """Replace the file atomically and durably."""
    content = msgspec.json.encode(identity) + b"\n"
    with (directory / _NEW_FILE_NAME).open("wb") as file:
        os.fchmod(file.fileno(), 0o600)
        file.write(b"%08x " % zlib.crc32(content) + content)
        file.flush()
        os.fsync(file.fileno())
    (directory / _NEW_FILE_NAME).replace(directory / FILE_NAME)
    sync_directory(directory)


def open_identity(directory: Path, cluster: str, agent: str, agents: list[str], rejoin: bool) -> Identity:
    """Check that the directory belongs to this agent, or prepare an empty one. Raises SetupError or OSError.

    With ``rejoin``, an empty directory means that the agent has lost its data.
    """
    identity = read_identity(directory) or _create(directory, cluster, agent, agents, rejoin)
    if (identity.cluster, identity.agent, identity.agents) != (cluster, agent, agents):
        raise SetupError(
            f"{directory} belongs to {identity.agent} of the cluster {identity.cluster!r} ({', '.join(identity.agents)}), "
            f"not to {agent} of {cluster!r} ({', '.join(agents)}); use the earlier arguments, or another directory"
        )
    if identity.refusal:
        raise SetupError(f"{directory} was refused: {identity.refusal}")
    return identity


def begin_incarnation(directory: Path, identity: Identity) -> int:
    identity.incarnation += 1
    identity.starts[identity.incarnation] = secrets.token_hex(4)
    identity.starts = dict(sorted(identity.starts.items())[-_STARTS_KEPT:])
    write_identity(directory, identity)
    return identity.incarnation


def skip_incarnations(directory: Path, identity: Identity, last: int) -> None:
    """Let the next start follow that incarnation, as a node that has forgotten everything before it."""
    (directory / f"marker-{last + 1}").touch(0o600)
    sync_directory(directory)
    identity.incarnation = last


def _create(directory: Path, cluster: str, agent: str, agents: list[str], rejoin: bool) -> Identity:
    make_directory(directory)
    others = sorted(path.name for path in directory.iterdir() if path.name not in _ALLOWED_IN_NEW_DIRECTORY)
    if others:
        raise SetupError(f"{directory} has no {FILE_NAME}, but holds {others[0]}; use an empty directory")
    if rejoin:
        (directory / FIRST_MARKER).unlink(missing_ok=True)
    else:
        (directory / FIRST_MARKER).touch(0o600)
    sync_directory(directory)
    # The count of starts was lost with the directory. The clock gives a number above all earlier ones.
    incarnation = int(time.time()) if rejoin else 0
    origin = "" if agent in agents and not rejoin else None
    identity = Identity(cluster, agent, agents, secrets.token_hex(8), rejoin, incarnation, origin=origin)
    write_identity(directory, identity)
    return identity


def make_directory(directory: Path, mode: int = 0o777) -> None:
    """Create a directory and its parents, durably."""
    missing = [path for path in (directory, *directory.parents) if not path.exists()]
    for path in reversed(missing):
        path.mkdir(mode, exist_ok=True)
        sync_directory(path.parent)


def sync_directory(directory: Path) -> None:
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


class DirectoryLock:
    """Keeps other nodes and clusters out of a directory until it is closed. Raises SetupError."""

    def __init__(self, directory: Path) -> None:
        self._fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            once_released(lambda: fcntl.flock(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB))
        except BlockingIOError:
            os.close(self._fd)
            raise SetupError(f"{directory} is in use; stop the node or cluster that has it, or use another") from None

    def close(self) -> None:
        fcntl.flock(self._fd, fcntl.LOCK_UN)  # closing is not enough, because forked processes share the lock
        os.close(self._fd)
