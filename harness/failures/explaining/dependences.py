"""What one observed event depends on, and how strongly. ``walk.py`` follows these dependences.

a message, a log line or a write   depends on the message that the node was handling
a reply                            on its request, and on what the node wrote in between
a read                             on the writes of those bytes, and on the damage and renames since
the damage of a power cut          on the writes that were not synced
a start                            on the end of the previous incarnation, and on what that left on the disk

Each function yields (strength, earlier event). The strengths are those of ``clues.py``.
"""

from collections.abc import Iterator

from harness.failures.explaining.clues import (
    CERTAIN,
    DIRECT,
    LIKELY,
    POSSIBLE,
    STRONG,
    WEAK,
    Fact,
)
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.file_history import Step, is_damage, overlaps
from harness.failures.explaining.phrasing import is_late
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.traffic import IDLE_NS, arrival_ns
from harness.record.log_lines import LogLine
from harness.record.observations import FailedCall, FileCall, FileCorrupted, FileUndone, Lifecycle, Message
from nemesis.plan import SECOND

STARTING_NS = SECOND
"""What a node reads within this time after its start is the state that it recovers."""
AFTER_ERROR_NS = SECOND
"""What a node does within this time after a disk error is its reaction."""

Dependence = tuple[float, Fact]


def dependences_of(scene: Scene, fact: Fact | None) -> Iterator[Dependence]:
    match fact:
        case Message() if fact.node != CLIENTS:
            yield from _causes_of_message(scene, fact)
        case LogLine():
            yield from _handled_message(scene, fact.node, fact.time_ns)
            yield from _recent_start(scene, fact)
        case FileCall(operation="read"):
            yield from _causes_of_read(scene, fact)
        case FileCall():
            yield from _causes_of_change(scene, fact)
        case FileUndone():
            yield from _causes_of_loss(scene, fact)
        case FailedCall():
            yield from _reaction_to_error(scene, fact)
        case Lifecycle(event="start"):
            yield from _causes_of_start(scene, fact)


def _handled_message(scene: Scene, node: str, time_ns: int, peer: str = "") -> Iterator[Dependence]:
    """A routine message usually says little about why a node acted as it did."""
    trigger = scene.traffic.trigger(node, time_ns, peer)
    if trigger is not None and trigger.node != CLIENTS:
        is_usual = scene.payloads.is_routine(trigger) and not is_late(trigger)
        yield WEAK if is_usual else DIRECT, trigger


def _causes_of_message(scene: Scene, message: Message) -> Iterator[Dependence]:
    trigger = scene.traffic.trigger(message.node, message.time_ns, message.peer)
    if trigger is None or trigger.node == CLIENTS:
        return
    is_reply = trigger.node == message.peer
    if scene.payloads.is_routine(message) or not is_reply:
        yield WEAK if scene.payloads.is_routine(trigger) else POSSIBLE, trigger
        return
    is_certain = not scene.payloads.is_routine(trigger) or trigger is scene.traffic.request_of(message)
    yield CERTAIN if is_certain else POSSIBLE, trigger  # a reply means little without its request
    calls = scene.files(message.node).calls(arrival_ns(trigger), message.time_ns)
    writes = [call for call in calls if call.operation == "write"]
    if writes:
        yield POSSIBLE, writes[-1]


def _recent_start(scene: Scene, fact: LogLine | FileCall) -> Iterator[Dependence]:
    start = scene.last_start(fact.node, fact.time_ns)
    if start is not None and start.time_ns > 0 and fact.time_ns - start.time_ns <= STARTING_NS:
        yield DIRECT, start


def _causes_of_read(scene: Scene, read: FileCall) -> Iterator[Dependence]:
    """A read that came up short depends on what should have been there."""
    asked = read.size or read.asked
    has_write = False
    for step in scene.files(read.node).earlier_steps(read):
        if isinstance(step, FailedCall | FileCorrupted):
            if step.offset < read.offset + asked and read.offset < step.offset + step.size:
                yield DIRECT, step
        elif is_damage(step):
            yield POSSIBLE if has_write else DIRECT, step
        elif isinstance(step, FileCall) and not has_write:
            if step.operation == "write" and overlaps(step, read.offset, asked):
                has_write = True
                yield STRONG, step
            elif step.operation in ("rename", "truncate"):
                yield STRONG, step


def _causes_of_change(scene: Scene, call: FileCall) -> Iterator[Dependence]:
    unsynced = scene.files(call.node).unsynced_writes(call)
    if unsynced:
        yield STRONG, unsynced[-1]
    yield from _recent_start(scene, call)
    if is_damage(call):
        yield from _reaction_to_error(scene, call)
    else:
        yield from ((strength * STRONG, fact) for strength, fact in _handled_message(scene, call.node, call.time_ns))
    if call.operation == "truncate":  # a program cuts a file because of what it has read there
        yield from ((DIRECT, step) for step in _damage_before(scene, call))


def _damage_before(scene: Scene, step: Step) -> Iterator[Step]:
    """The latest damage to the file, unless the file has been cut since."""
    for earlier in scene.files(step.node).earlier_steps(step):
        if is_damage(earlier):
            yield earlier
        if is_damage(earlier) or (isinstance(earlier, FileCall) and earlier.operation == "truncate"):
            return


def _reaction_to_error(scene: Scene, error: FileCall | FailedCall) -> Iterator[Dependence]:
    """An error does harm through what the program does next: it may go on, or report success."""
    node = error.node
    returned_ns = error_returned_ns(error)
    until_ns = min(scene.next_end_ns(node, error.time_ns), returned_ns + AFTER_ERROR_NS)
    calls = scene.files(node).calls(returned_ns, until_ns)
    changes = [call for call in calls if call.number > error.number and call.operation != "read"]
    if changes:
        yield LIKELY, changes[0]
    lines = scene.logs.between(node, returned_ns, returned_ns + IDLE_NS)
    if lines:
        yield STRONG, lines[0]
    request = scene.traffic.trigger(node, error.time_ns)
    if request is None:
        return
    to_requester = [one for one in scene.traffic.sent_by(node, returned_ns, until_ns) if one.peer == request.node]
    replies = [one for one in to_requester if one.connection == request.connection] or to_requester
    if replies:
        yield LIKELY, request
        yield STRONG, replies[0]


def _causes_of_loss(scene: Scene, undone: FileUndone) -> Iterator[Dependence]:
    files = scene.files(undone.node)
    writes = files.undone_writes(undone)
    if writes:
        yield STRONG, writes[-1]
    is_name_undone = undone.path != undone.new_path
    for step in files.earlier_steps(undone):
        is_renaming = isinstance(step, FileCall) and step.operation in ("rename", "remove")
        follows_lost_write = bool(writes) and step.number > writes[0].number
        if is_renaming and (follows_lost_write or is_name_undone):
            yield DIRECT, step
            return


def _causes_of_start(scene: Scene, start: Lifecycle) -> Iterator[Dependence]:
    end = scene.last_end(start.node, start.time_ns)
    if end is None:
        return
    yield DIRECT, end
    for undone in scene.evidence.undone:
        if undone.node == start.node and end.number < undone.number < start.number:
            yield LIKELY, undone


def error_returned_ns(error: FileCall | FailedCall) -> int:
    """A sync takes time, and fails at its end."""
    if isinstance(error, FileCall) and error.ended_ns:
        return error.ended_ns
    return error.time_ns
