"""Lays out an explanation or a space-time diagram: a row for each event, and a lane for each node, its disk, and the clients.

A row is as high as its text, and grows when it is opened. So each row has its own slice of the lanes, and whatever lasts
for several rows is cut into a piece for each. Horizontal positions are percentages, so the lanes fit any screen.
"""

import itertools
import math
import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from harness.record.explanation import Event, Explanation, Frame, Source

_ANSWERED = re.compile(r"answered |\w+\(.*\) (returned|raised) ")
CLIENTS = "clients"
COLUMN_PX = 64
NARROW_COLUMN_PX = 28
MAX_WIDTH_PX = 440
MAX_IDLE_COLUMNS = 15
"""With more nodes than this, those without an event get no lane."""
MAX_ROOMY_COLUMNS = 6
MAX_LEVEL_NAME = 7
"""Longer names, and those of crowded lanes, are written vertically."""
MAX_NAME = 14
LETTER_PX = 7
DISK_OFFSET = 0.36
"""The distance of a disk's lane from its node's, in columns."""
LOST_GAP = 0.3
"""How far from its receiver a message ends that has not arrived, in columns."""
LABEL_ROWS = 10
PAUSE_NS = 100_000_000
"""A rule separates rows that are at least this far apart."""

Level = Literal["top", "mark", "bottom"]
"""A height within a row. The mark is level with the first line of text."""
_DEPTHS: dict[Level, float] = {"top": 0.0, "mark": 0.5, "bottom": 1.0}


class Column(NamedTuple):
    name: str
    left: float
    width: float
    x: float
    disk_x: float | None

    @property
    def label(self) -> str:
        return self.name if len(self.name) <= MAX_NAME else f"…{self.name[1 - MAX_NAME :]}"


class Line(NamedTuple):
    """``message``, ``lost`` (it did not arrive), ``call`` (a client's operation without an answer) or ``sync``."""

    kind: str
    x1: float
    y1: Level
    x2: float
    y2: Level
    has_head: bool = False
    """Whether it ends in an arrowhead, or in a cross if it is lost."""
    title: str = ""


class Arrow(NamedTuple):
    """A message that has no row of its own. It slopes across the rows of its time."""

    source: str
    target: str
    sent_ns: int
    ended_ns: int
    is_lost: bool
    title: str


class ValueEvent(Event, frozen=True, kw_only=True):
    """A step that concerns a value. Its mark shows the value's letter, so that colour alone never tells two apart."""

    letter: str
    hue: int


class Band(NamedTuple):
    """A fault in one column."""

    column: Column
    begins: bool
    fault: Event
    label: str
    """The tag of the fault's row. It is repeated every ``LABEL_ROWS`` rows, and is empty in between."""
    lasts: bool = True
    """False if it is instant, or its end is not known."""


@dataclass
class Row:
    event: Event
    frames: list[tuple[Frame, Source | None]]
    x: float | None
    """Where its mark is; None for a fault."""
    follows_pause: bool
    lines: list[Line] = field(default_factory=list)
    bands: list[Band] = field(default_factory=list)
    marks: list[float] = field(default_factory=list)
    """Its own mark, and those of the other nodes at which the same has happened."""
    tag: str = ""
    """For a fault that lasts: a short name, which also labels its bands."""

    @property
    def value(self) -> ValueEvent | None:
        return self.event if isinstance(self.event, ValueEvent) else None

    @property
    def first_source(self) -> Source | None:
        """The lines to show as soon as the row is opened."""
        return next((source for frame, source in self.frames if source and frame.is_own), None)


class Drawing:
    def __init__(
        self,
        events: Sequence[Event],
        nodes: Sequence[str],
        sources: Iterable[Source] = (),
        arrows: Iterable[Arrow] = (),
    ) -> None:
        """``events`` are in the order of time."""
        self._columns = _columns(events, nodes)
        self.columns = list(self._columns.values())
        self.without_lane = [node for node in nodes if node not in self._columns]
        self.has_disks = any(column.disk_x is not None for column in self.columns)
        self.is_crowded = len(self.columns) > MAX_ROOMY_COLUMNS
        column_px = NARROW_COLUMN_PX if self.is_crowded and not self.has_disks else COLUMN_PX
        self.width_px = min(MAX_WIDTH_PX, column_px * len(self.columns))
        longest = max((len(column.label) for column in self.columns), default=0)
        self.has_level_names = not self.is_crowded and longest <= MAX_LEVEL_NAME
        self.head_px = 34 if self.has_level_names else 20 + LETTER_PX * longest

        by_place = {(source.file, source.line): source for source in sources}
        self.rows = []
        for before, event in zip((*events[:1], *events), events, strict=False):
            frames = [(frame, by_place.get((frame.file, frame.line))) for frame in event.stack]
            self.rows.append(
                Row(event, frames, self._mark_x(event, event.node), event.time_ns - before.time_ns >= PAUSE_NS)
            )
        self._fault_numbers = itertools.count(1)
        self._drawn_arrivals: set[int] = set()
        for position in range(len(self.rows)):
            self._draw(position)
        for arrow in arrows:
            self._draw_arrow(arrow)

    @classmethod
    def of(cls, explanation: Explanation) -> Drawing:
        return cls(explanation.events, explanation.nodes, explanation.sources)

    @property
    def kinds(self) -> set[str]:
        """What the legend has to explain."""
        kinds = {line.kind for row in self.rows for line in row.lines}
        kinds.update(row.event.lane for row in self.rows)
        kinds.update("key" for row in self.rows if row.event.is_key)
        return kinds

    def _mark_x(self, event: Event, node: str) -> float | None:
        column = self._columns.get(node)
        if event.lane == "fault":
            return None
        if column is None:
            return self._columns[CLIENTS].x if event.lane == "client" else None
        return column.disk_x if event.lane == "disk" else column.x

    def _draw(self, position: int) -> None:
        row = self.rows[position]
        event = row.event
        row.marks = [x for node in (event.node, *event.nodes) if (x := self._mark_x(event, node)) is not None]
        if event.lane == "fault":
            self._draw_fault(position)
        elif row.x is None:
            return
        elif event.lane == "disk":
            self._draw_sync(position, row.x)
        elif event.peer:
            self._draw_message(position, row.x)
            if event.sent_ns is None:
                row.lines += [Line("message", row.x, "mark", x, "mark", has_head=True) for x in row.marks[1:]]
                del row.marks[1:]
        elif event.lane == "client" and event.node in self._columns:
            is_answered = _ANSWERED.match(event.text) is not None
            kind = "message" if is_answered else "call"
            row.lines.append(Line(kind, row.x, "mark", self._columns[CLIENTS].x, "mark", is_answered))

    def _rows_during(self, position: int) -> list[Row]:
        """The later rows that the event outlasts."""
        until_ns = self.rows[position].event.until_ns
        return [row for row in self.rows[position + 1 :] if until_ns is not None and row.event.time_ns < until_ns]

    def _draw_fault(self, position: int) -> None:
        first = self.rows[position]
        lasts = first.event.until_ns is not None and first.event.until_ns > first.event.time_ns
        columns = list(filter(None, map(self._columns.get, first.event.nodes)))
        if lasts and columns:
            first.tag = f"F{next(self._fault_numbers)}"
        for column in columns:
            first.bands.append(Band(column, begins=True, fault=first.event, label=first.tag, lasts=lasts))
            for distance, row in enumerate(self._rows_during(position), start=1):
                label = "" if distance % LABEL_ROWS else first.tag
                row.bands.append(Band(column, begins=False, fault=first.event, label=label))

    def _draw_sync(self, position: int, x: float) -> None:
        first = self.rows[position]
        if first.event.until_ns is None:
            return
        first.lines.append(Line("sync", x, "mark", x, "bottom"))
        for row in self._rows_during(position):
            row.lines.append(Line("sync", x, "top", x, "bottom"))

    def _draw_message(self, position: int, x: float) -> None:
        row = self.rows[position]
        event = row.event
        peer_x = self._columns[event.peer].x
        if peer_x == x or position in self._drawn_arrivals:
            return
        if event.sent_ns is not None:
            row.lines.append(Line("message", peer_x, "mark", x, "mark", has_head=True))
        elif event.until_ns is None:
            row.lines.append(Line("lost", x, "mark", _short_of(self._columns[event.peer], x), "mark", has_head=True))
        elif (arrival := self._arrival_of(position)) is None:
            row.lines.append(Line("message", x, "mark", peer_x, "mark", has_head=True))
        else:
            self._drawn_arrivals.add(arrival)
            _draw_slope(self.rows[position : arrival + 1], Line("message", x, "mark", peer_x, "mark"))

    def _draw_arrow(self, arrow: Arrow) -> None:
        """It touches a mark only if that step happened when it was sent or arrived. Otherwise it ends between rows."""
        places = [(row.event.node, row.event.time_ns) for row in self.rows]
        times = [time_ns for _, time_ns in places]
        start: Level = "mark"
        end: Level = "mark"
        if (arrow.source, arrow.sent_ns) in places:
            first = places.index((arrow.source, arrow.sent_ns))
        else:
            first = min(bisect_left(times, arrow.sent_ns), len(times) - 1)
            start = "top"
        if (arrow.target, arrow.ended_ns) in places:
            last = places.index((arrow.target, arrow.ended_ns))
        else:
            last = bisect_right(times, arrow.ended_ns) - 1
            end = "bottom"
        if last < first:  # it came and went between two rows
            first = last = max(0, last)
            start, end = "mark", "bottom"
        x = self._columns[arrow.source].x
        target = self._columns[arrow.target]
        kind, to_x = ("lost", _short_of(target, x)) if arrow.is_lost else ("message", target.x)
        _draw_slope(self.rows[first : last + 1], Line(kind, x, start, to_x, end, title=arrow.title))

    def _arrival_of(self, position: int) -> int | None:
        """The row in which the message of this row arrives, if it has one."""
        sent = self.rows[position].event
        for later in range(position + 1, len(self.rows)):
            event = self.rows[later].event
            if (event.peer, event.node, event.sent_ns) == (sent.node, sent.peer, sent.time_ns):
                return later
        return None


def _short_of(receiver: Column, from_x: float) -> float:
    return receiver.x - math.copysign(LOST_GAP * receiver.width, receiver.x - from_x)


def _draw_slope(rows: Sequence[Row], whole: Line) -> None:
    """Cut an arrow from the first row to the last into a piece for each. It is straight if the rows are equally high."""
    begins = _DEPTHS[whole.y1]
    height = len(rows) - 1 + _DEPTHS[whole.y2] - begins
    for number, row in enumerate(rows):
        piece = whole._replace(has_head=row is rows[-1])
        if row is not rows[0]:
            piece = piece._replace(x1=whole.x1 + (whole.x2 - whole.x1) * (number - begins) / height, y1="top")
        if row is not rows[-1]:
            piece = piece._replace(x2=whole.x1 + (whole.x2 - whole.x1) * (number + 1 - begins) / height, y2="bottom")
        row.lines.append(piece)


def _columns(events: Sequence[Event], cluster: Sequence[str]) -> dict[str, Column]:
    involved = [name for event in events for name in (event.node, event.peer, *event.nodes) if name]
    has_clients = CLIENTS in involved or any(event.lane == "client" for event in events)
    nodes = [node for node in dict.fromkeys((*cluster, *involved)) if node != CLIENTS]
    if len(nodes) > MAX_IDLE_COLUMNS:
        nodes = [node for node in nodes if node in involved]
    names = [CLIENTS, *nodes] if has_clients else nodes
    has_disks = any(event.lane == "disk" for event in events)
    width = 100 / max(1, len(names))
    columns = {}
    for number, name in enumerate(names):
        left = number * width
        middle = left + width / 2
        if has_disks and name != CLIENTS:
            half = DISK_OFFSET * width / 2
            columns[name] = Column(name, left, width, middle - half, middle + half)
        else:
            columns[name] = Column(name, left, width, middle, None)
    return columns
