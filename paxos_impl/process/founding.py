"""Decides whether an empty directory may found a cluster. A mistyped path or a missing volume looks just the same.

Rules
* A cluster **across machines** is founded only explicitly, with ``--init``. Nothing that a machine remembers is
  reliable there: the machine may have been replaced, or be a container without a lasting home.
* On the **loopback interface**, the first start founds the cluster. Each start leaves a *record* in the library's home,
  and an address with a record founds no second cluster. Nor does a node that cannot write its record.
* A test's cluster ends with its temporary directory, so that the next test can use its ports.
* A program that gives ``Cluster`` a **relative path** does not start afresh in another working directory.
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
from paxos_impl.process.home import draft_of, library_home
from paxos_impl.process.identity import FILE_NAME
lazy from paxos_impl.process.tcp.addresses import Address  # a Cluster uses this module, but nothing of TCP

_REMEDIES = (
    "If this node has run before, start it with its directory, or add --rejoin if that is lost. "
    "To found a new, empty cluster, run each node's command once with --init (in Python: init_directory)"
)

_first_working_directory = None
with suppress(OSError):
    _first_working_directory = Path.cwd()


class _Record(msgspec.Struct, frozen=True):
    directory: bytes
    addresses: list[str] = []

    @property
    def path(self) -> Path:
        return Path(os.fsdecode(self.directory))


class NodeRecord:
    """What this machine remembers about the node at one address."""

    def __init__(self, cluster: str, own: Address, everyone: list[Address], directory: Path) -> None:
        self._key = ("node", cluster, str(own))
        self._own = own
        self._record = _Record(bytes(directory), [str(address) for address in everyone])
        self._is_local = all(map(_is_loopback, everyone))

    def check_may_found(self) -> None:
        """Raises SetupError, or OSError."""
        refusal = f"{self._record.path} holds no node"
        if not self._is_local:
            raise SetupError(f"{refusal}. {_REMEDIES}")
        earlier = _read(self._key)
        if earlier and not self._is_of_another_test(earlier):
            raise SetupError(f"{refusal}, but {self._own} has run before, in {earlier.path}. {_REMEDIES}")
        try:
            with draft_of(_path_of(self._key), b""):
                pass
        except OSError as error:
            raise SetupError(f"{refusal}, and a new cluster cannot be recorded ({error}). {_REMEDIES}") from error

    def save(self) -> None:
        """A node with a directory runs without a record too: where none can be written, nothing is founded."""
        if self._is_local:
            with suppress(OSError):
                _write(self._key, self._record)

    def _is_of_another_test(self, earlier: _Record) -> bool:
        temporary = Path(tempfile.gettempdir())
        if earlier.path == self._record.path or not earlier.path.is_relative_to(temporary):
            return False
        has_other_nodes = not set(self._record.addresses) <= set(earlier.addresses)
        scratch = earlier.path if earlier.path.parent == temporary else earlier.path.parent
        return has_other_nodes or not scratch.exists()


def check_working_directory(given: Path) -> None:
    """Refuse a ``Cluster``'s relative path if this program has its cluster elsewhere. Raises SetupError or OSError."""
    key = _key_of_program(given)
    if key is None or _holds_cluster(given):
        return
    earlier = _read(key)
    if earlier and _holds_cluster(earlier.path):
        raise SetupError(
            f"{given.absolute()} holds no cluster, but this program has one in {earlier.path}. Run it from the earlier "
            "working directory. To found a second cluster, give Cluster an absolute path"
        )


def record_working_directory(given: Path) -> None:
    if key := _key_of_program(given):
        with suppress(OSError):
            _write(key, _Record(bytes(given.absolute())))


def _key_of_program(given: Path) -> tuple[str, ...] | None:
    """None if the path does not depend on where the program was started."""
    program = getattr(sys.modules["__main__"], "__file__", None)
    if given.is_absolute() or program is None or Path.cwd() != _first_working_directory:
        return None
    return "program", str(Path(program).resolve()), str(given)


def _holds_cluster(directory: Path) -> bool:
    return any(directory.glob(f"*/{FILE_NAME}"))


def _is_loopback(address: Address) -> bool:
    try:
        return ipaddress.ip_address(address.host).is_loopback
    except ValueError:
        return address.host == "localhost"


def _path_of(key: tuple[str, ...]) -> Path:
    return library_home() / "records" / hashlib.sha256(ascii(key).encode()).hexdigest()[:32]


def _read(key: tuple[str, ...]) -> _Record | None:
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


def _write(key: tuple[str, ...], record: _Record) -> None:
    path = _path_of(key)
    content = msgspec.msgpack.encode(record)
    if not path.exists() or path.read_bytes() != content:
        with draft_of(path, content) as draft:
            draft.replace(path)
