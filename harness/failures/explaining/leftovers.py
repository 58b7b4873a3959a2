"""Finds a temporary file that a crash has left behind, and that the program has later taken for a fresh one."""

from collections.abc import Iterator
from typing import NamedTuple

from harness.failures.explaining.clues import DIRECT, Clues
from harness.failures.explaining.scene import Scene
from harness.record.explanation import Event
from harness.record.observations import FileCall, Lifecycle
from harness.text.plurals import count
from harness.text.times import instant


class _Reuse(NamedTuple):
    old_write: FileCall
    end: Lifecycle
    new_write: FileCall
    rename: FileCall


def add_leftovers(scene: Scene, clues: Clues) -> None:
    """Add clues about the latest reuse of a leftover file, however long ago that was: its old contents persist."""
    nodes = scene.subject.nodes or scene.subject.run.nodes
    reuses = [reuse for node in nodes for reuse in _reuses(scene, node)]
    if not reuses:
        return
    old_write, end, new_write, rename = max(reuses, key=lambda reuse: reuse.rename.time_ns)
    size = count(new_write.file_size, "byte")
    clues.summary.insert(
        0,
        f"{end.node} left {rename.path} behind when it went down at {instant(end.time_ns)}. It later wrote to that "
        f"file without emptying it, and renamed it over {rename.new_path}.",
    )
    text = f"reused the leftover {new_write.path}, which already had {size}"
    clues.add(DIRECT, Event(new_write.time_ns, end.node, text, "disk", is_key=True), new_write)
    clues.lines += [scene.clue(DIRECT, fact) for fact in (old_write, end, rename)]


def _reuses(scene: Scene, node: str) -> Iterator[_Reuse]:
    """Yield each leftover file that the node has written to again, and renamed over a file in use.

    A rotated log also spans incarnations, but it does not replace a file that was written under its own name.
    """
    in_use: set[str] = set()
    for call in scene.files(node).calls(0, scene.subject.until_ns):
        if call.operation in ("read", "write"):
            in_use.add(call.path)
        elif call.operation == "rename" and call.new_path in in_use and (reuse := _reuse_before(scene, call)):
            yield reuse


def _reuse_before(scene: Scene, rename: FileCall) -> _Reuse | None:
    end = scene.last_end(rename.node, rename.time_ns)
    if end is None:
        return None
    new_write = None
    for step in scene.files(rename.node).earlier_steps(rename):
        if not isinstance(step, FileCall):
            continue
        if step.operation in ("create", "rename") or (step.operation == "truncate" and not step.size):
            return None
        if step.operation == "write" and step.number > end.number:
            new_write = step
        elif step.operation == "write":
            ended = next(one for one in scene.evidence.ends(rename.node) if one.number > step.number)
            return _Reuse(step, ended, new_write, rename) if new_write and new_write.file_size else None
    return None
