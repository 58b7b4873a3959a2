"""The space-time diagram of a black-box run.

It shows the messages around a violation, with log lines and syncs on each node's lane. It needs only the record, so a page
has it until the failure is explained.

A backend that sees the traffic writes ``trace/wire.jsonl``, one JSON array per line, with raw timestamps::

    ["message", sent_ns, delivered_ns or null if lost, source, target, bytes, preview]
    ["sync", begin_ns, end_ns, node, file]

The diagram shows the violation's own events, and divides the remaining rows equally among them to show nearby messages,
syncs and log lines.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from operator import attrgetter
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from harness.record.explanation import Event
from harness.record.log_lines import LogLine
from harness.record.results import Violation
from harness.record.wire import WIRE
from harness.text.plurals import count
from harness.text.times import span
from reports.figures.diagram import MAX_STEPS, Diagram, fault_events, notes_on_omissions
from reports.figures.explanation_drawing import CLIENTS, Drawing
from reports.model import RunModel
from reports.pages.sections.log_view import classify_lines, value_pattern
from reports.wording import printed

_MAX_LOG_EVENTS = 6
_MAX_PREVIEW = 120
_CONTEXT_KINDS = ("fault", "leader")
"""These events of a violation are context. The others (operations, log lines and exits) are its *evidence*."""
_BY_TIME = attrgetter("time_ns")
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


class _Item(NamedTuple):
    """A candidate for a row."""

    event: Event
    notable: bool = False
    """Whether it is evidence of the violation, or mentions one of its values."""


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
        event = item.event
        gap = max(0, self.begin_ns - event.time_ns, event.time_ns - self.end_ns)
        is_outside = gap > 0
        is_elsewhere = self.node not in (event.node, event.peer)
        distance_ns = gap if is_outside else self.end_ns - event.time_ns
        return not item.notable, is_outside, is_elsewhere, distance_ns


def wire_diagram(model: RunModel, violation: Violation) -> Diagram | None:
    """None if the run recorded no traffic, or the violation has no time."""
    if not violation.time_ns or not (model.directory / WIRE).is_file():
        return None
    required = _violation_items(model, violation)
    foci = _foci(model, violation)

    def near(time_ns: int) -> bool:
        return any(focus.is_near(time_ns) for focus in foci)

    required += _log_events(model, min(item.event.time_ns for item in required), violation.time_ns, near)
    optional = [*_traffic(model, near, value_pattern(model, violation)), *_log_lines(model, violation, near)]
    rows_per_focus = max(2, (MAX_STEPS - len(required)) // len(foci))
    chosen: dict[int, _Item] = {}  # by identity, because an item can be near several events
    for focus in foci:
        around = [item for item in optional if focus.is_near(item.event.time_ns)]
        chosen |= {id(item): item for item in sorted(around, key=focus.rank)[:rows_per_focus]}
    steps = sorted((item.event for item in (*chosen.values(), *required)), key=_BY_TIME)
    names = {name for step in steps for name in (step.node, step.peer, *step.nodes) if name}
    lanes = sorted(names, key=lambda name: (len(name), name))
    named = {(step.time_ns, step.nodes) for step in steps if step.lane == "fault"}
    faults = [fault for fault in fault_events(model, lanes, steps) if (fault.time_ns, fault.nodes) not in named]
    drawing = Drawing(sorted([*faults, *steps], key=_BY_TIME), lanes)
    return Diagram(drawing, notes_on_omissions(len(steps), len(required) + len(optional)))


def _violation_items(model: RunModel, violation: Violation) -> list[_Item]:
    """The violation's own events. The last piece of evidence is highlighted, or else an item for the violation."""
    items = [_event_item(model, event) for event in violation.events]
    evidence_indexes = [index for index, item in enumerate(items) if item.notable]
    if evidence_indexes:
        last = evidence_indexes[-1]
        items[last] = _Item(replace(items[last].event, is_key=True), notable=True)
        return items
    verdict = Event(violation.time_ns, _lane_of(violation), violation.sentence, is_key=True)
    return [*items, _Item(verdict, notable=True)]


def _event_item(model: RunModel, event: dict[str, Any]) -> _Item:
    """The item for one of ``Violation.events``."""
    time_ns = event["time_ns"]
    node = event["node"]
    text = event["text"]
    match event["kind"]:
        case "fault":
            fault = next((fault for fault in model.all_faults if fault.index == event["fault"]), None)
            until_ns = fault.end_ns if fault and fault.begin_ns == time_ns else None
            return _Item(Event(time_ns, "", text, "fault", until_ns, nodes=tuple(fault.targets) if fault else ()))
        case "operation":
            where = f" at {node}" if node else ""
            return _Item(Event(time_ns, CLIENTS, f"complete {text}{where}"), notable=True)
        case "log":
            return _Item(Event(time_ns, _node_of(node), f"logs: {text}"), notable=True)
        case kind:
            return _Item(Event(time_ns, _node_of(node), text), notable=kind not in _CONTEXT_KINDS)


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
    return _node_of(violation.agents[0]) if violation.agents else CLIENTS


def _traffic(model: RunModel, near: Callable[[int], bool], mentioned: re.Pattern[str]) -> Iterator[_Item]:
    decode = msgspec.json.Decoder(_Message | _Sync).decode
    zero_ns = model.started_ns
    with (model.directory / WIRE).open("rb") as file:
        for line in file:
            try:
                row = decode(line)
            except msgspec.DecodeError:
                continue  # a torn last line, or a kind of row from a later version
            if isinstance(row, _Sync):
                if near(row.end_ns - zero_ns):
                    text = f"sync of {row.file or 'the directory'} done ({span(row.end_ns - row.begin_ns)})"
                    yield _Item(Event(row.end_ns - zero_ns, _node_of(row.node), text, "disk"))
            elif near(row.sent_ns - zero_ns):
                yield _Item(_message(row, zero_ns), notable=bool(mentioned.search(row.preview)))


def _message(row: _Message, zero_ns: int) -> Event:
    fate = "it is lost" if row.delivered_ns is None else f"it arrives {span(row.delivered_ns - row.sent_ns)} later"
    verb = "send" if row.source == CLIENTS else "sends"
    text = f"{verb} {count(row.size, 'byte')} to {row.target}; {fate}: {printed(row.preview, _MAX_PREVIEW)}"
    arrives_ns = None if row.delivered_ns is None else row.delivered_ns - zero_ns
    return Event(
        row.sent_ns - zero_ns,
        _node_of(row.source),
        text,
        until_ns=arrives_ns,
        peer=_node_of(row.target),
        data=row.preview,
    )


def _log_lines(model: RunModel, violation: Violation, near: Callable[[int], bool]) -> Iterator[_Item]:
    lines = sorted((line for line in model.logs.unsorted() if near(line.time_ns)), key=lambda line: line.time_ns)
    mentioned = value_pattern(model, violation)
    for line, weight in zip(lines, classify_lines(model, violation, lines), strict=True):
        if weight != "evidence" and line.text.strip():
            yield _Item(_logged(line), notable=bool(mentioned.search(line.text)))


def _log_events(model: RunModel, begin_ns: int, end_ns: int, near: Callable[[int], bool]) -> list[_Item]:
    """The first lines that match ``log_events`` in the gaps between the violation's events."""
    lines = (line for matches in model.log_events.values() for line in matches)
    between = {line for line in lines if begin_ns <= line.time_ns <= end_ns and not near(line.time_ns)}
    first = sorted(between, key=lambda line: (line.time_ns, line.source))[:_MAX_LOG_EVENTS]
    return [_Item(_logged(line)) for line in first]


def _logged(line: LogLine) -> Event:
    process = f" in {line.process}" if line.process else ""
    return Event(line.time_ns, line.node, f"logs{process}: {line.text}")


def _node_of(process: str) -> str:
    """The processes of a node, named ``NODE.PROCESS``, share its lane."""
    node, _, _ = process.partition(".")
    return node
