"""The log lines of all nodes around a violation, merged with its operations, faults and leader changes.

The built-in Paxos prints nothing, so the steps in its trace take the place of log lines.

A chatty node can print thousands of lines in that time. The notable ones are kept first: those that the violation
quotes, that match ``log_events``, that mention one of its values, or that are unlike most other lines. The remaining
space goes to the lines closest in time to one of the violation's events.
"""

import re
from collections import Counter
from dataclasses import dataclass

from harness.record.log_lines import LogLine
from harness.record.merged import step_text
from harness.record.results import Violation
from harness.record.store import NETWORK
from harness.workloads.specified.calls import is_call
from reports.model import RunModel, run_time
from reports.pages.sections.operations import operation_rows
from reports.protocol import ProtocolEvent
from reports.wording import value_text

MAX_LINES = 400
MAX_NOTABLE = 150
BEFORE_NS = 1_000_000_000
AFTER_NS = 200_000_000
ROUTINE_THRESHOLD = 10
"""A line is routine if more than this many lines in the window start with the same words, ignoring numbers."""
_NUMBERS = re.compile(r"[0-9a-f]*\d[0-9a-f]*")
_SHAPE_WORDS = 8
_ROUTINE_STEPS = frozenset(
    {
        "propose",
        "accepted",
        "chosen",
        "applied",
        "read",
        "leased",
        "checksum",
        "told_vote",
        "sync_begun",
        "sync_ended",
        "trial_recovery",
    }
)
"""A healthy cluster takes these steps all the time."""


@dataclass(frozen=True)
class Entry:
    time_ns: int
    node: str
    text: str
    kind: str
    """log, or the kind of an event: operation, fault, leader, exit."""
    weight: str
    """evidence, notable or routine"""


@dataclass(frozen=True)
class LogView:
    entries: tuple[Entry, ...]
    nodes: tuple[str, ...]
    begin_ns: int
    end_ns: int
    lines: int
    total: int
    """The number of lines printed between ``begin_ns`` and ``end_ns``; ``lines`` of them are shown."""


def log_view(model: RunModel, violation: Violation) -> LogView | None:
    """None if the violation has no time, or the nodes printed nothing then."""
    if not violation.time_ns:
        return None
    times: list[int] = [run_time(model, violation.time_ns), *(event["time_ns"] for event in violation.events)]
    begin = min(times) - BEFORE_NS
    end = max(times) + AFTER_NS
    if model.is_black_box:
        lines = model.logs.between(begin, end)
        weights = classify_lines(model, violation, lines)
    else:
        steps = [step for step in model.protocol.between(begin, end) if step.agent != NETWORK]
        lines = [LogLine(step.time_ns, step.agent, step_text(step.event, value_text)) for step in steps]
        weights = [_weight_of_step(step, violation) for step in steps]
    if not lines:
        return None

    def distance(index: int) -> int:
        return min(abs(lines[index].time_ns - time) for time in times)

    nearest = sorted(range(len(lines)), key=lambda index: (weights[index] != "evidence", distance(index)))
    kept = [index for index in nearest if weights[index] != "routine"][:MAX_NOTABLE]
    notable = set(kept)
    kept += [index for index in nearest if index not in notable][: MAX_LINES - len(kept)]
    entries = [Entry(lines[at].time_ns, lines[at].source, lines[at].text, "log", weights[at]) for at in sorted(kept)]
    entries += [
        Entry(event["time_ns"], event["node"], event["text"], event["kind"], "evidence")
        for event in violation.events
        if event["kind"] != "log"
    ]
    entries.sort(key=lambda entry: entry.time_ns)
    nodes = tuple(sorted({lines[index].source for index in kept}))
    return LogView(tuple(entries), nodes, begin, end, lines=len(kept), total=len(lines))


def _weight_of_step(step: ProtocolEvent, violation: Violation) -> str:
    if step.event.kind not in _ROUTINE_STEPS:
        return "notable"
    return "evidence" if step.event.slot == violation.slot else "routine"


def classify_lines(model: RunModel, violation: Violation, lines: list[LogLine]) -> list[str]:
    """Classify each line as evidence, notable or routine."""
    quoted = [event for event in violation.events if event["kind"] == "log"]
    evidence = {(event["time_ns"], event["node"], event["text"][:100]) for event in quoted}
    events = {(line.time_ns, line.text) for matches in model.log_events.values() for line in matches}
    mentioned = value_pattern(model, violation)
    shapes = [_shape(line.text) for line in lines]
    counts = Counter(shapes)

    def weight(line: LogLine, shape: str) -> str:
        if (line.time_ns, line.node, line.text[:100]) in evidence:
            return "evidence"
        notable = (
            counts[shape] <= ROUTINE_THRESHOLD or (line.time_ns, line.text) in events or mentioned.search(line.text)
        )
        return "notable" if notable else "routine"

    return [weight(line, shape) for line, shape in zip(lines, shapes, strict=True)]


def _shape(text: str) -> str:
    """The first words of a line, without numbers."""
    words = _NUMBERS.sub("", text[:200]).split()
    return " ".join(words[:_SHAPE_WORDS])


def value_pattern(model: RunModel, violation: Violation) -> re.Pattern[str]:
    """A pattern that matches the values of the violation's operations, as whole words."""
    words: set[str] = set()
    for row in operation_rows(model, violation):
        value = model.operations["value"][row]
        parts = value[-2:] if isinstance(value, list | tuple) else [value]
        if is_call(model.operations["f"][row]):  # its arguments, but not the key, which most lines have
            arguments = value[0] if isinstance(value, tuple) else value
            parts = [argument for argument in arguments.values() if argument != model.operations["key"][row]]
        words |= {part for part in parts if isinstance(part, str) and part}
    if not words:
        return re.compile("(?!)")  # matches nothing
    return re.compile("|".join(rf"(?<![A-Za-z0-9]){re.escape(word)}(?![0-9])" for word in sorted(words)))
