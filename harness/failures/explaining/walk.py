"""Walks back from the violation, through what each event depends on. The strongest dependence is followed first.

a message, a log line or a write   depends on the message that the node was handling
a reply                            on its request, and on what the node wrote in between
a read                             on the writes of those bytes, and on the damage and renames since
the damage of a power cut          on the writes that were not synced
a start                            on the end of the previous incarnation, and on what that left on the disk
whatever a node does               on its state: its last start, its disk errors, and the changes that it has logged
"""

from collections.abc import Hashable, Iterator
from heapq import heappop, heappush
from itertools import count

from harness.failures.explaining.clues import (
    CERTAIN,
    DIRECT,
    LIKELY,
    POSSIBLE,
    STRONG,
    WEAK,
    Clue,
    Clues,
    Fact,
    State,
    identity_of,
)
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.file_history import Step, is_damage, overlaps
from harness.failures.explaining.payloads import numbers_in
from harness.failures.explaining.phrasing import is_late
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.traffic import IDLE_NS, arrival_ns
from harness.record.log_lines import LogLine
from harness.record.observations import FailedCall, FileCall, FileCorrupted, FileUndone, Lifecycle, Message
from nemesis.plan import SECOND

LEAST_WEIGHT = 0.3
MAX_CLUES = 200
LAST_MESSAGES = 6
STOPPING_NS = SECOND // 100
STARTING_NS = SECOND
"""What a node reads within this time after its start is the state that it recovers."""

Dependence = tuple[float, Fact]


def walk(scene: Scene, roots: Clues) -> list[Clue]:
    """The roots and what they depend on, the heaviest first."""
    worded = {clue.identity: clue for clue in sorted(roots.lines, key=lambda clue: clue.weight)}
    order = count()
    queue: list[tuple[float, int, Clue | Fact]] = []

    def push(weight: float, item: Clue | Fact) -> None:
        if weight >= LEAST_WEIGHT:
            heappush(queue, (-weight, next(order), item))

    for root in roots.lines:
        push(root.weight, root)
    for state in roots.states:
        for strength, fact in _state(scene, state):
            push(state.weight * strength, fact)
    found: dict[Hashable, Clue] = {}
    while queue and len(found) < MAX_CLUES:
        negative_weight, _, item = heappop(queue)
        identity = item.identity if isinstance(item, Clue) else identity_of(item)
        if identity not in found:
            clue = item if isinstance(item, Clue) else worded.get(identity) or scene.clue(0, item)
            clue = found[identity] = clue._replace(weight=-negative_weight)
            for strength, fact in () if roots.has_mechanism else _dependences(scene, clue):
                push(clue.weight * strength, fact)
    return list(found.values())


def _dependences(scene: Scene, clue: Clue) -> Iterator[Dependence]:
    fact = clue.about
    match fact:
        case Message() if fact.node != CLIENTS:
            yield from _of_message(scene, fact)
        case LogLine():
            yield from _handled(scene, fact.node, fact.time_ns)
            yield from _starting(scene, fact)
        case FileCall(operation="read"):
            yield from _of_read(scene, fact)
        case FileCall():
            yield from _of_change(scene, fact)
        case FileUndone():
            yield from _of_undoing(scene, fact)
        case FailedCall():
            yield from _after_error(scene, fact)
        case Lifecycle(event="start"):
            yield from _of_start(scene, fact)


def _handled(scene: Scene, node: str, time_ns: int, peer: str = "") -> Iterator[Dependence]:
    """A routine message usually says little about why a node acted as it did."""
    trigger = scene.traffic.trigger(node, time_ns, peer)
    if trigger is not None and trigger.node != CLIENTS:
        is_usual = scene.payloads.is_routine(trigger) and not is_late(trigger)
        yield WEAK if is_usual else DIRECT, trigger


def _of_message(scene: Scene, message: Message) -> Iterator[Dependence]:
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
    yield from [(POSSIBLE, call) for call in calls if call.operation == "write"][-1:]


def _starting(scene: Scene, fact: LogLine | FileCall) -> Iterator[Dependence]:
    start = scene.last_start(fact.node, fact.time_ns)
    if start is not None and start.time_ns > 0 and fact.time_ns - start.time_ns <= STARTING_NS:
        yield DIRECT, start


def _of_read(scene: Scene, read: FileCall) -> Iterator[Dependence]:
    """A read that came up short depends on what should have been there."""
    asked = read.asked if not read.size else read.size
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


def _of_change(scene: Scene, call: FileCall) -> Iterator[Dependence]:
    files = scene.files(call.node)
    yield from ((STRONG, write) for write in files.unsynced_writes(call)[-1:])
    yield from _starting(scene, call)
    if is_damage(call):
        yield from _after_error(scene, call)
    else:
        yield from ((strength * STRONG, fact) for strength, fact in _handled(scene, call.node, call.time_ns))
    if call.operation == "truncate":  # a program cuts a file because of what it has read there
        yield from ((DIRECT, step) for step in _damage_before(scene, call))


def _damage_before(scene: Scene, step: Step) -> Iterator[Step]:
    """The latest damage to the file, unless the file has been cut since."""
    for earlier in scene.files(step.node).earlier_steps(step):
        if is_damage(earlier):
            yield earlier
        if is_damage(earlier) or (isinstance(earlier, FileCall) and earlier.operation == "truncate"):
            return


def _after_error(scene: Scene, error: FileCall | FailedCall) -> Iterator[Dependence]:
    """An error does harm through what the program does next: it may go on, or report success."""
    until_ns = scene.next_end_ns(error.node, error.time_ns)
    ended_ns = _ended_ns(error)
    later = scene.files(error.node).calls(ended_ns, min(until_ns, ended_ns + STARTING_NS))
    yield from [(LIKELY, call) for call in later if call.number > error.number and call.operation != "read"][:1]
    yield from ((STRONG, line) for line in scene.logs.between(error.node, ended_ns, ended_ns + IDLE_NS)[:1])
    if (request := scene.traffic.trigger(error.node, error.time_ns)) is not None:
        sent = scene.traffic.sent_by(error.node, ended_ns, min(until_ns, ended_ns + STARTING_NS))
        replies = [one for one in sent if one.peer == request.node]
        replies = [one for one in replies if one.connection == request.connection] or replies
        if replies:
            yield LIKELY, request
            yield STRONG, replies[0]


def _of_undoing(scene: Scene, undone: FileUndone) -> Iterator[Dependence]:
    files = scene.files(undone.node)
    writes = files.undone_writes(undone)
    yield from ((STRONG, write) for write in writes[-1:])
    since = writes[0].number if writes else 0
    for step in files.earlier_steps(undone):
        is_renaming = isinstance(step, FileCall) and step.operation in ("rename", "remove")
        if is_renaming and (step.number > since > 0 or undone.path != undone.new_path):
            yield DIRECT, step
            return


def _of_start(scene: Scene, start: Lifecycle) -> Iterator[Dependence]:
    end = scene.last_end(start.node, start.time_ns)
    if end is None:
        return
    yield DIRECT, end
    for undone in scene.evidence.undone:
        if undone.node == start.node and end.number < undone.number < start.number:
            yield LIKELY, undone


def _state(scene: Scene, state: State) -> Iterator[Dependence]:
    """A change counts fully if it came while the failure developed. An older one had done no harm until then."""
    node, time_ns = state.node, state.time_ns
    since_ns = min(scene.subject.since_ns, time_ns - STARTING_NS // 2)
    start = scene.last_start(node, time_ns)
    started_ns = start.time_ns if start else 0
    in_use = _numbers_in_use(scene, node, time_ns)
    for strength, line in (*scene.logs.changes(node, since_ns, time_ns), *scene.logs.changes(node, 0, since_ns)):
        if line.time_ns < since_ns:
            strength *= POSSIBLE
        if line.time_ns < started_ns:  # most of what a node logs is about its memory
            strength *= LIKELY
        elif strength > WEAK and not in_use.isdisjoint(numbers_in(log_text(line.text))):
            strength = (1 + strength) / 2 if line.time_ns >= since_ns else strength / STRONG
        yield strength, line
    if start is not None and started_ns > 0:
        yield LIKELY if started_ns >= since_ns else WEAK, start
    yield from _disk_errors(scene, node, time_ns)


def _numbers_in_use(scene: Scene, node: str, time_ns: int) -> set[int]:
    """A logged change is still in force if the node keeps sending one of its numbers, such as a term."""
    sent = scene.traffic.sent_by(node, time_ns - STARTING_NS, time_ns)
    last = [message for message in sent if message.peer != CLIENTS][-LAST_MESSAGES:]
    numbers = {number for message in last for number in scene.payloads.numbers(message)}
    return {number for number in numbers if number > 1}


def _disk_errors(scene: Scene, node: str, time_ns: int) -> Iterator[Dependence]:
    """Damage lasts, so its age does not matter. A program that stops at an error has done the right thing."""
    steps = [step for step in scene.files(node).steps if step.time_ns <= time_ns and is_damage(step)]
    errors = [step for step in steps if isinstance(step, FailedCall | FileCall)]
    survived = [error for error in errors if scene.next_end_ns(node, _ended_ns(error)) > _ended_ns(error) + STOPPING_NS]
    for weight, some in (
        (DIRECT if scene.subject.is_crash else STRONG, survived),
        (LIKELY if scene.subject.is_crash else WEAK, errors),
    ):
        series = [error for error in some if error.time_ns >= some[-1].time_ns - STARTING_NS]
        yield from ((weight, error) for error in series[:1])
    lasting = [step for step in steps if isinstance(step, FileCorrupted) or getattr(step, "cause", "") == "wipe"]
    yield from ((STRONG, step) for step in lasting[-1:])


def _ended_ns(error: FileCall | FailedCall) -> int:
    return (isinstance(error, FileCall) and error.ended_ns) or error.time_ns
