"""The simulated disk of one agent: files that lose their unsynced data in a power cut.

Injects:
* loss of unsynced bytes: all, a suffix, or a suffix replaced by garbage;
* loss of random unsynced writes or 512-byte sectors, which then read as their old content or as zeros;
* loss of a suffix of the unsynced directory changes, and loss of an unsynced truncation, even if appends followed it;
* a flipped bit in synced data, the loss of everything, a full disk (an append writes half),
  and a failed sync (data lost).

A sync takes time, and does not cover what is appended while it runs. Does not inject: reordered directory changes, lost
synced data, or wrong data from a read. The *marker* is a small file with which a node detects that it has lost durable
data.
"""

import errno
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from harness.backends.disk_model.unsynced import GARBAGE_BYTES_MAX, SECTOR_BYTES
from harness.paxos.backends.newest_record import newest_record
from paxos_impl.storage.marker import FIRST_MARKER, is_marker

UNSYNCED_MODES = ("lost", "torn", "garbled", "scattered", "kept")

SYNCS_TO_SETTLE = 3
"""Synced bytes count as settled after this many further syncs of their file.

The later records prove that they were durable.
"""


class _File:
    __slots__ = ("data", "durable", "durable_before", "truncated_to", "untruncated", "writes")

    def __init__(self) -> None:
        self.data = bytearray()
        self.durable = 0
        """Bytes that survive a power cut."""
        self.untruncated: bytes | None = None
        """The file's content before an unsynced truncation; None if there is no such truncation."""
        self.truncated_to = 0
        """The shortest length to which the file was truncated since the last sync."""
        self.writes: list[int] = []
        """The end offset of each unsynced write."""
        self.durable_before: deque[int] = deque([0] * SYNCS_TO_SETTLE, SYNCS_TO_SETTLE)
        """The value of ``durable`` before each of the last ``SYNCS_TO_SETTLE`` syncs."""

    @property
    def settled(self) -> int:
        """The length of the prefix that a fault may corrupt. Damage in newer bytes would look like a torn tail."""
        return min(self.durable_before[0], self.durable)


_NameChange = tuple[str, str, _File]
"""(old name, new name, file). The old name is empty for a new file, and the new name for a removed one."""


class SimulatedDisk:
    """Implements ``paxos_impl.storage.files.Files``."""

    def __init__(self) -> None:
        self.files: dict[str, _File] = {}
        self.full = False
        self.fail_next_sync = False
        self.on_append: Callable[[], None] | None = None
        """Called after bytes were appended, before anything else happens, so that a trigger can fire there."""
        self.appended_bytes = 0
        self.sync_calls = 0
        """The number of syncs of a file or of the directory."""
        self.name_syncs = 0
        """The number of syncs that made a directory change durable.

        Each of them changed which files a power cut would leave.
        """
        self._durable_names: dict[str, _File] = {}
        """The directory as a power cut would leave it. With ``_directory_changes`` applied, it equals ``files``."""
        self._directory_changes: list[_NameChange] = []
        self._syncing: list[tuple[_File, int]] = []
        """The files that the running sync covers, each with its size when the sync began."""
        self._syncing_changes = 0
        """How many of the directory changes it covers."""

    def initialise(self) -> None:
        """Initialise the disk for a new cluster, with the first marker file."""
        self.files[FIRST_MARKER] = self._durable_names[FIRST_MARKER] = _File()

    # -- the file port -------------------------------------------------------------------------------------------------

    def names(self) -> list[str]:
        return sorted(self.files)

    def read(self, name: str) -> bytes:
        return bytes(self.files[name].data)

    def create(self, name: str) -> None:
        self._check_space()
        self.files[name] = made = _File()
        self._directory_changes.append(("", name, made))

    def append(self, name: str, data: bytes) -> None:
        file = self.files[name]
        if self.full:
            file.data += data[: len(data) // 2]
            self._check_space()
        file.data += data
        file.writes.append(len(file.data))
        # The marker is neither counted nor a trigger point, because no message relies on it.
        if name[0] == "m":  # a faster ``is_marker``: no other file's name begins so
            return
        self.appended_bytes += len(data)
        if self.on_append is not None:
            self.on_append()

    def truncate(self, name: str, size: int) -> None:
        file = self.files[name]
        if file.untruncated is None:
            file.untruncated = bytes(file.data)
            file.truncated_to = size
        file.truncated_to = min(file.truncated_to, size)
        file.writes = [end for end in file.writes if end < size]
        del file.data[size:]
        file.durable = min(file.durable, size)

    def rename(self, old: str, new: str) -> None:
        self.files[new] = file = self.files.pop(old)
        self._directory_changes.append((old, new, file))

    def remove(self, name: str) -> None:
        self._directory_changes.append((name, "", self.files.pop(name)))

    def sync(self, name: str) -> None:
        self.sync_calls += 1
        file = self.files[name]
        self._syncing.append((file, len(file.data)))

    def sync_directory(self) -> None:
        self.sync_calls += 1
        self._syncing_changes = len(self._directory_changes)

    # -- called by the simulator ---------------------------------------------------------------------------------------

    @property
    def is_syncing(self) -> bool:
        return bool(self._syncing or self._syncing_changes)

    def end_sync(self) -> None:
        """Finish the running sync. If a fault makes it fail, its bytes are lost and OSError is raised."""
        syncing = self._syncing
        self._syncing = []
        changes = self._syncing_changes
        self._syncing_changes = 0
        if self.fail_next_sync:
            self.fail_next_sync = False
            for file, _ in syncing:
                del file.data[file.durable :]
            raise OSError(errno.EIO, "input/output error (injected)")
        for file, size in syncing:
            file.untruncated = None
            durable = size if size <= len(file.data) else len(file.data)
            if durable > file.durable:
                file.durable_before.append(file.durable)
                file.durable = durable
                if file.writes == [durable]:  # a fast path for the usual case: one write per sync
                    file.writes = []
                else:
                    file.writes = [end for end in file.writes if end > durable]
        if changes:
            self._persist_names(changes)
            self.name_syncs += 1

    def _persist_names(self, count: int) -> None:
        """Make the oldest ``count`` directory changes durable."""
        for old, new, file in self._directory_changes[:count]:
            self._durable_names.pop(old, None)
            if new:
                self._durable_names[new] = file
        del self._directory_changes[:count]

    def after_power_cut(self) -> SimulatedDisk:
        """Return a copy that holds only what is durable. This disk is not changed."""
        left = SimulatedDisk()
        for name, file in self._durable_names.items():
            left.files[name] = left._durable_names[name] = copy = _File()
            copy.data = file.data[: file.durable]
            if file.untruncated is not None:
                copy.data += file.untruncated[len(copy.data) :]
            copy.durable = len(copy.data)
        return left

    def power_cut(self, mode: str, draw: Callable[[], float]) -> dict[str, int]:
        """Lose what was not synced, as ``mode`` says; returns counts for the evidence."""
        unsynced = sum(len(file.data) - file.durable for name, file in self.files.items() if not is_marker(name))
        kept_changes = _surviving(len(self._directory_changes), mode, draw)
        lost_changes = len(self._directory_changes) - kept_changes
        self._persist_names(kept_changes)
        lost = garbled = 0
        # The marker comes last, so that it does not shift the random draws for the log's files.
        for name in sorted(self._durable_names, key=is_marker):
            loss = _lose_unsynced(self._durable_names[name], mode, draw)
            garbled += loss.garbled_bytes
            if not is_marker(name):
                lost += loss.lost_bytes
        self.files = dict(self._durable_names)
        self._directory_changes = []
        self.process_died()
        return {
            "unsynced_bytes": unsynced, "lost_bytes": lost, "garbled_bytes": garbled, "lost_names": lost_changes,
        }  # fmt: skip

    def process_died(self) -> None:
        """Handle a process crash: written data stays in the page cache, and a running sync never completes."""
        self._syncing = []
        self._syncing_changes = 0

    def wipe(self) -> dict[str, int]:
        lost = {"wiped_files": len(self.files), "wiped_bytes": sum(len(file.data) for file in self.files.values())}
        self.files = {}
        self._durable_names = {}
        self._directory_changes = []
        self.process_died()
        return lost

    def corrupt(self, draw: Callable[[], float], newest: bool = False) -> dict[str, int | str]:
        """Flip one bit of settled data, or of the newest synced record, never of the marker.

        Returns {} if there is none.
        """
        if newest:
            return self._corrupt_newest(draw)
        names = [name for name, file in sorted(self.files.items()) if file.settled > 0 and not is_marker(name)]
        if not names:
            return {}
        name = names[int(draw() * len(names))]
        file = self.files[name]
        at = int(draw() * file.settled)
        file.data[at] ^= 1 << int(draw() * 8)
        return {"file": name, "byte": at}

    def _corrupt_newest(self, draw: Callable[[], float]) -> dict[str, int | str]:
        newest = newest_record({name: bytes(file.data[: file.durable]) for name, file in self.files.items()})
        if newest is None:
            return {}
        for marker in filter(is_marker, self.files):
            # Corruption at rest happens long after the OS has flushed the never-synced marker file,
            # so treat it as durable.
            self.files[marker].durable = len(self.files[marker].data)
        name, start, end = newest
        at = start + int(draw() * (end - start))
        self.files[name].data[at] ^= 1 << int(draw() * 8)
        return {"file": name, "byte": at}

    def _check_space(self) -> None:
        if self.full:
            raise OSError(errno.ENOSPC, "no space left on device (injected)")


class _Loss(NamedTuple):
    lost_bytes: int
    garbled_bytes: int


def _lose_unsynced(file: _File, mode: str, draw: Callable[[], float]) -> _Loss:
    """Apply a power cut to one file. Whatever is left of it is durable."""
    unsynced = len(file.data) - file.durable
    garbled = 0
    if mode == "scattered":
        kept = _scatter(file, draw)
    else:
        kept = _surviving(unsynced, mode, draw)
        del file.data[file.durable + kept :]
        if mode == "garbled" and unsynced:
            garbled = _garble(file, start=file.durable, kept=kept, tail=unsynced, draw=draw)
        if file.untruncated is not None and mode != "kept":
            # The truncation is lost too, so the old content reappears after the bytes that survived.
            file.data += file.untruncated[len(file.data) :]
    file.untruncated = None
    file.writes = []
    file.durable = len(file.data)
    return _Loss(lost_bytes=unsynced - kept, garbled_bytes=garbled)


def _surviving(unsynced: int, mode: str, draw: Callable[[], float]) -> int:
    """How many of the unsynced bytes or directory changes survive a power cut."""
    some = int(draw() * (unsynced + 1))  # drawn in every mode; the digests of stored runs depend on that
    return {"lost": 0, "kept": unsynced}.get(mode, some)


def _garble(file: _File, start: int, kept: int, tail: int, draw: Callable[[], float]) -> int:
    """Flip a bit in the surviving unsynced tail, or write noise that may extend it.

    Returns the number of bytes changed.
    """
    if kept and draw() < 0.5:
        file.data[start + int(draw() * kept)] ^= 1 << int(draw() * 8)
        return 1
    noise = bytes(int(draw() * 256) for _ in range(min(GARBAGE_BYTES_MAX, tail)))
    at = start + int(draw() * (kept + 1))
    file.data[at : at + len(noise)] = noise
    return len(noise)


def _scatter(file: _File, draw: Callable[[], float]) -> int:
    """Keep random unsynced writes or sectors, and perhaps undo an earlier truncation.

    Returns the unsynced bytes kept.
    """
    by_sectors = draw() < 0.35
    truncation_lost = draw() < 0.5
    survival_chance = draw()
    start = file.durable
    size = len(file.data)
    # ``disk`` begins as what is there without any unsynced write. The surviving ones are then copied onto it.
    if file.untruncated is None:
        disk = bytearray(file.data[:start])
    elif truncation_lost:
        disk = bytearray(file.untruncated)
    else:
        disk = bytearray(file.untruncated[: file.truncated_to])
    first_sector_end = start - start % SECTOR_BYTES + SECTOR_BYTES
    ends = range(first_sector_end, size, SECTOR_BYTES) if by_sectors else file.writes
    kept = 0
    for end in sorted({end for end in (*ends, size) if start < end <= size}):
        written = bytes(file.data[start:end])
        if draw() < survival_chance:
            if by_sectors:
                rest = -end % SECTOR_BYTES  # beyond the end of a file its last sector holds zeros
                written += bytes(max(0, min(rest, len(disk) - end)))
            disk.extend(bytes(max(0, start - len(disk))))  # lost writes before this one leave a hole
            disk[start : start + len(written)] = written
        if disk[start:end] == file.data[start:end]:
            kept += end - start
        start = end
    file.data[:] = disk
    return kept
