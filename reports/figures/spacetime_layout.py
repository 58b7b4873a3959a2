"""The geometry of a space-time diagram: a lane per process, a row per step, and time running downwards.

Rows are evenly spaced, because the order matters more than the scale. Lengths are in pixels.
``spacetime`` fills a diagram for the built-in Paxos, and ``wire`` for other systems.
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate, pairwise

from harness.text.lists import joined
from harness.text.times import span
from reports.model import RunModel, device
from reports.wording import shown

MAX_STEPS = 48
WIDTH = 940
GUTTER = 84
ROW = 34
PAUSE_ROOM = 22
"""Extra height before a step that follows a long pause."""
LETTER_WIDTH = 7
HEAD = 46
MIN_LANE_WIDTH = 104
MAX_LANE_WIDTH = 220
MARK_RADIUS = 11
"""Arrows begin and end this far from the middle of a lane, so that they do not cross the marks."""
LOST_ARROW_SHARE = 0.8
"""The arrow of a lost message covers this share of the way."""
_PAUSE_NS = 20_000_000


@dataclass(frozen=True)
class Step:
    """One row: what happened, where it is drawn, and what it means."""

    number: int
    lane: str
    x: float
    y: float
    mark: str
    letter: str
    hue: int
    """The index of the letter's colour, 0 to 3."""
    label: str
    when: str
    sentence: str
    conflict: bool
    pause: str
    """Length of a long pause before this step; empty if there is none."""


@dataclass(frozen=True)
class Band:
    """The shaded period of a fault on one lane. ``device`` is the fault's category, and selects the colour."""

    x: float
    y: float
    height: float
    device: str
    label: str
    title: str


@dataclass(frozen=True)
class Arrow:
    """A message; a lost one ends in a cross."""

    x1: float
    y1: float
    x2: float
    y2: float
    lost: bool
    title: str


@dataclass(frozen=True)
class Durable:
    """A "disk" note: a promise or vote that must be durable from here on.

    It is drawn left of ``x``, the lane's middle.
    """

    x: float
    y: float
    text: str

    @property
    def width(self) -> float:
        return round(4 + 5.9 * len(self.text), 1)

    @property
    def left(self) -> float:
        return self.x - 13 - self.width


@dataclass(frozen=True)
class Diagram:
    """Ready to be drawn; lengths in pixels."""

    width: float
    height: float
    lane_width: float
    lanes: tuple[tuple[str, float], ...]
    """(name, x of its middle)"""
    steps: tuple[Step, ...]
    bands: tuple[Band, ...]
    arrows: tuple[Arrow, ...]
    letters: tuple[tuple[str, str], ...]
    """(letter, what the value is)"""
    total: int
    """The number of relevant steps, of which ``len(steps)`` are drawn."""
    begins_ns: int
    """Time of the first row."""
    messages_recorded: bool
    durable: tuple[Durable, ...] = ()


class Layout:
    """The pixel positions of lanes and rows.

    ``times``: the time of each row; ``margin``: the room right of the last lane.
    """

    def __init__(self, lanes: Sequence[str], times: Sequence[int], margin: int) -> None:
        self.times = times
        self.begin_ns = times[0]
        self.end_ns = times[-1]
        self.lane_width = max(MIN_LANE_WIDTH, min(MAX_LANE_WIDTH, (WIDTH - GUTTER - margin // 2) // len(lanes)))
        self.xs = {name: GUTTER + self.lane_width * (index + 0.5) for index, name in enumerate(lanes)}
        """The middle of each lane."""
        gaps_ns = [0, *(late - early for early, late in pairwise(times))]
        self.pauses = [span(gap_ns) if gap_ns > _PAUSE_NS else "" for gap_ns in gaps_ns]
        """For each row, the length of a long pause before it, or ""."""
        heights = (ROW + (PAUSE_ROOM if pause else 0) for pause in self.pauses)
        self.ys = list(accumulate(heights, initial=HEAD - 0.1 * ROW))[1:]
        """The middle of each row."""
        self.height = self.ys[-1] + 0.7 * ROW

    def y_at(self, time_ns: int) -> float:
        """Interpolates between rows, and puts earlier and later times half a row beyond the ends."""
        times = self.times
        ys = self.ys
        if not self.begin_ns <= time_ns <= self.end_ns:
            return ys[0] - 0.5 * ROW if time_ns < self.begin_ns else ys[-1] + 0.5 * ROW
        row = bisect_left(times, time_ns)
        if times[row] == time_ns:
            return ys[row]
        part = (time_ns - times[row - 1]) / (times[row] - times[row - 1])
        return ys[row - 1] + part * (ys[row] - ys[row - 1])

    def fault_bands(self, model: RunModel) -> Iterator[Band]:
        """Shaded bands for the faults that took effect on these lanes during these rows."""
        for fault in model.all_faults:
            until = self.end_ns + 1 if fault.end_ns is None else fault.end_ns
            if fault.begin_ns is None or not fault.landed or fault.begin_ns > self.end_ns or until < self.begin_ns:
                continue
            top = self.y_at(fault.begin_ns)
            bottom = self.y_at(until)
            title = f"{shown(fault.describe)}, on {joined([shown(name, 16) for name in fault.targets])}"
            for left in (self.xs[name] - self.lane_width / 2 + 4 for name in fault.targets if name in self.xs):
                yield Band(
                    left,
                    top,
                    height=max(6.0, bottom - top),
                    device=device(fault.kind),
                    label=shown(fault.kind, 16),
                    title=title,
                )
