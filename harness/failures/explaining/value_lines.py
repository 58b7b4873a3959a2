"""The lines that the nodes have printed with the blamed value."""

import re
from collections import defaultdict

from harness.failures.explaining.clues import DIRECT, LIKELY, Clue
from harness.failures.explaining.logs import kind_of_line
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.scene import Scene
from harness.record.log_lines import LogLine

LINES_PER_KIND = 3
MAX_LINES = 8


def lines_with(scene: Scene, value: str) -> list[LogLine]:
    subject = scene.subject
    return [line for line, _ in subject.run.grep(rf"\b{re.escape(value)}\b") if line.time_ns <= subject.until_ns]


def line_clues(scene: Scene, lines: list[LogLine], node: str | None) -> list[Clue]:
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
