"""What a crash depends on directly: the last input, the recovery, and the work that a kill had interrupted."""

from collections.abc import Sequence
from pathlib import PurePath

from harness.failures.explaining.clues import DIRECT, LIKELY, POSSIBLE, STRONG, Clues, State
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.file_history import is_damage, overlaps
from harness.failures.explaining.payloads import Payload, numbers_in
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.traffic import IDLE_NS
from harness.record.observations import FileCall, Lifecycle
from nemesis.plan import MILLISECOND

LAST_OPERATIONS = 6
EARLIER_FACTOR = 0.93
PAUSE_NS = 20 * MILLISECOND
"""File operations with a longer pause between them belong to different pieces of work."""
STARTING_CHANGES = 60
"""A process that has changed its files less often may still have been starting."""
DISTINCTIVE_NUMBER = 10
MAX_NUMBERS = 4
MAX_SEARCHED = 3000


def add_crash(scene: Scene, clues: Clues) -> None:
    subject = scene.subject
    if not subject.is_crash or not subject.nodes:
        return
    node = subject.nodes[0]
    crashed_ns = min((event["time_ns"] for event in subject.proof), default=subject.until_ns)
    if trigger := scene.traffic.trigger(node, crashed_ns):
        clues.lines.append(scene.clue(STRONG, trigger))
    start = scene.last_start(node, crashed_ns)
    calls = scene.files(node).calls(start.time_ns if start else 0, subject.until_ns)
    changes = [call for call in calls if call.operation != "read"]
    end = scene.last_end(node, start.time_ns) if start else None
    if start and end and len(changes) < STARTING_CHANGES:
        clues.lines.append(scene.clue(DIRECT, start))
        reads = [call for call in calls if call.operation == "read"]
        _add_recovery(scene, reads, clues)
        _add_quoted_offsets(scene, reads, clues)
        _add_interrupted_work(scene, _first_end(scene, end), clues)
    for call in [call for call in changes if call.time_ns >= crashed_ns - IDLE_NS][-1:]:
        clues.lines.append(scene.clue(STRONG, call))
    _add_numbers(scene, node, crashed_ns, clues)


def _first_end(scene: Scene, end: Lifecycle) -> Lifecycle:
    """Skip the incarnations that have changed nothing."""
    while (start := scene.last_start(end.node, end.time_ns)) and (earlier := scene.last_end(end.node, start.time_ns)):
        if any(call.operation != "read" for call in scene.files(end.node).calls(start.time_ns, end.time_ns)):
            break
        end = earlier
    return end


def _add_recovery(scene: Scene, reads: list[FileCall], clues: Clues) -> None:
    """The last read has usually ended the start. The first read of that file is often a header that directed it."""
    if not reads:
        return
    files = scene.files(reads[0].node)
    last = reads[-1]
    same_file = [read for read in reads if read.path == last.path]
    if len(same_file) > 1 and _ends_whole_file(last, same_file[-2]):
        last = same_file[-2]
    is_suspect = not last.size or any(map(is_damage, files.earlier_steps(last)))
    weight = DIRECT if is_suspect else LIKELY
    clues.lines += [scene.clue(weight, last), scene.clue(weight * STRONG, same_file[0])]
    for read in {read.path: read for read in reversed(reads)}.values():
        is_damaged = any(map(is_damage, files.earlier_steps(read)))
        clues.lines.append(scene.clue(LIKELY if is_damaged else POSSIBLE, read))


def _ends_whole_file(read: FileCall, previous: FileCall) -> bool:
    """Whether the program reads until nothing is left, and so expects an empty read. Otherwise it wanted a record."""
    is_at_end = not read.size and read.offset == read.file_size
    return is_at_end and (read.asked != previous.asked or previous.size < previous.asked)


def _add_quoted_offsets(scene: Scene, reads: list[FileCall], clues: Clues) -> None:
    """An error that names a file and a position in it is about the write of those bytes."""
    for text in _printed(scene):
        for read in {read.path: read for read in reads if PurePath(read.path).name in text}.values():
            earlier = scene.files(read.node).earlier_steps(read)
            writes = [step for step in earlier if isinstance(step, FileCall) and step.operation == "write"]
            for offset in sorted(numbers_in(text.replace(PurePath(read.path).name, ""))):
                covering = [write for write in writes if overlaps(write, offset, 1)]
                clues.lines += [scene.clue(DIRECT, write) for write in covering[:1]]


def _printed(scene: Scene) -> list[str]:
    return [log_text(event["text"]) for event in scene.subject.proof if event["kind"] == "log"]


def _add_interrupted_work(scene: Scene, end: Lifecycle, clues: Clues) -> None:
    """What the previous incarnation did last is what it may have left half done."""
    clues.lines.append(scene.clue(DIRECT, end))
    clues.states.append(State(STRONG, end.node, end.time_ns))
    changes = [call for call in scene.files(end.node).calls(0, end.time_ns) if call.operation != "read"]
    weight = DIRECT
    busy_since_ns = end.time_ns
    for call in reversed(changes[-LAST_OPERATIONS:]):
        is_unfinished = call.operation == "sync" and call.ended_ns is None
        if not is_unfinished and (call.ended_ns or call.time_ns) < busy_since_ns - PAUSE_NS:
            weight *= POSSIBLE  # that work had been finished
        clues.lines.append(scene.clue(weight, call))
        busy_since_ns = call.time_ns
        weight *= EARLIER_FACTOR


def _add_numbers(scene: Scene, node: str, crashed_ns: int, clues: Clues) -> None:
    """An error message often quotes the number that the program could not accept. Find where the node got it."""
    numbers = {number for text in _printed(scene) for number in numbers_in(text) if number >= DISTINCTIVE_NUMBER}
    if not numbers:
        return
    writes = [call for call in scene.files(node).calls(0, crashed_ns) if call.operation == "write"][-MAX_SEARCHED:]
    messages = [one for one in scene.traffic.arrived_at(node, 0, crashed_ns) if one.node != CLIENTS][-MAX_SEARCHED:]
    lines = [line for line in scene.logs.between(node, 0, crashed_ns - 1)[-MAX_SEARCHED:] if scene.logs.is_change(line)]
    sources: list[tuple[float, Sequence[Payload]]] = [(STRONG, writes), (LIKELY, messages)]
    for number in sorted(numbers)[-MAX_NUMBERS:]:
        for weight, payloads in sources:
            having = (payload for payload in reversed(payloads) if number in scene.payloads.numbers(payload))
            if found := next(having, None):
                clues.lines.append(scene.clue(weight, found))
        logged = [line for line in lines if number in numbers_in(log_text(line.text))]
        clues.lines += [scene.clue(STRONG, line) for line in logged[-2:]]
