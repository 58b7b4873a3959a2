"""Finds a rename that has replaced a file with an outdated copy, or with one that a power cut then destroyed."""

from collections.abc import Iterator
from typing import NamedTuple

from harness.failures.explaining.clues import DIRECT, Clues
from harness.failures.explaining.file_history import FileHistory
from harness.failures.explaining.scene import Scene
from harness.record.observations import Copy, FileCall, FileUndone
from harness.text.times import instant


class _Replacement(NamedTuple):
    creation: FileCall
    rename: FileCall


def add_outdated_replacement(scene: Scene, clues: Clues) -> None:
    """Add clues if two tasks each prepared a new version of one file, and the one that began first finished last."""
    races = [race for node in scene.subject.nodes or scene.subject.run.nodes for race in _races(scene, node)]
    if not races:
        return
    newer, older = max(races, key=lambda race: race[1].rename.time_ns)
    clues.summary.insert(
        0,
        f"{older.rename.node} replaced {older.rename.new_path} at {instant(newer.rename.time_ns)}, and again at "
        f"{instant(older.rename.time_ns)} with an older file, which it had begun at {instant(older.creation.time_ns)}.",
    )
    clues.lines += [scene.clue(DIRECT, call) for call in (older.creation, newer.rename, older.rename)]


def _races(scene: Scene, node: str) -> Iterator[tuple[_Replacement, _Replacement]]:
    """Yield (newer, older) whenever an older version of a file replaced a newer one.

    Both must belong to one incarnation, because a recovery may rightly put an older file back.
    """
    files = scene.files(node)
    latest: dict[str, _Replacement] = {}
    for call in files.calls(0, scene.subject.until_ns):
        if call.operation != "rename" or not (creation := _creation(files, call)):
            continue
        previous = latest.get(call.new_path)
        latest[call.new_path] = _Replacement(creation, call)
        is_older = previous is not None and creation.number < previous.creation.number
        if previous and is_older and scene.next_end_ns(node, creation.time_ns) >= call.time_ns:
            yield previous, latest[call.new_path]


def _creation(files: FileHistory, rename: FileCall) -> FileCall | None:
    """The call that created the renamed file. None if it is unknown, or the file is a backup that is put back."""
    for step in files.earlier_steps(rename):
        if step.path == rename.new_path:
            return None
        if isinstance(step, FileCall) and step.operation == "create":
            return step
    return None


def add_unsynced_replacement(scene: Scene, clues: Clues) -> None:
    """Add clues if a file with a followed value was renamed into place unsynced, and a power cut undid that write.

    The trail can miss this: it follows only a node's safest copy of a value, so a copy in a log hides other losses.
    """
    losses = [
        (value, rename, undone)
        for value in scene.subject.values
        for undone in scene.evidence.undone
        if value != scene.subject.older_value and (rename := _unsynced_rename(scene, undone, value))
    ]
    hidden = [(value, rename, undone) for value, rename, undone in losses if not _is_on_trail(scene, undone, value)]
    if not hidden:
        return
    answer = scene.subject.answer
    value, rename, undone = max(hidden, key=lambda loss: answer is not None and loss[2].node == answer.node)
    clues.summary.insert(
        0,
        f"{rename.node} renamed an unsynced file with {value} to {rename.new_path} at {instant(rename.time_ns)}. "
        f"The power cut at {instant(undone.time_ns)} undid all or part of that write.",
    )
    clues.lines += [scene.clue(DIRECT, fact) for _, *facts in hidden for fact in facts]


def _unsynced_rename(scene: Scene, undone: FileUndone, value: str) -> FileCall | None:
    files = scene.files(undone.node)
    writes = [write for write in files.undone_writes(undone) if value.encode() in write.content]
    renames = (step for step in files.earlier_steps(undone) if isinstance(step, FileCall))
    return next((step for step in renames if any(write in files.unsynced_writes(step) for write in writes)), None)


def _is_on_trail(scene: Scene, undone: FileUndone, value: str) -> bool:
    changes = (change for change, _ in scene.evidence.copy_changes if change.state is Copy.ABSENT)
    return any((one.node, one.value, one.time_ns) == (undone.node, value, undone.time_ns) for one in changes)
