"""Emulates power loss and disk corruption by editing the files of an agent (node) whose process is dead.

SIGKILL alone loses no data, because the page cache survives. So this module removes what the agent's sync ledger does
not list as durable. Bytes are lost by the same model as on the other backends (``unsynced.py``).
"""

from pathlib import Path

from harness.backends.disk_model.unsynced import Change, Loss, cut, written_bytes
from harness.paxos.backends.newest_record import newest_record
from harness.paxos.backends.processes.ledger import Listing, SyncLedger, data_end_of
from nemesis.backend_interface import Evidence
from nemesis.draws import Draw, below
from paxos_impl.storage.marker import is_marker


def lose_unsynced(ledger: SyncLedger, unsynced: str, draw: Draw) -> Evidence:
    """Remove unsynced names and data as ``unsynced`` says (lost, torn, garbled, scattered, kept)."""
    listings = ledger.listings()
    name_changes = len(listings) - 1
    random_count = below(draw, name_changes + 1)
    kept_changes = {"lost": 0, "kept": name_changes}.get(unsynced, random_count)
    _restore_names(ledger, listings[kept_changes])
    evidence = {"unsynced_bytes": 0, "lost_bytes": 0, "garbled_bytes": 0, "lost_names": name_changes - kept_changes}
    for name, inode in sorted(ledger.current_listing().items()):
        unsynced_bytes, loss = cut_file(ledger, inode, ledger.directory / name, unsynced, draw)
        if is_marker(name):
            continue  # it is never synced and holds no data, so every cut would seem to lose some
        evidence["unsynced_bytes"] += unsynced_bytes
        evidence["lost_bytes"] += loss.lost
        evidence["garbled_bytes"] += loss.garbled
    ledger.note_everything_durable()
    return evidence


def _restore_names(ledger: SyncLedger, listing: Listing) -> None:
    for name, inode in ledger.current_listing().items():
        if listing.get(name) != inode:
            ledger.removed_path(inode).unlink(missing_ok=True)  # a second link, from a rename that never happened
            (ledger.directory / name).rename(ledger.removed_path(inode))
    for name, inode in listing.items():
        if ledger.removed_path(inode).exists():
            ledger.removed_path(inode).replace(ledger.directory / name)


def cut_file(ledger: SyncLedger, inode: int, path: Path, unsynced: str, draw: Draw) -> tuple[int, Loss]:
    """Apply a power cut to one file. Returns the number of its unsynced bytes, and what was lost."""
    content = path.read_bytes()
    if ledger.before_path(inode).exists():
        changes = _rewritten(ledger.before_path(inode).read_bytes(), content)
    else:
        data_end, size = ledger.synced(inode)
        changes = _appended(data_end, size, content)
    with path.open("r+b") as file:
        return written_bytes(changes), cut(file.fileno(), len(content), changes, unsynced, draw)


def _appended(synced_end: int, synced_size: int, content: bytes) -> list[Change]:
    """The changes of a file whose synced data is intact: new data, perhaps over its padding, and new padding."""
    changes = []
    size = synced_size
    data_end = data_end_of(content)
    if data_end > synced_end:
        start = len(content) - len(content[synced_end:].lstrip(b"\0"))  # the zeros before it may be synced data
        changes.append(Change(offset=start, length=data_end - start, old=b"", size=size, time_ns=0))
        size = max(size, data_end)
    if len(content) != size:
        changes.append(Change.resize(size, len(content), old=b"", time_ns=0))
    return changes


def _rewritten(before: bytes, content: bytes) -> list[Change]:
    """The changes of a file that was truncated, and perhaps appended to again."""
    pairs = enumerate(zip(before, content, strict=False))
    common = next((index for index, (old, new) in pairs if old != new), min(len(before), len(content)))
    truncation = Change.resize(len(before), common, old=before[common:], time_ns=0)
    return [truncation, *_appended(common, common, content)]


def erase(ledger: SyncLedger) -> Evidence:
    """Delete all files, synced or not."""
    files = [ledger.directory / name for name in ledger.current_listing()]
    evidence = {"wiped_files": len(files), "wiped_bytes": sum(path.stat().st_size for path in files)}
    for path in files:
        path.unlink()
    ledger.note_everything_durable()
    return evidence


def flip_synced_bit(ledger: SyncLedger, draw: Draw, newest: bool = False) -> Evidence:
    """Flip one bit of a synced byte, or with ``newest`` of the last synced record."""
    synced = {}
    for name, inode in sorted(ledger.current_listing().items()):
        data = (ledger.directory / name).read_bytes()[: ledger.synced(inode).data_end]
        if data and not is_marker(name):
            synced[name] = data
    if not synced:
        return {"nothing_to_damage": True}
    if newest:
        found = newest_record(synced)
        if found is None:
            return {"nothing_to_damage": True}
        _make_markers_durable(ledger)
        name, start, end = found
        at = start + below(draw, end - start)
    else:
        name = list(synced)[below(draw, len(synced))]
        at = below(draw, len(synced[name]))
    with (ledger.directory / name).open("r+b") as file:
        file.seek(at)
        file.write(bytes([synced[name][at] ^ 1 << below(draw, 8)]))
    return {"file": name, "byte": at}


def _make_markers_durable(ledger: SyncLedger) -> None:
    """An agent never syncs the marker file with which it detects lost data (``paxos_impl/storage/marker.py``).

    But corruption at rest happens long after the OS has flushed that file.
    """
    for name, inode in ledger.current_listing().items():
        if is_marker(name):
            ledger.note_file_durable(inode, ledger.directory / name)
