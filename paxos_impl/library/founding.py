"""Decides whether an empty directory may found a cluster. A mistyped path or a missing volume looks just the same.

Whatever makes or starts a directory leaves *records* in the library's home.

Rules
* Only an explicit act, ``--init`` or a restore, creates a directory's **parent**.
* A cluster **across machines** is founded only explicitly. Nothing that a machine remembers is reliable there: the
  machine may have been replaced, or be a container without a lasting home.
* On the **loopback interface**, the first start founds the cluster. An address with a record, in any spelling, founds
  no second one. Nor does a node that cannot write its record.
* A directory that was deleted or emptied may be used again, but not one that **another has replaced**, or whose parent
  it has. That is how a mount point looks without its volume.
* No ``Cluster`` is founded while a **restored** one waits for its first start, or while the program has one under the
  same **relative path** in another working directory.
* A test's cluster ends with its temporary directory, so that the next test can use its ports and paths.
"""

import hashlib
import ipaddress
import os
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

import msgspec

from paxos_impl.errors import SetupError
from paxos_impl.library.home import draft_of, library_home
from paxos_impl.library.identity import FILE_NAME, read_identity
lazy from paxos_impl.library.tcp.addresses import Address  # a Cluster uses this module, but nothing of TCP

_REMEDIES = (
    "If this node has run before, start it with its directory, or add --rejoin if that is lost. "
    "To found a new, empty cluster, run each node's command once with --init (in Python: init_directory)"
)
_LOCALHOST = {"localhost", "127.0.0.1", "::1"}
_RESTORED = ("restored",)

_Key = tuple[str, ...]
_Inode = tuple[int, int]
"""A device, and an inode number."""

_first_working_directory = None
with suppress(OSError):
    _first_working_directory = Path.cwd()


class _Record(msgspec.Struct, frozen=True, omit_defaults=True):
    directory: bytes
    addresses: list[str] = []
    inodes: tuple[_Inode, _Inode] | None = None
    """The directory's, and its parent's."""

    @property
    def path(self) -> Path:
        return Path(os.fsdecode(self.directory))


def check_parent(directory: Path) -> None:
    """Raises SetupError."""
    parent = directory.resolve().parent
    if not parent.exists():
        raise SetupError(
            f"cannot use the directory {directory}, because {parent} does not exist. "
            "Mount its volume, or correct the path; for a new node or cluster, create that parent"
        )


class NodeRecord:
    """What this machine remembers about the node at one address."""

    def __init__(self, cluster: str, own: Address, everyone: list[Address], directory: Path) -> None:
        self._cluster = cluster
        self._own = own
        self._everyone = everyone
        self._record = _Record(bytes(directory.resolve()), [str(address) for address in everyone])

    def check_may_found(self) -> None:
        """Raises SetupError, or OSError."""
        directory = self._record.path
        refusal = f"{directory} holds no node"
        if not all(_is_loopback(address.host) for address in self._everyone):
            raise SetupError(f"{refusal}. {_REMEDIES}")
        if earlier := self._earlier(self._own):
            raise SetupError(f"{refusal}, but {self._own} belongs to the cluster of {earlier.path}. {_REMEDIES}")
        if _was_replaced(directory):
            raise SetupError(f"{refusal}, but had one; is its volume mounted? {_REMEDIES}")
        check_parent(directory)
        try:
            with draft_of(_path_of(()), b""):
                pass
        except OSError as error:
            raise SetupError(f"{refusal}, and a new cluster cannot be recorded ({error}). {_REMEDIES}") from error

    def save(self) -> None:
        """A node with a directory runs without a record too: where none can be written, nothing is founded."""
        keys = self._keys(self._own)
        if self._record.path.is_relative_to(_temporary()):
            keys = [key for key in keys if not _is_lasting(key)]  # such as in a trial of a backup
        for key in keys:
            _write(key, self._record)
        if keys:
            _record_inodes(self._record.path)

    def save_restored(self) -> None:
        """The other nodes must be restored too. Empty, they could be the majority of a new cluster."""
        self.save()
        for address in self._everyone:
            if _is_loopback(address.host) and not self._earlier(address):
                for key in self._keys(address):
                    _write(key, self._record)

    def _keys(self, address: Address) -> list[_Key]:
        """One for each spelling; none unless the address is on the loopback interface."""
        hosts = {address.host}
        with suppress(OSError):
            hosts |= {target[0] for _, target in address.resolve()}
        if hosts & _LOCALHOST:
            hosts |= _LOCALHOST
        spellings = [Address(host, address.port) for host in sorted(hosts) if _is_loopback(host)]
        return [("node", self._cluster, str(spelling)) for spelling in spellings]

    def _earlier(self, address: Address) -> _Record | None:
        records = filter(None, map(_read, self._keys(address)))
        return next((record for record in records if not self._is_of_another_test(record)), None)

    def _is_of_another_test(self, earlier: _Record) -> bool:
        if earlier.path == self._record.path or not earlier.path.is_relative_to(_temporary()):
            return False
        has_other_nodes = not _ports(self._record) <= _ports(earlier)
        scratch = earlier.path if earlier.path.parent == _temporary() else earlier.path.parent
        return has_other_nodes or not scratch.exists()


def check_cluster_directory(given: Path) -> None:
    """Refuse to found a ``Cluster`` whose state is probably elsewhere. Raises SetupError or OSError."""
    if _holds_cluster(given):
        return
    check_parent(given)
    directory = given.resolve()
    refusal = f"{directory} holds no cluster"
    key = _key_of_program(given)
    if key and (earlier := _read(key)) and _holds_cluster(earlier.path):
        raise SetupError(
            f"{refusal}, but this program has one in {earlier.path}. Run it from the earlier working directory. "
            "To found a second cluster, give Cluster an absolute path"
        )
    if _was_replaced(directory):
        raise SetupError(
            f"{refusal}, but had one, and it or its parent is now another directory. Mount its volume. "
            f"To found a new, empty cluster, delete {_path_of(_key_of_directory(directory))}"
        )
    if restored := _restored_instead_of(directory):
        raise SetupError(
            f"{refusal}, but a backup was restored into {restored}, and never started. Use that directory. "
            f"To found a new, empty cluster, delete {_path_of(_RESTORED)}"
        )


def record_cluster(given: Path, *, is_restored: bool = False) -> None:
    directory = given.resolve()
    _record_inodes(directory)
    if key := _key_of_program(given):
        _write(key, _Record(bytes(directory)))
    if is_restored and not _is_scratch(directory):
        _write(_RESTORED, _Record(bytes(directory)))


def _restored_instead_of(directory: Path) -> Path | None:
    """The last restore's directory, unless it has been started, or belongs to another test."""
    record = _read(_RESTORED)
    if record is None:
        return None
    is_beside = record.path.is_relative_to(directory.parent) and not directory.exists()
    if record.path.is_relative_to(_temporary()) and not is_beside:
        return None
    node = read_identity(record.path / "r0")
    return record.path if node and not node.incarnation else None


def _record_inodes(directory: Path) -> None:
    if not _is_scratch(directory):
        inodes = _inode(directory), _inode(directory.parent)
        _write(_key_of_directory(directory), _Record(bytes(directory), inodes=inodes))


def _was_replaced(directory: Path) -> bool:
    earlier = _read(_key_of_directory(directory))
    if earlier is None or earlier.inodes is None:
        return False
    own, parent = earlier.inodes
    if not directory.parent.exists() or _inode(directory.parent) != parent:
        return True
    was_mount_point = own[0] != parent[0]
    return _inode(directory) != own if directory.exists() else was_mount_point


def _is_lasting(key: _Key) -> bool:
    with suppress(SetupError):
        record = _read(key)
        return record is not None and not record.path.is_relative_to(_temporary())
    return False


def _is_scratch(directory: Path) -> bool:
    """Whether it is temporary, and a record would outlast it."""
    with suppress(OSError):
        is_temporary = directory.is_relative_to(_temporary()) and directory.stat().st_dev == _temporary().stat().st_dev
        return is_temporary and not library_home().resolve().is_relative_to(_temporary())
    return True


def _key_of_directory(directory: Path) -> _Key:
    return "directory", str(directory)


def _key_of_program(given: Path) -> _Key | None:
    """None if the path does not depend on where the program was started."""
    program = getattr(sys.modules["__main__"], "__file__", None)
    if given.is_absolute() or program is None or Path.cwd() != _first_working_directory:
        return None
    return "program", str(Path(program).resolve()), str(given)


def _holds_cluster(directory: Path) -> bool:
    return any(directory.glob(f"*/{FILE_NAME}"))


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _ports(record: _Record) -> set[str]:
    return {address.rpartition(":")[2] for address in record.addresses}


def _inode(path: Path) -> _Inode:
    status = path.stat()
    return status.st_dev, status.st_ino


def _temporary() -> Path:
    return Path(tempfile.gettempdir()).resolve()


def _path_of(key: _Key) -> Path:
    return library_home() / "records" / hashlib.sha256(ascii(key).encode()).hexdigest()[:32]


def _read(key: _Key) -> _Record | None:
    """Raises SetupError if the record is damaged."""
    try:
        path = _path_of(key)
        content = path.read_bytes()
    except OSError:
        return None
    try:
        return msgspec.msgpack.decode(content, type=_Record)
    except msgspec.DecodeError as error:
        raise SetupError(f"{path} records an earlier cluster, but is damaged; delete it to found a new one") from error


def _write(key: _Key, record: _Record) -> None:
    content = msgspec.msgpack.encode(record)
    with suppress(OSError):
        path = _path_of(key)
        if not path.exists() or path.read_bytes() != content:
            with draft_of(path, content) as draft:
                draft.replace(path)
