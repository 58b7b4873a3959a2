"""The file operations of a virtual-time run. The shrinker uses them to anchor a timed fault to the step before it."""

from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

import msgspec

FILE = Path("trace", "files.msgpack")
MAX_OPERATIONS = 30_000
"""Only this many of a node's last operations are kept."""


class FileOperation(NamedTuple):
    time_ns: int
    """On the record's clock."""
    node: str
    operation: str
    paths: tuple[str, ...]


OperationRow = tuple[int, str, str, tuple[str, ...]]
"""A ``FileOperation`` as a plain tuple, which is cheaper to make."""


def write_file_operations(directory: Path, operations: Iterable[OperationRow]) -> None:
    printable = [operation for operation in operations if "".join(operation[-1]).isprintable()]
    (directory / FILE).write_bytes(msgspec.msgpack.encode(printable))


def read_file_operations(directory: Path) -> list[FileOperation]:
    """Empty if the run has recorded none."""
    try:
        return msgspec.msgpack.decode((directory / FILE).read_bytes(), type=list[FileOperation])
    except OSError, msgspec.DecodeError:
        return []
