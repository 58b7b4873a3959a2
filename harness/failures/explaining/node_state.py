"""What a node's state at some moment depends on: the changes that it has logged, its last start, and its disk errors."""

from collections.abc import Iterator

from harness.failures.explaining.clues import (
    CERTAIN,
    DIRECT,
    LIKELY,
    POSSIBLE,
    STRONG,
    WEAK,
    State,
)
from harness.failures.explaining.dependences import Dependence, error_returned_ns
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.file_history import Step, is_damage
from harness.failures.explaining.payloads import numbers_in
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.scene import Scene
from harness.record.observations import FailedCall, FileCall, FileCorrupted, FileUndone
from nemesis.plan import SECOND

RECENT_NS = SECOND // 2
LAST_MESSAGES = 6
LAST_MESSAGES_NS = SECOND
SERIES_NS = SECOND
"""Disk errors within this time of the last one are one series."""
STOPPING_NS = SECOND // 100
"""A node that ends within this time after a disk error has stopped because of it."""

_DiskError = FailedCall | FileCall


def dependences_of_state(scene: Scene, state: State) -> Iterator[Dependence]:
    """An event counts fully if it came while the failure developed. An older one had done no harm until then."""
    developed_ns = min(scene.subject.since_ns, state.time_ns - RECENT_NS)
    start = scene.last_start(state.node, state.time_ns)
    started_ns = start.time_ns if start else 0
    yield from _logged_changes(scene, state, developed_ns, started_ns)
    if start is not None and started_ns > 0:
        yield LIKELY if started_ns >= developed_ns else WEAK, start
    yield from _disk_damage(scene, state.node, state.time_ns)


def _logged_changes(scene: Scene, state: State, developed_ns: int, started_ns: int) -> Iterator[Dependence]:
    in_use = _numbers_in_use(scene, state.node, state.time_ns)
    recent = scene.logs.changes(state.node, developed_ns, state.time_ns)
    older = scene.logs.changes(state.node, 0, developed_ns)
    for strength, line in (*recent, *older):
        is_old = line.time_ns < developed_ns
        if is_old:
            strength *= POSSIBLE
        is_in_force = strength > WEAK and not in_use.isdisjoint(numbers_in(log_text(line.text)))
        if line.time_ns < started_ns:  # most of what a node logs is about its memory, which the restart has cleared
            strength *= LIKELY
        elif is_in_force and is_old:
            strength /= STRONG  # a little stronger
        elif is_in_force:
            strength = (strength + CERTAIN) / 2
        yield strength, line


def _numbers_in_use(scene: Scene, node: str, time_ns: int) -> set[int]:
    """A logged change is still in force if the node keeps sending one of its numbers, such as a term."""
    sent = scene.traffic.sent_by(node, time_ns - LAST_MESSAGES_NS, time_ns)
    last = [message for message in sent if message.peer != CLIENTS][-LAST_MESSAGES:]
    numbers = {number for message in last for number in scene.payloads.numbers(message)}
    return {number for number in numbers if number > 1}


def _disk_damage(scene: Scene, node: str, time_ns: int) -> Iterator[Dependence]:
    """Damage lasts, so its age does not matter. A program that stops at an error has done the right thing."""
    damage = [step for step in scene.files(node).steps if step.time_ns <= time_ns and is_damage(step)]
    errors = [step for step in damage if isinstance(step, _DiskError)]
    survived = [error for error in errors if _has_survived(scene, error)]
    is_crash = scene.subject.is_crash
    if survived:
        yield DIRECT if is_crash else STRONG, _first_of_last_series(survived)
    if errors:
        yield LIKELY if is_crash else WEAK, _first_of_last_series(errors)
    destructions = [step for step in damage if _destroys_synced_data(step)]
    if destructions:
        yield STRONG, destructions[-1]


def _has_survived(scene: Scene, error: _DiskError) -> bool:
    returned_ns = error_returned_ns(error)
    return scene.next_end_ns(error.node, returned_ns) > returned_ns + STOPPING_NS


def _first_of_last_series(errors: list[_DiskError]) -> _DiskError:
    return next(error for error in errors if error.time_ns >= errors[-1].time_ns - SERIES_NS)


def _destroys_synced_data(step: Step) -> bool:
    return isinstance(step, FileCorrupted) or (isinstance(step, FileUndone) and step.cause == "wipe")
