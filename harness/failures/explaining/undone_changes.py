"""Finds an acknowledged change without a value of its own, such as a delete, whose record a power cut has undone.

The trail of a value misses it, because the value itself is still on the disk.
"""

import re
from collections.abc import Iterator

from harness.checkers.recording import Op
from harness.failures.explaining.clues import DIRECT, STRONG, Clues
from harness.failures.explaining.phrasing import operation_event
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.subject import Subject
from harness.record.observations import FileCall, FileUndone
from harness.text.times import instant

DELETES = ("delete", "vdelete")


def add_undone_change(scene: Scene, clues: Clues) -> None:
    """Add the latest such change to the key of the wrong answer."""
    changes = _changes(scene.subject)
    undone_writes = list(_undone_writes(scene)) if changes else []
    for change in reversed(changes):
        for write, undone in undone_writes:
            if change.time_ns <= undone.time_ns and _records(write, change):
                clues.summary.append(
                    f"When `{change}` was acknowledged, its write to {write.path} on {write.node} was not synced. "
                    f"The power cut at {instant(undone.time_ns)} undid unsynced writes in that part of the file."
                )
                if change not in scene.subject.operations:
                    clues.add(DIRECT, operation_event(change))
                clues.lines += [scene.clue(DIRECT, write), scene.clue(DIRECT, undone)]
                if change.f not in DELETES:  # the wrong answer has this very value, so no other needs a trail
                    clues.add(STRONG, operation_event(scene.subject.values[change.value]))
                    clues.has_mechanism = True
                return


def _changes(subject: Subject) -> list[Op]:
    """Deletes, and requests that name a followed value again, such as the cancellation of a booking."""
    answer = subject.answer
    if answer is None:
        return []
    earlier = (op for op in subject.run.history if op.key == answer.key and op.time_ns < answer.time_ns)
    acknowledged = (op for op in earlier if op.type == "ok" and op.result is not False)
    return [op for op in acknowledged if op.f in DELETES or _names_value_again(op, subject)]


def _names_value_again(op: Op, subject: Subject) -> bool:
    return isinstance(op.value, str) and op.value in subject.values and op is not subject.values[op.value]


def _undone_writes(scene: Scene) -> Iterator[tuple[FileCall, FileUndone]]:
    for undone in scene.evidence.undone:
        for write in scene.files(undone.node).undone_writes(undone):
            yield write, undone


def _records(write: FileCall, change: Op) -> bool:
    """Whether the write came while the change was in flight, and names its value or else its key."""
    name = re.escape(str(change.value or change.key).encode())
    return change.start_ns <= write.time_ns <= change.time_ns and bool(re.search(name + rb"(?!\d)", write.content))
