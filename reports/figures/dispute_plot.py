"""spacetime.png for a disputed instance: the lines of its explanation, beside a lane for each agent."""

import textwrap
from bisect import bisect_left
from itertools import accumulate

import matplotlib.style
from matplotlib.axes import Axes
from matplotlib.patches import Rectangle

from harness.record.explanation import Event, Explanation
from harness.text.times import instant
from reports.figures.palette import DEVICE_COLOURS, GRID, INK, OUTAGE, OUTCOME_COLOURS, QUIET, VERDICT_COLOURS
from reports.model import RunModel
from reports.plots import DPI, STYLE, WIDTH_INCHES, figure_with_header, png_bytes
from reports.text.explanation import broken_rule
from reports.wording import ascii_shown

# Lengths are in pixels.
WIDTH = WIDTH_INCHES * DPI
MARGIN = 20
LANE_WIDTH = 44
MAX_LANES_WIDTH = 310
TIME_WIDTH = 70
LINE_HEIGHT = 15
ROW_PADDING = 7
LETTER_WIDTH = 6.6
FONT_SIZE = 8.5
MAX_NAME = 16
MAX_ROWS = 80
MAX_SUMMARY = 14
ALARM_BACKGROUND = "#fdeee7"


class _Sheet:
    """Where the lanes and the rows are."""

    def __init__(self, explanation: Explanation) -> None:
        self.events = explanation.events[-MAX_ROWS:]
        self.lane_width = min(LANE_WIDTH, MAX_LANES_WIDTH / max(1, len(explanation.nodes)))
        self.xs = {name: MARGIN + self.lane_width * (index + 0.5) for index, name in enumerate(explanation.nodes)}
        self.text_x = MARGIN + self.lane_width * len(self.xs) + TIME_WIDTH
        letters = int((WIDTH - MARGIN - self.text_x) / LETTER_WIDTH)
        self.texts = [_lines(event, letters) for event in self.events]
        self.head = 10 + LETTER_WIDTH * max((len(ascii_shown(name, MAX_NAME)) for name in self.xs), default=0)
        heights = (ROW_PADDING + LINE_HEIGHT * len(lines) for lines in self.texts)
        self.tops = list(accumulate(heights, initial=self.head))
        """Those of the rows, and then the bottom of the last."""

    def y_of(self, row: int) -> float:
        """The middle of the row's first line."""
        return self.tops[row] + (ROW_PADDING + LINE_HEIGHT) / 2

    def top_at(self, time_ns: int) -> float:
        """The top of the first row from that time on."""
        return self.tops[bisect_left(self.events, time_ns, key=lambda event: event.time_ns)]


def story_png(model: RunModel, explanation: Explanation) -> bytes:
    sheet = _Sheet(explanation)
    sentences = [_plain(sentence) for sentence in explanation.summary[:MAX_SUMMARY]]
    letters = int((WIDTH - 2 * MARGIN) / LETTER_WIDTH)
    caption = [line for sentence in sentences for line in textwrap.wrap(sentence, letters, subsequent_indent="    ")]
    height = sheet.tops[-1] + LINE_HEIGHT * (len(caption) + 1)
    with matplotlib.style.context(["default", STYLE, {"text.parse_math": False}]):
        figure, (panel,) = figure_with_header(model, (height / DPI,), shared=False, below=0.1)
        box = panel.get_position()
        panel.set_position((0, box.y0, 1, box.height))
        panel.set_axis_off()
        panel.set_xlim(0, WIDTH)
        panel.set_ylim(height, 0)
        for name, x in sheet.xs.items():
            panel.plot([x, x], [sheet.head, sheet.tops[-1]], color=GRID, linewidth=1.5, zorder=1.5)
            label = ascii_shown(name, MAX_NAME)
            panel.text(x, sheet.head - 4, label, rotation=90, ha="center", va="bottom", fontsize=FONT_SIZE)
        for row in range(len(sheet.events)):
            _draw_text(panel, sheet, row)
            _draw_marks(panel, sheet, row)
        for number, line in enumerate(caption, 1):
            panel.text(MARGIN, sheet.tops[-1] + number * LINE_HEIGHT, line, va="center", fontsize=FONT_SIZE, color=INK)
        return png_bytes(figure)


def _plain(text: str) -> str:
    return ascii_shown(text.replace("`", ""), 600)


def _lines(event: Event, letters: int) -> list[str]:
    lines = textwrap.wrap(_plain(f"{event.node} {event.text}".strip()), letters)
    return [*lines, _plain(f"<- {broken_rule(event)}")] if event.breaks else lines


def _draw_text(panel: Axes, sheet: _Sheet, row: int) -> None:
    event = sheet.events[row]
    y = sheet.y_of(row)
    if event.is_key:
        height = sheet.tops[row + 1] - sheet.tops[row]
        panel.add_patch(Rectangle((0, sheet.tops[row]), WIDTH, height, facecolor=ALARM_BACKGROUND, edgecolor="none"))
    panel.text(sheet.text_x - 10, y, instant(event.time_ns), ha="right", va="center", fontsize=FONT_SIZE, color=QUIET)
    colour = VERDICT_COLOURS["ERROR"] if event.lane == "fault" else INK
    for number, line in enumerate(sheet.texts[row]):
        style = {"color": OUTAGE if event.breaks else colour, "fontsize": FONT_SIZE}
        panel.text(sheet.text_x, y + number * LINE_HEIGHT, line, style, va="center")


def _draw_marks(panel: Axes, sheet: _Sheet, row: int) -> None:
    event = sheet.events[row]
    y = sheet.y_of(row)
    if event.lane == "fault":
        height = max(3.0, sheet.top_at(event.until_ns or event.time_ns) - y)
        for x in (sheet.xs[node] for node in event.nodes if node in sheet.xs):
            area = (x - sheet.lane_width / 2, y), sheet.lane_width, height
            panel.add_patch(
                Rectangle(*area, facecolor=VERDICT_COLOURS["ERROR"], alpha=0.25, edgecolor="none", zorder=1.2)
            )
    if event.node not in sheet.xs:
        return
    x = sheet.xs[event.node]
    if event.peer in sheet.xs and event.peer != event.node:
        arrow = {"arrowstyle": "-|>", "color": OUTCOME_COLOURS["ok"], "linewidth": 1, "shrinkA": 0, "shrinkB": 3}
        panel.annotate("", (x, y), (sheet.xs[event.peer], y), arrowprops=arrow)
    colour = DEVICE_COLOURS["disk" if event.lane == "disk" else "process"]
    marker = "s" if event.lane == "disk" else "o"
    panel.plot(x, y, marker=marker, markersize=6, color=OUTAGE if event.is_key else colour, zorder=3)
