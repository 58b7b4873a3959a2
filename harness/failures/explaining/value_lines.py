"""What the nodes have printed about the blamed value: its lines, its instances, and the snapshots between them.

A snapshot is not recognized as such. The explanation shows the files that a node has replaced, the lines that it has
printed around that time, and its restarts.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from harness.failures.explaining.clues import DIRECT, LIKELY, STRONG, Clue, Clues
from harness.failures.explaining.instances import Instances
from harness.failures.explaining.logs import kind_of_line
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.scene import Scene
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
    clues = _line_clues(scene, lines, node)
    instances = Instances(subject, value, holds_value)
    sentences = [instances.sentence(node)]
    if node and lines and subject.mistake:
        first_ns, last_ns = instances.period_ns() or (lines[0].time_ns, subject.until_ns)
        between = _Between(scene, node, first_ns, last_ns)
        clues += between.clues()
        sentences.append(between.sentence(says_none=instances.period_ns() is not None))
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

    def __init__(self, scene: Scene, node: str, first_ns: int, last_ns: int) -> None:
        self._scene = scene
        self._node = node
        self._first_ns = first_ns
        self._last_ns = last_ns
        renames = (call for call in scene.files(node).calls(first_ns, last_ns) if call.operation == "rename")
        self._renames = list({call.new_path: call for call in renames}.values())[:MAX_REPLACED_FILES]
        """The last for each file."""
        self._starts = [start for start in scene.evidence.starts(node) if first_ns <= start.time_ns <= last_ns]

    def clues(self) -> Iterator[Clue]:
        scene = self._scene
        yield from (scene.clue(DIRECT, fact) for fact in (*self._renames, *self._starts[-1:]))
        for rename in self._renames[:1]:
            steps = scene.files(self._node).earlier_steps(rename)
            writes = [step for step in steps if isinstance(step, FileCall) and step.operation == "write"]
            yield from (scene.clue(STRONG, write) for write in writes[-1:])
        for rename in self._renames:
            nearby = scene.logs.between(self._node, rename.time_ns - NEARBY_NS, rename.time_ns + NEARBY_NS)
            changes = [line for line in nearby if not scene.logs.quotes_load(line)]
            changes.sort(key=lambda line: abs(line.time_ns - rename.time_ns))
            yield from (scene.clue(DIRECT, line) for line in changes[:1])

    def sentence(self, *, says_none: bool) -> str:
        deeds = []
        if self._starts:
            deeds.append(f"started again at {instant(self._starts[-1].time_ns)}")
        deeds += [f"replaced the file {one.new_path} at {instant(one.time_ns)}" for one in self._renames]
        opening = "In between" if says_none else f"After its first line at {instant(self._first_ns)}"
        if deeds:
            return f"{opening}, {self._node} {joined(deeds)}."
        return f"{opening}, {self._node} did not restart, and replaced no file." if says_none else ""
