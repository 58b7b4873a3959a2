"""The copies of a build's files, and the list of them that all workers share.

A file is *used* once a run has opened it, or if the plan names it. The small files of the user's project are copied
before that, as spares: by the time a run first opens one, the user may have changed it.
"""

import fcntl
import hashlib
import os
import shutil
import stat
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from copy import copy
from functools import lru_cache
from pathlib import Path

import msgspec

from harness.backends.restored_files import Original, link_target, links_and_target
from harness.backends.restoring_mounts import copy_with_owner
from harness.host.files import write_atomically
from harness.programs.virtual.fingerprint import file_hashes
from harness.record.campaign_database import DATABASE
from harness.record.store import LATEST

MAX_BYTES = 4 << 30
FREE_SPACE_SHARE = 0.1
"""No copy takes more than this share of the free space."""
MAX_SPARES = 1000
MAX_SPARE_BYTES = 32 << 20
MAX_CHANGES = 20
NO_ROOM = "there was no room for a copy"
OWN_CODE = "it is part of the harness"
DISTANT = "the worker is on another machine"
TOO_LATE = "it changed before a run first opened it"
_LIST = "pins.msgpack"
_CHANGES = "changes.json"
_NEVER_SPARES = ("__pycache__", "node_modules")

Stamp = tuple[int, ...]
"""Differs whenever a file was written to or replaced. It is empty if there is no such file."""


def stamp_of(path: str) -> Stamp:
    try:
        status = os.lstat(path)
    except OSError, ValueError:
        return ()
    if not stat.S_ISREG(status.st_mode) and not stat.S_ISLNK(status.st_mode):
        return ()
    return status.st_ctime_ns, status.st_mtime_ns, status.st_size, status.st_ino, status.st_nlink


def changed_ns(stamp: Stamp) -> int:
    return stamp[0]


def is_relinked(before: Stamp, after: Stamp) -> bool:
    """Whether the stamps differ only as they do when a file gains or loses a hard link."""
    if not before or not after:
        return False
    _, *version_before, links_before = before
    _, *version_after, links_after = after
    return version_before == version_after and links_before != links_after


class Pin(msgspec.Struct, array_like=True):
    stamp: Stamp
    original: Original = Original()
    digest: str = ""
    obstacle: str = ""
    """Why the file cannot be restored, if so."""
    is_used: bool = False

    def matches(self, stamp: Stamp) -> bool:
        """Whether a file with this stamp is the pinned one."""
        return stamp == self.stamp and self.obstacle != TOO_LATE

    def differs_from(self, path: str) -> bool:
        """Whether the host now has other content there."""
        if self.matches(stamp_of(path)):
            return False
        if self.original.link:
            return link_target(path) != self.original.link
        return not self.digest or file_hashes([path]).get(path) != self.digest

    def was_written(self, path: str, since: Stamp, now: Stamp) -> bool:
        """Whether the file may have been written between these two stamps, even if its content is the same again."""
        if is_relinked(since, now):
            return self.differs_from(path)
        return now != since


class PinList(msgspec.Struct):
    directory: str
    """Where the copies are; empty on a worker that cannot reach them."""
    started_ns: int
    pins: dict[str, Pin] = {}
    """By real path."""
    names: set[str] = set()
    """The paths, as runs have opened them, whose links and targets are pinned."""
    listed: set[str] = set()
    """The directories of which every file has a pin."""
    changes: list[str] = []
    """The first few used files whose content has changed on the host."""
    copied_bytes: int = 0

    def originals(self) -> dict[str, Original]:
        return {path: pin.original for path, pin in self.pins.items() if not pin.obstacle}

    def use(self, names: Iterable[str], run_began_ns: int) -> None:
        """Pin the files and links that these paths lead to. Files that are newer than the run are left for the next."""
        originals = self.originals()
        for name in sorted(filter(str.isprintable, set(names) - self.names)):
            results = [self._use(path, run_began_ns) for path in links_and_target(name, originals)]
            if all(results):
                self.names.add(name)

    def _use(self, path: str, run_began_ns: int) -> bool:
        """Returns whether the path has a pin."""
        pin = self.pins.get(path)
        stamp = stamp_of(path)
        if pin is None:
            if not stamp or changed_ns(stamp) >= run_began_ns:
                return False
            is_from_later_build = self.changes and changed_ns(stamp) > self.started_ns
            pin = self._late_pin(path, stamp) if is_from_later_build else self._copy(path)
        elif not pin.is_used and pin.obstacle:  # it was too large for a spare
            is_original = stamp == pin.stamp or is_relinked(pin.stamp, stamp)
            pin = self._copy(path) if is_original else Pin(pin.stamp, obstacle=TOO_LATE)
        pin.is_used = True
        self.pins[path] = pin
        return True

    def _late_pin(self, path: str, stamp: Stamp) -> Pin:
        did_not_exist = str(Path(path).parent) in self.listed
        return Pin(()) if did_not_exist else Pin(stamp, obstacle=TOO_LATE)

    def watch(self, paths: Iterable[str], obstacle: str) -> None:
        """Notice changes to these files, without copying them."""
        for path, digest in file_hashes(paths).items():
            self.pins[path] = Pin(stamp_of(path), digest=digest, obstacle=obstacle, is_used=True)

    def add_spares(self, folders: Iterable[Path], scratch: Path) -> None:
        """Copy the files nearest to the top of these folders, within the bounds for spares."""
        limit_bytes = self.copied_bytes + MAX_SPARE_BYTES
        entries_left = MAX_SPARES
        waiting = deque(map(str, folders))
        while waiting and entries_left > 0:
            folder = waiting.popleft()
            entries = [] if folder in self.listed else _entries(folder, scratch)
            if not entries or len(entries) > entries_left:
                continue
            entries_left -= len(entries)
            self.listed.add(folder)
            for entry in entries:
                if not entry.is_dir(follow_symlinks=False):
                    self._add_spare(entry, limit_bytes)
                elif not entry.name.startswith(".") and entry.name not in _NEVER_SPARES:
                    waiting.append(entry.path)

    def _add_spare(self, entry: os.DirEntry[str], limit_bytes: int) -> None:
        if entry.path in self.pins or not (stamp := stamp_of(entry.path)):
            return
        _changed_ns, _modified_ns, size, _inode, _links = stamp
        is_wanted = self.copied_bytes + size <= limit_bytes and not entry.name.startswith(".")
        self.pins[entry.path] = self._copy(entry.path) if is_wanted else Pin(stamp, obstacle=NO_ROOM)

    def _copy(self, path: str) -> Pin:
        stamp = stamp_of(path)
        if link := link_target(path):
            return Pin(stamp, Original(link=link), obstacle="" if self.directory else DISTANT)
        copy = Path(self.directory, hashlib.sha256(os.fsencode(path)).hexdigest())
        obstacle = self._write_copy(Path(path), copy) if self.directory else DISTANT
        digest = file_hashes([path]).get(path, "")  # of the original, because each run needs that one too
        if not obstacle and stamp_of(path) != stamp:
            obstacle = "it changed while it was copied"
        return Pin(stamp, Original("" if obstacle else str(copy)), digest, obstacle)

    def _write_copy(self, path: Path, copy: Path) -> str:
        """Returns an error message, or ""."""
        try:
            size = path.stat().st_size
            if size > min(MAX_BYTES - self.copied_bytes, FREE_SPACE_SHARE * shutil.disk_usage(copy.parent).free):
                return NO_ROOM
            copy_with_owner(path, copy)
        except OSError as error:
            copy.unlink(missing_ok=True)
            return f"it could not be copied: {error.strerror}"
        self.copied_bytes += size
        return ""

    def note_changes(self, paths: Iterable[str]) -> bool:
        """Returns whether that has added any."""
        before = len(self.changes)
        self.changes = list(dict.fromkeys((*self.changes, *paths)))[:MAX_CHANGES]
        return len(self.changes) > before


def _entries(folder: str, scratch: Path) -> list[os.DirEntry[str]]:
    """Empty for a directory that holds runs or installed packages."""
    if Path(folder) == scratch or os.path.exists(f"{folder}/pyvenv.cfg"):  # noqa: PTH110
        return []
    try:
        with os.scandir(folder) as found:
            entries = sorted(found, key=lambda entry: entry.name)
    except OSError:
        return []
    names = {entry.name for entry in entries}
    is_record = "env.json" in names and not names.isdisjoint(("plan.json", DATABASE))
    is_store = any(entry.name == LATEST and entry.is_symlink() for entry in entries)
    return [] if is_record or is_store else [entry for entry in entries if entry.path.isprintable()]


_unshared: dict[str, PinList] = {}
"""The lists of this process, by directory, if it cannot reach the shared ones."""


def _decoded(data: bytes) -> PinList:
    return msgspec.msgpack.decode(data, type=PinList)


_decoded_once = lru_cache(maxsize=1)(_decoded)
"""The list has thousands of pins, and few runs add one."""


class Pins(msgspec.Struct, frozen=True):
    """The handle on a list of pins. It can be sent to workers."""

    directory: str

    def create(self) -> PinList:
        """Raises OSError."""
        Path(self.directory).mkdir(mode=0o700)
        return PinList(self.directory, time.time_ns())

    def read(self) -> PinList:
        """Readings of the same list share their pins, so change those only within ``updating``."""
        return self._read(lambda data: copy(_decoded_once(data)))

    def _read(self, decode: Callable[[bytes], PinList]) -> PinList:
        try:
            return decode(Path(self.directory, _LIST).read_bytes())
        except OSError:
            return _unshared.setdefault(self.directory, PinList("", time.time_ns()))

    def write(self, pins: PinList) -> None:
        """On a full disk the list stays as it is, and a later run adds the files again."""
        if pins.directory:
            with suppress(OSError):
                write_atomically(Path(self.directory, _LIST), msgspec.msgpack.encode(pins))
                write_atomically(Path(self.directory, _CHANGES), msgspec.json.encode(pins.changes))

    @contextmanager
    def updating(self) -> Iterator[PinList]:
        """Yield the list under a lock, and then store it."""
        with _locked(self.directory) if Path(self.directory).is_dir() else nullcontext():
            pins = self._read(_decoded)
            yield pins
            self.write(pins)

    def changes(self) -> tuple[str, ...]:
        """``PinList.changes``, without the cost of reading the list."""
        try:
            return msgspec.json.decode(Path(self.directory, _CHANGES).read_bytes(), type=tuple[str, ...])
        except OSError:
            return ()

    def remove(self) -> None:
        _unshared.pop(self.directory, None)
        shutil.rmtree(self.directory, ignore_errors=True)


@contextmanager
def _locked(directory: str) -> Iterator[None]:
    fd = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)
