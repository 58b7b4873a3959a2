"""The cache of line tables on disk. It is optional, and shared with other processes."""

import hashlib
import zlib
from contextlib import suppress
from functools import cache
from pathlib import Path

import msgspec

from harness.host.files import cache_directory, write_atomically

MIN_CACHED_LINES = 1000
MAX_CACHED_TABLES = 100


def table_key(content: bytes, *settings: object) -> str:
    """A hash of a program's content, and of the settings with which its table is built."""
    described = repr((_code_version(), *settings)).encode()
    return hashlib.sha256(hashlib.sha256(content).digest() + described).hexdigest()[:32]


def load_cached[Entry](key: str, kind: type[Entry]) -> Entry | None:
    try:
        return msgspec.msgpack.decode((cache_directory("lines") / key).read_bytes(), type=kind)
    except OSError, msgspec.DecodeError:
        return None


def store_cached(key: str, entry: object, lines: int) -> None:
    if lines < MIN_CACHED_LINES:
        return
    directory = cache_directory("lines")
    with suppress(OSError):
        directory.mkdir(parents=True, exist_ok=True)
        newest_first = sorted(directory.iterdir(), key=lambda path: -path.stat().st_mtime)
        for old in newest_first[MAX_CACHED_TABLES:]:
            old.unlink()
        write_atomically(directory / key, msgspec.msgpack.encode(entry))


@cache
def _code_version() -> int:
    """A change to this package invalidates the cache."""
    return zlib.crc32(b"".join(path.read_bytes() for path in sorted(Path(__file__).parent.rglob("*.py"))))
