"""The restarts of a node whose digest differs, if no key shows the difference: what each interrupted and recovered."""

from collections import Counter
from collections.abc import Iterator

from harness.failures.explaining.clues import CERTAIN, DIRECT, LIKELY, POSSIBLE, STRONG, Clue, Clues, State
from harness.failures.explaining.logs import kind_of_line
from harness.failures.explaining.payloads import numbers_in
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.scene import Scene
from harness.record.log_lines import LogLine
from harness.record.observations import FileCall, Lifecycle
from harness.text.lists import joined
from harness.text.plurals import count
from harness.text.times import instant
from nemesis.plan import MILLISECOND, SECOND

MAX_RESTARTS = 2
MAX_FILES = 3
MAX_LOG_LINES = 3
LAST_WORK_NS = SECOND
RECOVERY_NS = 300 * MILLISECOND
"""What a node logs and reads within this time after its start belongs to its recovery."""


def add_restarts(scene: Scene, clues: Clues) -> None:
    """Add clues about the restarts since the digests last agreed. Earlier ones cannot have made them differ."""
    subject = scene.subject
    agreed_ns = subject.digests.agreed_ns
    starts = [start for node in subject.run.nodes for start in scene.evidence.starts(node)]
    restarts = [(end, start) for start in starts if (end := scene.last_end(start.node, start.time_ns))]
    restarts = [(end, start) for end, start in restarts if start.time_ns > agreed_ns]
    odd = [(end, start) for end, start in restarts if start.node in subject.digests.odd_nodes]
    if not odd:
        return
    clues.summary.append(_summary(subject.run.nodes, Counter(start.node for _, start in restarts), agreed_ns))
    factor = CERTAIN
    for end, start in sorted(odd, key=lambda restart: -restart[1].time_ns)[:MAX_RESTARTS]:
        clues.lines += [clue._replace(weight=clue.weight * factor) for clue in _clues(scene, end, start, starts)]
        clues.absences.append(State(factor, end.node, end.time_ns))
        factor *= STRONG


def _summary(nodes: tuple[str, ...], restarts: Counter[str], agreed_ns: int) -> str:
    since = f"Since the digests last agreed at {instant(agreed_ns)}" if agreed_ns > 0 else "In this run"
    counts = joined([f"{node} had {count(number, 'restart')}" for node, number in restarts.items()])
    others = [node for node in nodes if node not in restarts]
    return f"{since}, {counts}; {joined(others)} had none." if others else f"{since}, {counts}."


def _clues(scene: Scene, end: Lifecycle, start: Lifecycle, starts: list[Lifecycle]) -> Iterator[Clue]:
    yield scene.clue(DIRECT, end)
    yield scene.clue(DIRECT, start)
    files = scene.files(end.node)
    changes = [call for call in files.calls(end.time_ns - LAST_WORK_NS, end.time_ns) if call.operation != "read"]
    for call in _last_of_each_file(changes):
        yield scene.clue(STRONG, call, ", its last operation on that file before it went down")
    recovered_ns = _recovered_ns(scene, start)
    reads = [call for call in files.calls(start.time_ns, recovered_ns) if call.operation == "read" and call.size]
    for call in _last_of_each_file(reads):
        yield scene.clue(POSSIBLE, call)
    logged = scene.logs.between(end.node, end.time_ns - LAST_WORK_NS, end.time_ns)
    previous_start = scene.last_start(end.node, end.time_ns)
    running_ns = _recovered_ns(scene, previous_start) if previous_start else 0
    last_lines = [line for line in logged if line.time_ns > running_ns and scene.logs.is_change(line)][-MAX_LOG_LINES:]
    for line in last_lines:
        yield scene.clue(STRONG, line)
    yield from _recovery_lines(scene, start, starts, last_lines)


def _last_of_each_file(calls: list[FileCall]) -> list[FileCall]:
    last = {call.path: call for call in calls}
    return sorted(last.values(), key=lambda call: call.number)[-MAX_FILES:]


def _recovered_ns(scene: Scene, start: Lifecycle) -> int:
    return min(start.time_ns + RECOVERY_NS, scene.next_end_ns(start.node, start.time_ns))


def _logged_at(scene: Scene, start: Lifecycle) -> list[LogLine]:
    return scene.logs.between(start.node, start.time_ns, _recovered_ns(scene, start))


def _recovery_lines(scene: Scene, start: Lifecycle, starts: list[Lifecycle], last_lines: list[LogLine]) -> list[Clue]:
    """The lines that no other start has logged. Those with numbers say what it has recovered.

    A line that repeats a number of the last lines before the restart is probably about the interrupted work.
    """
    usual = {kind_of_line(line) for other in starts if other is not start for line in _logged_at(scene, other)}
    own = {kind_of_line(line): line for line in reversed(_logged_at(scene, start))}
    lines = [line for kind, line in own.items() if kind not in usual and scene.logs.is_notable(line)]
    last_numbers = {number for line in last_lines for number in _numbers(line)}
    lines = [line for line in reversed(lines) if _numbers(line)]
    clues = [scene.clue(LIKELY if _numbers(line).isdisjoint(last_numbers) else STRONG, line) for line in lines]
    return sorted(clues, key=lambda clue: -clue.weight)[:MAX_LOG_LINES]


def _numbers(line: LogLine) -> set[int]:
    return {number for number in numbers_in(log_text(line.text)) if number > 1}
