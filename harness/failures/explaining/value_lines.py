"""What the nodes have printed about the blamed value: its lines, its instances, and the snapshots between them.

A snapshot is not recognized as such. The explanation shows the files that a node has replaced, the lines that it has
printed around that time, and its restarts.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from harness.failures.explaining.blamed_calls import holds, recovery_reads
from harness.failures.explaining.clues import DIRECT, LIKELY, Clue, Clues
from harness.failures.explaining.instances import Instances
from harness.failures.explaining.logs import kind_of_line
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.scene import Scene
from harness.record.explanation import Event
from harness.record.log_lines import LogLine
from harness.record.observations import FileCall
from harness.text.lists import joined
from harness.text.times import instant
from nemesis.plan import MILLISECOND

LINES_PER_KIND = 3
MAX_LINES = 8
MAX_REPLACED_FILES = 2
NEARBY_NS = 100 * MILLISECOND


def value_lines(scene: Scene, roots: Clues) -> list[Clue]:
    """Adds to the summary. The walk does not go on from the returned clues."""
    subject = scene.subject
    value = next(iter(subject.blamed_values or subject.values), "")
    if not value or subject.endangered or not (subject.answer or subject.blamed_values) or subject.is_crash:
        return []
    holds_value = re.compile(rf"\b{re.escape(value)}\b")
    lines = [line for line, _ in subject.run.grep(holds_value.pattern) if line.time_ns <= subject.until_ns]
    node = subject.answer.node if subject.answer else None
    instances = Instances(subject, value, holds_value)
    clues = [*(scene.clue(DIRECT, line) for line in instances.first_lines()), *_line_clues(scene, lines, node)]
    sentences = [instances.sentence(node)]
    if node and lines and subject.mistake:
        first_ns, last_ns = instances.period_ns() or (lines[0].time_ns, subject.until_ns)
        between = _Between(scene, node, value, first_ns, last_ns)
        clues += between.clues()
        sentences.append(between.sentence(is_repeated=instances.period_ns() is not None))
    if any(sentences):
        roots.summary.append(" ".join(filter(None, sentences)))
    return clues


def _line_clues(scene: Scene, lines: Sequence[LogLine], node: str | None) -> list[Clue]:
    """The first few of each kind are shown: those of the answering node, and those that no node had printed before.

    The other nodes' copies of these lines are folded into them.
    """
    texts: set[str] = set()
    shown: dict[tuple[str, bool], list[LogLine]] = defaultdict(list)
    for line in lines:
        same_kind = shown[kind_of_line(line), line.node == node]
        if (line.node == node or log_text(line.text) not in texts) and len(same_kind) < LINES_PER_KIND:
            same_kind.append(line)
        texts.add(log_text(line.text))
    by_rank = sorted((pair for same in shown.values() for pair in enumerate(same)), key=lambda pair: pair[0])
    chosen = [line for _, line in by_rank[:MAX_LINES]]
    chosen_texts = {log_text(line.text) for line in chosen}
    alike = [line for line in lines if log_text(line.text) in chosen_texts]
    kept = {*chosen, *{(line.node, log_text(line.text)): line for line in reversed(alike)}.values()}
    return [scene.clue(DIRECT if line in chosen else LIKELY, line) for line in alike if line in kept]


class _Between:
    """What may have replaced the state of a node in a period."""

    def __init__(self, scene: Scene, node: str, value: str, first_ns: int, last_ns: int) -> None:
        self._scene = scene
        self._node = node
        self._value = value
        self._period = f"Between {instant(first_ns)} and {instant(last_ns)}"
        by_file: dict[str, list[FileCall]] = defaultdict(list)
        for call in scene.files(node).calls(first_ns, last_ns):
            if call.operation == "rename":
                by_file[call.new_path].append(call)
        self._renames = dict(list(by_file.items())[:MAX_REPLACED_FILES])
        starts = [start for start in scene.evidence.starts(node) if first_ns <= start.time_ns <= last_ns]
        self._start = starts[-1] if starts else None
        reads = recovery_reads(scene, self._start) if self._start else []
        self._recovered = {read.path: read for read in reads if holds(read, value)}
        """The files from which that start has read the value."""

    def clues(self) -> Iterator[Clue]:
        scene = self._scene
        if self._start:
            yield scene.clue(DIRECT, self._start)
        for path, read in self._recovered.items():
            text = f"read {self._value} from {path}"
            yield Clue(DIRECT, Event(read.time_ns, self._node, text, "disk", data=scene.payloads.unfolded(read)), read)
        for renames in self._renames.values():
            for rename in (renames[0], renames[-1]):
                is_part_of_start = self._start is not None and 0 <= rename.time_ns - self._start.time_ns <= NEARBY_NS
                if not is_part_of_start:
                    yield scene.clue(DIRECT, rename)
                    yield from (scene.clue(DIRECT, line) for line in self._nearby_lines(rename)[:1])

    def _nearby_lines(self, rename: FileCall) -> list[LogLine]:
        """The nearest first, without those about a single request. Routine lines come last."""
        logs = self._scene.logs
        nearby = logs.between(self._node, rename.time_ns - NEARBY_NS, rename.time_ns + NEARBY_NS)
        lines = [line for line in nearby if not logs.quotes_load(line)]
        return sorted(lines, key=lambda line: (not logs.is_change(line), abs(line.time_ns - rename.time_ns)))

    def sentence(self, *, is_repeated: bool) -> str:
        node = self._node
        deeds = []
        if self._renames:
            deeds.append(f"replaced {joined([f'`{path}`' for path in self._renames])}")
        if self._start:
            deeds.append(f"started again at {instant(self._start.time_ns)}")
        if not deeds:
            return f"{self._period}, {node} did not restart, and replaced no file." if is_repeated else ""
        text = f"{self._period}, {node} {', and '.join(deeds)}."
        if self._recovered:
            text += f" It then read {self._value} from {joined([f'`{path}`' for path in self._recovered])}."
        return text
