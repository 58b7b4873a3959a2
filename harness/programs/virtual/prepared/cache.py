"""The cache of prepared disks. It is optional, shared with other processes, and private: a disk may hold passwords."""

import hashlib
import os
import stat
import zlib
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path

import msgspec

from harness.backends.restored_files import RESTORATION, as_restored
from harness.host.files import cache_directory, write_atomically
from harness.programs.virtual.prepared.contents import Entry

MAX_BYTES = 1 << 30
MAX_DISKS = 20
_CHECKSUM_BYTES = 4


class Prepared(msgspec.Struct, frozen=True):
    contents: list[Entry] | None
    """None if the node cannot be prepared alone."""
    consulted: dict[bytes, bool]
    """The paths of the host on which this result depends -> whether they were opened, and not just looked up."""
    programs: list[bytes]
    opened: list[bytes]
    """Both are added to the run's facts of these names."""


def key_of(*inputs: object) -> str:
    restoration = RESTORATION.get()
    restored = sorted(restoration.files) if restoration else []
    return hashlib.sha256(ascii((_code_version(), restored, inputs)).encode()).hexdigest()


def load(key: str) -> Prepared | None:
    """None if the entry is missing or damaged, or if one of the files that it depends on has changed."""
    try:
        file = _directory() / key
        data = memoryview(file.read_bytes())
        if data[:_CHECKSUM_BYTES] != _checksum(data[_CHECKSUM_BYTES:]):
            return None
        versions, prepared = msgspec.msgpack.decode(data[_CHECKSUM_BYTES:], type=tuple[list[str], Prepared])
    except OSError, msgspec.DecodeError:
        return None
    if versions != [version for version, _ in _versions(prepared.consulted)]:
        return None
    with suppress(OSError):
        os.utime(file)
    return prepared


def store(key: str, prepared: Prepared, began_ns: int) -> None:
    """Stores nothing if a file has changed since ``began_ns``, because the node may have read either version."""
    versions = _versions(prepared.consulted)
    if any(changed_ns >= began_ns for _, changed_ns in versions):
        return
    data = msgspec.msgpack.encode(([version for version, _ in versions], prepared))
    with suppress(OSError):
        directory = _directory()
        write_atomically(directory / key, _checksum(data) + data)
        _evict(directory)


def _directory() -> Path:
    """Raises OSError."""
    directory = cache_directory("disks")
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    status = directory.stat()
    if status.st_uid != os.getuid():
        raise PermissionError(f"{directory} belongs to another user")
    if status.st_mode & 0o077:
        directory.chmod(0o700)
    return directory


def _evict(directory: Path) -> None:
    total_bytes = 0
    newest_first = sorted(directory.iterdir(), key=lambda file: -file.stat().st_mtime_ns)
    for position, file in enumerate(newest_first):
        total_bytes += file.stat().st_size
        if position >= MAX_DISKS or total_bytes > MAX_BYTES:
            file.unlink()


def _checksum(data: bytes | memoryview) -> bytes:
    return zlib.crc32(data).to_bytes(_CHECKSUM_BYTES)


def _versions(consulted: Mapping[bytes, bool]) -> list[tuple[str, int]]:
    return [_version(as_restored(os.fsdecode(path)), was_opened) for path, was_opened in consulted.items()]


def _version(path: str, was_opened: bool) -> tuple[str, int]:
    """A text that changes with what a program can have learned about the path, and when that last happened."""
    try:
        status = os.stat(path)  # noqa: PTH116
        if not stat.S_ISDIR(status.st_mode):
            return f"{status.st_ino} {status.st_size} {status.st_ctime_ns}", status.st_ctime_ns
        if was_opened:
            return ascii(sorted(os.listdir(path))), status.st_ctime_ns  # noqa: PTH208
    except OSError:
        return "missing", 0
    return "directory", 0


@cache
def _code_version() -> int:
    """A change to the simulation may change what the same commands produce."""
    package = Path(__file__).parents[3]
    sources = [*package.glob("backends/**/*.py"), *package.glob("programs/virtual/**/*.py")]
    return zlib.crc32(b"".join(path.read_bytes() for path in sorted(sources)))
