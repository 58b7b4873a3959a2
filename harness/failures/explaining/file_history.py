"""Follows the files of a node through renames, restarts and power cuts."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from harness.failures.explaining.evidence import Evidence
from harness.record.observations import FailedCall, FileCall, FileCorrupted, FileUndone
from nemesis.plan import MILLISECOND

Step = FileCall | FileUndone | FileCorrupted | FailedCall
Damage = FileUndone | FileCorrupted | FailedCall


@dataclass
class _File:
    steps: list[Step] = field(default_factory=list)
    unsynced: list[FileCall] = field(default_factory=list)


class FileHistory:
    """A file stays the same when its name changes."""

    def __init__(self, evidence: Evidence, node: str) -> None:
        self.steps: list[Step] = []
        self._named: dict[str, _File] = {}
        self._last_named: dict[str, _File] = {}
        """The file that has lost each name last. A power cut may bring it back."""
        self._file_of: dict[int, _File] = {}
        self._unsynced_at: dict[int, list[FileCall]] = {}
        self._syncs: list[FileCall] = []
        steps: list[Step] = [*evidence.file_calls, *evidence.undone, *evidence.corruptions, *evidence.failed_calls]
        for step in sorted(steps, key=lambda step: step.number):
            if step.node == node:
                self._add(step)

    def _add(self, step: Step) -> None:
        self._finish_syncs(step.time_ns)
        self.steps.append(step)
        if isinstance(step, FileUndone) and not step.path:
            file = self._last_named.get(step.new_path, _File())
        else:
            file = self._named.setdefault(step.path, _File())
        file.steps.append(step)
        self._file_of[step.number] = file
        if isinstance(step, FileUndone):
            self._unsynced_at[step.number] = file.unsynced
            file.unsynced = []
            self._move(file, step.path, step.new_path)
        elif isinstance(step, FileCall):
            self._add_call(step, file)

    def _add_call(self, call: FileCall, file: _File) -> None:
        match call.operation:
            case "write":
                file.unsynced.append(call)
            case "sync" if is_completed_sync(call):
                self._syncs.append(call)
            case "remove":
                self._move(file, call.path, "")
            case "rename":
                self._unsynced_at[call.number] = list(file.unsynced)
                self._move(file, call.path, call.new_path)

    def _finish_syncs(self, time_ns: int) -> None:
        for sync in [one for one in self._syncs if (one.ended_ns or 0) <= time_ns]:
            self._syncs.remove(sync)
            for file in [self._file_of[sync.number]] if sync.path else self._named.values():
                file.unsynced = [write for write in file.unsynced if write.number > sync.number]

    def _move(self, file: _File, path: str, new_path: str) -> None:
        if path == new_path:
            return
        if self._named.get(path) is file:
            self._last_named[path] = self._named.pop(path)
        if not new_path:
            return
        if new_path in self._named:
            self._last_named[new_path] = self._named[new_path]
        self._named[new_path] = file
        for inner in [name for name in self._named if path and name.startswith(f"{path}/")]:
            self._named[new_path + inner.removeprefix(path)] = self._named.pop(inner)

    def earlier_steps(self, step: Step) -> Iterator[Step]:
        """What has happened to the same file before, the latest first."""
        file = self._file_of.get(step.number, _File())
        return (other for other in reversed(file.steps) if other.number < step.number)

    def sync_after(self, write: FileCall) -> FileCall | None:
        """The successful sync that has followed a write at once."""
        if write.operation != "write" or write.number not in self._file_of:
            return None
        step = next((step for step in self._file_of[write.number].steps if step.number > write.number), None)
        if isinstance(step, FileCall) and is_completed_sync(step) and step.time_ns - write.time_ns <= MILLISECOND:
            return step
        return None

    def unsynced_writes(self, step: Step) -> list[FileCall]:
        """The writes to the file that were not synced when it was renamed, or when the power failed."""
        return self._unsynced_at.get(step.number, [])

    def undone_writes(self, undone: FileUndone) -> list[FileCall]:
        """The unsynced writes in the ranges that a power cut has changed. Adjacent writes share a range."""
        writes = self.unsynced_writes(undone)
        return [write for write in writes if any(overlaps(write, offset, size) for offset, size in undone.undone)]

    def calls(self, from_ns: int, until_ns: int) -> list[FileCall]:
        return [step for step in self.steps if isinstance(step, FileCall) and from_ns <= step.time_ns <= until_ns]


def is_completed_sync(call: FileCall) -> bool:
    return call.operation == "sync" and call.ended_ns is not None and not call.has_failed


def is_damage(step: Step) -> bool:
    """Whether the file was left with other bytes than the program had meant to store."""
    if isinstance(step, FileCall):
        return step.has_failed or (step.operation == "write" and step.size < step.asked)
    return True


def overlaps(write: FileCall | FailedCall, offset: int, size: int) -> bool:
    return write.offset < offset + size and offset < write.offset + write.size
