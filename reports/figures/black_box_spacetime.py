"""The space-time diagram of a black-box run.

It shows the messages around a violation, with log lines and syncs on each node's lane. It needs only the record, so a page
has it until the failure is explained. From then on, the page has ``explanation_drawing.py`` instead.

A backend that sees the traffic writes ``trace/wire.jsonl``, one JSON array per line, with raw timestamps::

    ["message", sent_ns, delivered_ns or null if lost, source, target, bytes, preview]
    ["sync", begin_ns, end_ns, node, file]

The diagram shows the violation's own events, and divides the remaining rows equally among them to show nearby messages,
syncs and log lines.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Any

import msgspec

from harness.record.results import Violation
from harness.text.times import span
from reports.figures.spacetime_layout import (
    LETTER_WIDTH,
    LOST_ARROW_SHARE,
    MARK_RADIUS,
    MAX_STEPS,
    ROW,
    Arrow,
    Diagram,
    Layout,
    Step,
)
from reports.model import RunModel
from reports.pages.sections.log_view import classify_lines, value_pattern
from reports.wording import count, printed

FILE = "trace/wire.jsonl"
CLIENTS = "clients"
RIGHT_MARGIN = 260
_MAX_LOG_EVENTS = 6
_CONTEXT_KINDS = ("fault", "leader")
"""These events of a violation are context. The others (operations, log lines and exits) are its *evidence*."""
NEAR_NS = 50_000_000
"""Anything within this time before an event counts as near it."""


class _Message(msgspec.Struct, array_like=True, tag="message", gc=False):
    sent_ns: int
    delivered_ns: int | None
    source: str
    target: str
    size: int
    preview: str


class _Sync(msgspec.Struct, array_like=True, tag="sync", gc=False):
    begin_ns: int
    end_ns: int
    node: str
    file: str


@dataclass(frozen=True)
class _Item:
    """A candidate for a row. A message has a ``target``, and no ``arrives_ns`` if it was lost."""

    time_ns: int
    lane: str
    mark: str
    label: str
    sentence: str
    notable: bool = False
    """Whether it is evidence of the violation, or mentions one of its values."""
    conflict: bool = False
    """Whether it is highlighted as the step at which the violation shows."""
    target: str = ""
    arrives_ns: int | None = None


@dataclass(frozen=True)
class _Focus:
    """The time and the node of a piece of evidence. The diagram shows what happened near it."""

    begin_ns: int
    end_ns: int
    node: str

    def is_near(self, time_ns: int) -> bool:
        return self.begin_ns - NEAR_NS <= time_ns <= self.end_ns

    def rank(self, item: _Item) -> tuple[bool, bool, bool, int]:
        """The sort key of an item.

        Prefer items that mention the violation's values, then those during this event, then those on its node.
        """
        gap = max(0, self.begin_ns - item.time_ns, item.time_ns - self.end_ns)
        is_outside = gap > 0
        is_elsewhere = self.node not in (item.lane, item.target)
        distance_ns = gap if is_outside else self.end_ns - item.time_ns
        return not item.notable, is_outside, is_elsewhere, distance_ns


def wire_diagram(model: RunModel, violation: Violation) -> Diagram | None:
    """None if the run recorded no traffic, or the violation has no time."""
    if not violation.time_ns or not (model.directory / FILE).is_file():
        return None
    required = _violation_items(model, violation)
    foci = _foci(model, violation)

    def near(time_ns: int) -> bool:
        return any(focus.is_near(time_ns) for focus in foci)

    required += _log_events(model, min(item.time_ns for item in required), violation.time_ns, near)
    optional = [*_traffic(model, near, value_pattern(model, violation)), *_log_lines(model, violation, near)]
    rows_per_focus = max(2, (MAX_STEPS - len(required)) // len(foci))
    chosen: dict[int, _Item] = {}  # by identity, because an item can be near several events
    for focus in foci:
        around = [item for item in optional if focus.is_near(item.time_ns)]
        chosen |= {id(item): item for item in sorted(around, key=focus.rank)[:rows_per_focus]}
    items = sorted([*chosen.values(), *required], key=lambda item: item.time_ns)
    return _build_diagram(model, items, len(required) + len(optional))


def _violation_items(model: RunModel, violation: Violation) -> list[_Item]:
    """The violation's own events. The last piece of evidence is highlighted, or else an item for the violation."""
    items = [_event_item(model, event) for event in violation.events]
    evidence_indexes = [index for index, item in enumerate(items) if item.notable]
    if evidence_indexes:
        last = evidence_indexes[-1]
        items[last] = replace(items[last], conflict=True)
        return items
    verdict = _Item(
        violation.time_ns,
        _lane_of(violation),
        mark="burst",
        label="violation",
        sentence=violation.sentence,
        notable=True,
        conflict=True,
    )
    return [*items, verdict]


def _event_item(model: RunModel, event: dict[str, Any]) -> _Item:
    """The item for one of ``Violation.events``."""
    time_ns = event["time_ns"]
    node = event["node"]
    text = event["text"]
    match event["kind"]:
        case "fault":
            targets = next((fault.targets for fault in model.all_faults if fault.index == event["fault"]), ())
            lane = targets[0] if targets else CLIENTS
            return _Item(time_ns, lane, mark="bolt", label=text, sentence=f"Fault: {text}.")
        case "leader":
            return _Item(time_ns, node, mark="star", label=text, sentence=f"{node} {text}")
        case "operation":
            sentence = f"{node or 'The cluster'} completes {text}."
            return _Item(time_ns, CLIENTS, mark="circle", label=text, sentence=sentence, notable=True)
        case "log":
            return _Item(time_ns, node, mark="diamond", label=text, sentence=f"{node} logs: {text}", notable=True)
        case _:
            return _Item(time_ns, node, mark="cross", label=text, sentence=f"{node} {text}", notable=True)


def _foci(model: RunModel, violation: Violation) -> list[_Focus]:
    """A focus for each piece of evidence, or else one for the violation. An operation's begins at its invocation."""
    foci = []
    for event in violation.events:
        if event["kind"] in _CONTEXT_KINDS:
            continue
        begin_ns = end_ns = event["time_ns"]
        if event["kind"] == "operation":
            row = model.commands.get((event["process"], event["seq"]))
            if row is not None:
                begin_ns = int(model.operations["invoke_ns"][row])
        foci.append(_Focus(begin_ns, end_ns, event["node"]))
    return foci or [_Focus(violation.time_ns, violation.time_ns, _lane_of(violation))]


def _lane_of(violation: Violation) -> str:
    return violation.agents[0] if violation.agents else CLIENTS


def _traffic(model: RunModel, near: Callable[[int], bool], mentioned: re.Pattern[str]) -> Iterator[_Item]:
    decode = msgspec.json.Decoder(_Message | _Sync).decode
    zero_ns = model.started_ns
    with (model.directory / FILE).open("rb") as file:
        for line in file:
            try:
                row = decode(line)
            except msgspec.DecodeError:
                continue  # a torn last line, or a kind of row from a later version
            if isinstance(row, _Sync):
                if near(row.end_ns - zero_ns):
                    text = f"sync of {row.file or 'the directory'} done ({span(row.end_ns - row.begin_ns)})"
                    yield _Item(row.end_ns - zero_ns, row.node, "square", text, f"{row.node}: {text}.")
            elif near(row.sent_ns - zero_ns):
                yield _message(row, zero_ns, bool(mentioned.search(row.preview)))


def _message(row: _Message, zero_ns: int, notable: bool) -> _Item:
    fate = "it is lost" if row.delivered_ns is None else f"it arrives {span(row.delivered_ns - row.sent_ns)} later"
    sentence = f"{row.source} sends {count(row.size, 'byte')} to {row.target}; {fate}: {row.preview}"
    arrives_ns = None if row.delivered_ns is None else row.delivered_ns - zero_ns
    label = row.preview or count(row.size, "byte")
    return _Item(
        time_ns=row.sent_ns - zero_ns,
        lane=row.source,
        mark="dot",
        label=label,
        sentence=sentence,
        notable=notable,
        conflict=False,
        target=row.target,
        arrives_ns=arrives_ns,
    )


def _log_lines(model: RunModel, violation: Violation, near: Callable[[int], bool]) -> Iterator[_Item]:
    lines = [line for line in model.logs.lines if near(line.time_ns)]
    mentioned = value_pattern(model, violation)
    for line, weight in zip(lines, classify_lines(model, violation, lines), strict=True):
        if weight != "evidence" and line.text.strip():
            notable = bool(mentioned.search(line.text))
            yield _Item(
                line.time_ns,
                line.node,
                mark="diamond",
                label=line.text,
                sentence=f"{line.source} logs: {line.text}",
                notable=notable,
            )


def _log_events(model: RunModel, begin_ns: int, end_ns: int, near: Callable[[int], bool]) -> list[_Item]:
    """The first lines that match ``log_events`` in the gaps between the violation's events."""
    lines = (line for matches in model.log_events.values() for line in matches)
    between = {line for line in lines if begin_ns <= line.time_ns <= end_ns and not near(line.time_ns)}
    first = sorted(between, key=lambda line: (line.time_ns, line.source))[:_MAX_LOG_EVENTS]
    return [_Item(line.time_ns, line.node, "diamond", line.text, f"{line.source} logs: {line.text}") for line in first]


def _build_diagram(model: RunModel, items: list[_Item], total: int) -> Diagram:
    items = [replace(item, lane=_node_of(item.lane), target=_node_of(item.target)) for item in items]
    names = {name for item in items for name in (item.lane, item.target) if name}
    lanes = sorted(names, key=lambda name: (name != CLIENTS, len(name), name))
    layout = Layout(lanes, [item.time_ns for item in items], RIGHT_MARGIN)
    width = layout.xs[lanes[-1]] + RIGHT_MARGIN
    steps = [_step(item, row, layout, width) for row, item in enumerate(items)]
    arrows = [_arrow(item, steps[row], layout) for row, item in enumerate(items) if item.target not in ("", item.lane)]
    bands = tuple(replace(band, label="") for band in layout.fault_bands(model))
    return Diagram(
        width=width,
        height=layout.height,
        lane_width=layout.lane_width,
        lanes=tuple(layout.xs.items()),
        steps=tuple(steps),
        bands=bands,
        arrows=tuple(arrows),
        letters=(),
        total=total,
        begins_ns=layout.begin_ns,
        messages_recorded=True,
    )


def _node_of(process: str) -> str:
    """The processes of a node, named ``NODE.PROCESS``, share its lane."""
    node, _, _ = process.partition(".")
    return node


def _step(item: _Item, row: int, layout: Layout, width: float) -> Step:
    x = layout.xs[item.lane]
    max_letters = int((width - x - 24) / LETTER_WIDTH)
    label = printed(item.label.replace('"', "").replace("`", ""), 400)  # JSON is shorter without its quotes
    if len(label) > max_letters:
        label = f"{label[: max_letters - 1]}…"
    return Step(
        number=row + 1,
        lane=item.lane,
        x=x,
        y=layout.ys[row],
        mark=item.mark,
        letter="",
        hue=0,
        label=label,
        when=f"{item.time_ns / 1e9:.6f}",
        sentence=printed(item.sentence, 300),
        conflict=item.conflict,
        pause=layout.pauses[row],
    )


def _arrow(message: _Item, sent: Step, layout: Layout) -> Arrow:
    target_x = layout.xs[message.target]
    end_y = sent.y + ROW / 2  # every arrow slopes downwards
    if message.arrives_ns is None:
        end_x = sent.x + LOST_ARROW_SHARE * (target_x - sent.x)
    else:
        direction = 1 if target_x > sent.x else -1
        end_x = target_x - MARK_RADIUS / 3 * direction
        end_y = max(end_y, layout.y_at(message.arrives_ns))
    return Arrow(sent.x, sent.y, end_x, end_y, lost=message.arrives_ns is None, title=sent.sentence)
