"""The released power cut and disk faults for the files of ``self_reporting_files.py``."""

from pathlib import Path

from harness._compat.self_reporting_files import LIMBO, DiskRecord, NameChange, drop_padding, publish, read_disk_record
from harness.backends.disk_model.unsynced import Change, cut
from harness.paxos.backends.newest_record import newest_record
from harness.paxos.backends.processes.panel import Panel
from nemesis.backend_interface import Evidence
from nemesis.draws import Draw, below
from paxos_impl.storage.marker import is_marker


def cut_power(directory: Path, panel: Panel, unsynced: str, draw: Draw) -> Evidence:
    """Remove unsynced data as ``unsynced`` says (lost, torn, garbled, scattered, kept). The agent must be dead."""
    drop_padding(directory, panel)
    record = read_disk_record(panel)
    random_count = below(draw, len(record.pending) + 1)
    kept_changes = {"lost": 0, "kept": len(record.pending)}.get(unsynced, random_count)
    for change in reversed(record.pending[kept_changes:]):
        _undo(directory, change)
    for path in _set_aside_files(directory):
        path.unlink()
    survived: dict[int, int] = {}  # inode -> size
    total_unsynced = lost = garbled = 0
    for path in _files(directory):
        status = path.stat()
        durable = min(record.durable.get(status.st_ino, 0), status.st_size)
        tail = status.st_size - durable
        appended = [Change(offset=durable, length=tail, old=b"", size=durable, time_ns=0)] if tail else []
        with path.open("r+b") as file:
            loss = cut(file.fileno(), status.st_size, appended, unsynced, draw)
        survived[status.st_ino] = loss.size
        total_unsynced += tail
        lost += loss.lost
        garbled += loss.garbled
    publish(panel, DiskRecord(survived, []))
    return {
        "unsynced_bytes": total_unsynced,
        "lost_bytes": lost,
        "garbled_bytes": garbled,
        "lost_names": len(record.pending) - kept_changes,
    }


def wipe(directory: Path, panel: Panel) -> Evidence:
    """Delete all files, synced or not. The agent must be dead."""
    drop_padding(directory, panel)
    files = _files(directory)
    evidence = {"wiped_files": len(files), "wiped_bytes": sum(path.stat().st_size for path in files)}
    for path in (*files, *_set_aside_files(directory)):
        path.unlink()
    publish(panel, DiskRecord({}, []))
    return evidence


def flip_byte(directory: Path, panel: Panel, draw: Draw, newest: bool = False) -> Evidence:
    """Flip one bit of a synced byte, or with ``newest`` of the last synced record. The agent must be dead."""
    durable = read_disk_record(panel).durable
    files = [(path, durable.get(path.stat().st_ino, 0)) for path in _files(directory)]
    files = [(path, size) for path, size in files if 0 < size <= path.stat().st_size and not is_marker(path.name)]
    if not files:
        return {"nothing_to_damage": True}
    if newest:
        found = newest_record({path.name: path.read_bytes()[:size] for path, size in files})
        if found is None:
            return {"nothing_to_damage": True}
        _make_markers_durable(directory, panel)
        name, start, end = found
        path = directory / name
        at = start + below(draw, end - start)
    else:
        path, size = files[below(draw, len(files))]
        at = below(draw, size)
    with path.open("r+b") as file:
        file.seek(at)
        byte = file.read(1)[0]
        file.seek(at)
        file.write(bytes([byte ^ 1 << below(draw, 8)]))
    return {"file": path.name, "byte": at}


def _make_markers_durable(directory: Path, panel: Panel) -> None:
    """An agent never syncs the marker file with which it detects lost data (``paxos_impl/storage/marker.py``).

    But corruption at rest happens long after the OS has flushed that file.
    """
    record = read_disk_record(panel)
    for path in _files(directory):
        if is_marker(path.name):
            status = path.stat()
            record.durable[status.st_ino] = status.st_size
    publish(panel, record)


def _undo(directory: Path, change: NameChange) -> None:
    """Undo one directory change. The agent may have died after announcing the change but before making it.

    A file that the change removed or replaced was set aside in the folder ``LIMBO``, and is now put back.
    """
    aside = directory / LIMBO / change.aside if change.aside else None
    if change.what == "rename":
        if (directory / change.new).exists() and not (directory / change.name).exists():
            (directory / change.new).rename(directory / change.name)
        if aside is not None and aside.exists():
            aside.replace(directory / change.new)
        return
    if change.what == "create" and (aside is None or aside.exists()):
        (directory / change.name).unlink(missing_ok=True)
    if aside is not None and aside.exists():
        aside.replace(directory / change.name)


def _files(directory: Path) -> list[Path]:
    return sorted(path for path in directory.iterdir() if not path.name.startswith("."))


def _set_aside_files(directory: Path) -> list[Path]:
    aside = directory / LIMBO
    return sorted(aside.iterdir()) if aside.is_dir() else []
