"""Finds a node that was held up while the others moved on, and that went on just before a wrong answer."""

from collections.abc import Iterator
from typing import NamedTuple

from harness.checkers.recording import Op
from harness.failures.explaining.clues import DIRECT, LIKELY, POSSIBLE, Clues, State
from harness.failures.explaining.file_history import is_completed_sync
from harness.failures.explaining.scene import Scene
from harness.record.log_lines import LogLine
from harness.record.observations import FileCall
from harness.text.times import instant, span
from nemesis.faults import Trait, kinds_with
from nemesis.plan import SECOND

LONG_NS = SECOND // 2
RECENT_NS = 2 * SECOND
"""A holdup counts only if it has ended within this time before the answer."""
_HOLDING_FAULTS = kinds_with(Trait.FREEZES | Trait.HOLDS_THREADS, without=Trait.BACKGROUND)


class _Holdup(NamedTuple):
    node: str
    from_ns: int
    until_ns: int
    sync: FileCall | None = None


def add_holdup(scene: Scene, answer: Op, clues: Clues) -> None:
    """Add clues about the latest holdup during which another node logged an event.

    The held node may act on an outdated decision, even if another node gives the wrong answer.
    """
    holdups = [holdup for holdup in _holdups(scene, answer.time_ns) if _missed_events(scene, holdup)]
    if not holdups:
        return
    holdup = max(holdups, key=lambda one: one.until_ns)
    node, from_ns, until_ns, sync = holdup
    missed = _missed_events(scene, holdup)[-1]
    state = "waited for a sync" if sync else "was held up"
    clues.summary.append(
        f"{node} {state} from {instant(from_ns)} until {instant(until_ns)}, {span(answer.time_ns - until_ns)} "
        f"before that {answer.f} was answered. Meanwhile, {missed.node} logged a change at {instant(missed.time_ns)}."
    )
    clues.lines.append(scene.clue(LIKELY, missed))
    clues.absences.append(State(DIRECT, node, until_ns))
    if sync:
        clues.lines.append(scene.clue(DIRECT, sync))
    if start := scene.last_start(node, from_ns):  # what it took itself for
        clues.lines += [scene.clue(POSSIBLE, line) for line in scene.logs.declared(node, start.time_ns, from_ns)[-1:]]
    woken = [line for line in scene.logs.between(node, until_ns, answer.time_ns) if scene.logs.is_notable(line)]
    clues.lines += [scene.clue(LIKELY, line) for line in woken[:1]]


def _holdups(scene: Scene, answered_ns: int) -> Iterator[_Holdup]:
    subject = scene.subject
    found = [
        _Holdup(call.node, call.time_ns, call.ended_ns or 0, call)
        for call in scene.evidence.file_calls
        if is_completed_sync(call)
    ]
    for fault in subject.run.faults:
        if fault.kind in _HOLDING_FAULTS:
            found += [_Holdup(node, fault.start_ns, fault.end_ns) for node in subject.run.nodes if fault.hit(node)]
    for holdup in found:
        if holdup.until_ns - holdup.from_ns >= LONG_NS and 0 <= answered_ns - holdup.until_ns <= RECENT_NS:
            yield holdup


def _missed_events(scene: Scene, holdup: _Holdup) -> list[LogLine]:
    """The ``log_events`` of the other nodes, such as an election."""
    others = [node for node in scene.subject.run.nodes if node != holdup.node]
    lines = [line for node in others for line in scene.logs.declared(node, holdup.from_ns, holdup.until_ns)]
    return sorted(lines, key=lambda line: line.time_ns)
