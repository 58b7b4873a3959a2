"""The files of a disk as data, with their modes, simulated owners and links. Their times are not kept."""

import os
import stat
from collections.abc import Iterable, Iterator
from pathlib import Path

import msgspec

from harness.backends.disk_model.ranges import written_ranges
from harness.programs.virtual.kernel.file_metadata import FileId
from harness.programs.virtual.kernel.identity import Owner

_ZEROS = bytes(1 << 16)


class Entry(msgspec.Struct, array_like=True):
    path: bytes
    """Relative to the top directory, which is the first entry."""
    mode: int
    owner: Owner | None
    size: int = 0
    blocks: dict[int, bytes] = {}
    """The data at each offset. The rest of the file is zeros."""
    target: bytes = b""
    """The target of a symbolic link."""
    same_as: bytes = b""
    """For a hard link: the path of an earlier entry."""


def read_contents(top: Path, owners: dict[FileId, Owner]) -> Iterator[Entry]:
    """A directory comes before its entries."""
    first_names: dict[int, bytes] = {}
    waiting = [top]
    while waiting:
        path = waiting.pop()
        status = path.lstat()
        entry = Entry(bytes(path.relative_to(top)), status.st_mode, owners.get((status.st_dev, status.st_ino)))
        if status.st_ino in first_names:
            entry.same_as = first_names[status.st_ino]
        elif stat.S_ISDIR(entry.mode):
            waiting += sorted(path.iterdir(), reverse=True)
        elif stat.S_ISLNK(entry.mode):
            entry.target = os.readlink(bytes(path))  # noqa: PTH115
        elif stat.S_ISREG(entry.mode):
            entry.size = status.st_size
            entry.blocks = dict(_blocks(path, entry.size))
        first_names.setdefault(status.st_ino, entry.path)
        yield entry


def _blocks(path: Path, size: int) -> Iterator[tuple[int, bytes]]:
    with path.open("rb", buffering=0) as file:
        for start, end in written_ranges(file.fileno(), size):
            for offset in range(start, end, len(_ZEROS)):
                block = os.pread(file.fileno(), min(len(_ZEROS), end - offset), offset)
                if block != _ZEROS:
                    yield offset, block


def write_contents(entries: Iterable[Entry], top: Path, owners: dict[FileId, Owner]) -> None:
    """Fill the empty directory ``top``, and add to ``owners``."""
    modes = {}
    for entry in entries:
        path = top / os.fsdecode(entry.path)
        _create(entry, path, top)
        if not stat.S_ISLNK(entry.mode):
            modes[path] = stat.S_IMODE(entry.mode)
        if entry.owner is not None:
            status = path.lstat()
            owners[status.st_dev, status.st_ino] = entry.owner
    for path, mode in reversed(modes.items()):  # last, because a directory may be read-only
        path.chmod(mode)


def _create(entry: Entry, path: Path, top: Path) -> None:
    if entry.same_as:
        os.link(top / os.fsdecode(entry.same_as), path, follow_symlinks=False)
    elif stat.S_ISDIR(entry.mode):
        path.mkdir(exist_ok=True)
    elif stat.S_ISLNK(entry.mode):
        path.symlink_to(os.fsdecode(entry.target))
    elif stat.S_ISREG(entry.mode):
        with path.open("xb") as file:
            for offset, block in entry.blocks.items():
                file.seek(offset)
                file.write(block)
            file.truncate(entry.size)
    else:
        os.mknod(path, entry.mode)
