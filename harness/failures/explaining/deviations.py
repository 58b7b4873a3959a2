"""What a node whose digest differs has done unlike the others, since the digests last agreed."""

from collections.abc import Sequence
from itertools import groupby

from harness.failures.explaining.clues import DIRECT, STRONG, Clues, State
from harness.failures.explaining.instances import Entry, decided
from harness.failures.explaining.logs import kind_of_line
from harness.failures.explaining.payloads import numbers_in
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.scene import Scene
from harness.record.log_lines import LogLine
from harness.text.lists import joined

MAX_GAPS = 2
MAX_LINES = 3


def add_deviations(scene: Scene, clues: Clues) -> None:
    subject = scene.subject
    entries = [one for one in decided(subject) if one.instance.isdecimal() and one.line.time_ns <= subject.until_ns]
    sentences = []
    for node in subject.digests.odd_nodes:
        if gaps := _add_gaps(scene, node, entries, clues):
            sentences.append(f"Another node has printed {joined(gaps)}, but {node} has not.")
        clues.lines += [scene.clue(STRONG, line) for line in _own_lines(scene, node)]
    if sentences:
        clues.summary.append(" ".join(sentences))


def _add_gaps(scene: Scene, node: str, entries: Sequence[Entry], clues: Clues) -> list[str]:
    """Add the node's lines around the first series of instances that only others have printed. Returns their names."""
    subject = scene.subject
    own = {int(one.instance): one.line for one in reversed(entries) if one.line.node == node}
    instances = sorted({int(one.instance) for one in entries})
    missing = [list(series) for is_own, series in groupby(instances, key=own.__contains__) if not is_own]
    names: list[str] = []
    for series in missing if own else ():
        first, last = series[0], series[-1]
        before = own.get(max((one for one in own if one < first), default=-1))
        after = own.get(min((one for one in own if one > last), default=-1))
        until_ns = after.time_ns if after else subject.until_ns
        if until_ns <= subject.digests.agreed_ns:
            continue
        between = scene.logs.between(node, before.time_ns if before else 0, until_ns)
        changes = [line for line in between if scene.logs.is_change(line) and line not in (before, after)]
        about_gap = [line for line in changes if any(first <= one <= last for one in numbers_in(log_text(line.text)))]
        shown = [*filter(None, (before, after)), *(about_gap or changes)[-MAX_LINES:]]
        clues.lines += [scene.clue(DIRECT, line) for line in shown]
        if before:
            clues.absences.append(State(STRONG, node, before.time_ns))
        names.append(f"instance {first}" if first == last else f"the instances {first} to {last}")
        if len(names) == MAX_GAPS:
            break
    return names


def _own_lines(scene: Scene, node: str) -> list[LogLine]:
    """The first line of each kind that no node with another digest has printed. This needs no pattern."""
    subject = scene.subject

    def lines_of(name: str) -> list[LogLine]:
        return scene.logs.between(name, subject.digests.agreed_ns, subject.until_ns)

    others = [name for name in subject.run.nodes if name not in subject.digests.odd_nodes]
    usual = {kind_of_line(line) for name in others for line in lines_of(name)}
    firsts: dict[str, LogLine] = {}
    for line in lines_of(node) if others else ():
        if kind_of_line(line) not in usual and scene.logs.is_notable(line):
            firsts.setdefault(kind_of_line(line), line)
    return list(firsts.values())[:MAX_LINES]
