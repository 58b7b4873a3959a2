"""Draws compare.png: for each metric, the ratio of head to base, its interval, every pair, the tolerance and the noise.

The picture is self-contained and deterministic. Marker shapes repeat the meaning of the colours.
"""

import textwrap

import matplotlib.style
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import Patch
from matplotlib.ticker import FixedLocator, FuncFormatter, NullLocator
from msgspec.structs import replace

from harness.regression.result import DECISION_WORDS, Comparison, Finding, GateResult
from harness.regression.text import notable, title
from harness.text.plurals import count
from reports.figures.palette import GRID, INK, QUIET, VERDICT_COLOURS, VERDICT_WORDS
from reports.plots import DPI, STYLE, WIDTH_INCHES, png_bytes
from reports.wording import ascii_shown

DECISION_COLOURS = {
    "same": VERDICT_COLOURS["PASS"],
    "better": VERDICT_COLOURS["PASS"],
    "worse": VERDICT_COLOURS["FAIL"],
    "unknown": VERDICT_COLOURS["INCONCLUSIVE"],
}
HEADLINES = VERDICT_WORDS | {"PASS": "No regression", "FAIL": "Worse than the base"}
DECISION_MARKERS = {"same": "o", "better": "<", "worse": "X", "unknown": "s"}
TICKS = (0.8, 0.9, 1.0, 1.1, 1.2, 1.3)
FAR_TICKS = (0.25, 0.5, 1.0, 1.5, 2.0, 3.0, 4.0)
LOWEST = 0.25
HIGHEST = 4.0
"""Ratios outside this range are drawn at the edge."""
MAX_DOTS = 400
ROW_INCHES = 0.62
HEADLINE_INCHES = 0.95
TEXT_LINE_INCHES = 0.2
PANEL_GAP_INCHES = 0.95
FOOTER_INCHES = 0.62
PANEL_LEFT = 0.24
PANEL_WIDTH = 0.5
"""As shares of the picture's width. The metrics' names are to the left of a panel, and their values to the right."""


def compare_png(result: GateResult) -> bytes:
    """A header, and below it a panel for each comparison, with a row for each metric."""
    shown = [replace(comparison, findings=notable(comparison, accepted)) for comparison, accepted in result.judged]
    drawn = [comparison for comparison in shown if comparison.findings]
    lines = textwrap.wrap(ascii_shown(result.sentence, 330), width=118)
    panel_inches = [len(comparison.findings) * ROW_INCHES for comparison in drawn] or [ROW_INCHES]
    header_inches = HEADLINE_INCHES + TEXT_LINE_INCHES * len(lines)
    total_inches = header_inches + sum(panel_inches) + PANEL_GAP_INCHES * (len(panel_inches) - 1) + FOOTER_INCHES
    with matplotlib.style.context(["default", STYLE]):
        figure = Figure(figsize=(WIDTH_INCHES, total_inches), dpi=DPI, facecolor="white")
        FigureCanvasAgg(figure)
        _draw_header(figure, result, lines)
        top_inches = header_inches
        for index, inches in enumerate(panel_inches):
            bottom = _below_top(figure, top_inches + inches)
            panel = figure.add_axes((PANEL_LEFT, bottom, PANEL_WIDTH, inches / total_inches))
            if drawn:
                _draw(panel, drawn[index])
            else:
                panel.set_axis_off()
                panel.text(0.5, 0.5, "nothing was compared", ha="center", color=QUIET, transform=panel.transAxes)
            top_inches += inches + PANEL_GAP_INCHES
        return png_bytes(figure)


def _below_top(figure: Figure, inches: float) -> float:
    """Convert to matplotlib's y, which goes from 0 at the bottom to 1 at the top."""
    return 1 - inches / figure.get_figheight()


def _draw_header(figure: Figure, result: GateResult, lines: list[str]) -> None:
    headline_y = _below_top(figure, inches=0.3)
    colour = VERDICT_COLOURS[result.verdict]
    figure.text(0.02, headline_y, HEADLINES[result.verdict], fontsize=15, fontweight="bold", color=colour, va="center")
    about = f"head: {ascii_shown(result.head, 40)}  |  base: {ascii_shown(result.base, 40)}"
    figure.text(0.985, headline_y, about, color=QUIET, va="center", ha="right")
    figure.text(0.02, _below_top(figure, inches=0.52), "\n".join(lines), color=INK, va="top", linespacing=1.35)


def _draw(panel: Axes, comparison: Comparison) -> None:
    rows = comparison.findings
    panel.set_xscale("log")
    low, high = _axis_limits(rows)
    panel.set_xlim(low, high)
    ticks = FAR_TICKS if high / low > 1.8 else TICKS
    panel.xaxis.set_major_locator(FixedLocator([tick for tick in ticks if low <= tick <= high]))
    panel.xaxis.set_minor_locator(NullLocator())
    panel.xaxis.set_major_formatter(FuncFormatter(lambda value, _: f"{100 * (value - 1):+.0f} %"))
    panel.set_xlabel(f"head against {comparison.against or 'base'}: more is worse")
    panel.set_ylim(len(rows) - 0.4, -0.6)
    panel.set_yticks(range(len(rows)), [ascii_shown(row.metric, 70).replace(" (", "\n(") for row in rows])
    panel.tick_params(axis="y", length=0)
    panel.grid(False, axis="y")
    panel.axvline(1.0, color=INK, linewidth=1.0)
    for index, row in enumerate(rows):
        _draw_row(panel, index, row, low, high)
    unit = title(comparison)
    if any(row.pairs for row in rows):
        unit += f"; a dot is a {comparison.unit}"
    panel.set_title(unit, loc="left", fontsize=8.5, color=QUIET, pad=5)
    handles = [
        Line2D([], [], color=INK, marker="o", label="ratio and interval"),
        Line2D([], [], color=INK, linestyle=":", label="tolerance"),
    ]
    if any(row.noise is not None for row in rows):
        handles.append(Patch(facecolor=GRID, edgecolor=QUIET, hatch="////", label="base against base"))  # type: ignore[arg-type]
    panel.legend(handles=handles, loc="lower right", bbox_to_anchor=(1.49, 1.0), ncols=len(handles), borderaxespad=0.15)


def _axis_limits(rows: tuple[Finding, ...]) -> tuple[float, float]:
    """A range that contains every interval, and at least 0.8 to 1.35."""
    ends = [end for row in rows for end in _ends(row)]
    ends += [end for row in rows if row.noise for end in (row.noise.low, row.noise.high)]
    low = min(ends, default=1.0) * 0.95
    high = max(ends, default=1.0) * 1.05
    return max(LOWEST, min(0.8, low)), min(HIGHEST, max(1.35, high))


def _draw_row(panel: Axes, index: int, row: Finding, low: float, high: float) -> None:
    colour = DECISION_COLOURS[row.decision]
    words = f"{ascii_shown(row.base, 16)} -> {ascii_shown(row.head, 16)}\n{DECISION_WORDS[row.decision]}"
    if row.pairs:
        words += f" ({count(len(row.pairs), 'pair')})"
    panel.text(1.02, index, words, transform=panel.get_yaxis_transform(), va="center", color=colour, fontsize=8.5)
    if row.noise is not None:
        panel.barh(index, row.noise.high - row.noise.low, left=row.noise.low, height=0.62, facecolor=GRID,
                   edgecolor=QUIET, hatch="////", linewidth=0.5)  # fmt: skip
    shown = row.pairs[:MAX_DOTS]
    inside = [min(max(ratio, low), high) for ratio in shown]
    heights = [index + 0.24 * _jitter(number) for number in range(len(shown))]
    panel.plot(inside, heights, linestyle="", marker=".", markersize=3.5, color=QUIET, alpha=0.45)
    ends = _ends(row)
    if not ends:
        return
    left, middle, right = (min(max(end, low), high) for end in ends)
    floor = 1.0 + (row.interval.floor if row.interval else row.tolerance)
    panel.plot([floor, floor], [index - 0.42, index + 0.42], color=INK, linestyle=":", linewidth=1.6)
    panel.plot([left, right], [index, index], color=colour, linewidth=3, solid_capstyle="butt")
    marker = DECISION_MARKERS[row.decision]
    panel.plot([middle], [index], marker=marker, markersize=8, color=colour, markeredgecolor="white")


def _ends(row: Finding) -> tuple[float, ...]:
    """The lower bound, the ratio and the upper bound. For an exact cost they are equal."""
    if row.interval is not None:
        return row.interval.low, row.interval.ratio, row.interval.high
    if row.base_value and row.head_value is not None:
        return (row.head_value / row.base_value,) * 3
    return ()


def _jitter(number: int) -> float:
    """One of eleven levels from -1 to 1, in a fixed but scrambled order, so that equal dots do not hide each other."""
    level = number * 7 % 11
    return level / 5 - 1
