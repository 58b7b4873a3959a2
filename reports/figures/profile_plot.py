"""profile.png: small multiples of the share served and the latency, against the strength of each fault.

Each group of cells has two panels, one above the other. The faults that have no strength share one group, with a third
panel for the longest gap: after a failover, the other two look healthy.
"""

import math
from collections.abc import Sequence
from typing import NamedTuple

import matplotlib.style
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.ticker import FuncFormatter, LogLocator, NullLocator

from harness.record.profile import HEALTHY, Cell, Profile
from harness.text.plurals import count
from harness.text.times import planned_span
from reports.figures.palette import INK, LETTER_COLOURS
from reports.plots import DPI, STYLE, WIDTH_INCHES, png_bytes
from reports.text.profile_text import Figures, all_cells, figures_by_cell, strength_text, timing_text
from reports.wording import ascii_shown

PANELS_PER_ROW = 4
PANEL_INCHES = 1.0
LABELS_INCHES = 0.8
"""The room for the titles above a row, and the labels below it."""
MARGIN_INCHES = 0.85
LEGEND_LINE_INCHES = 0.25
MARKERS = "os^Dv"
SPREAD = 0.3
"""How far the marks of different systems at one cell lie apart, as a share of the distance between cells.

On an axis of strengths they are not moved, because that would read as another strength. They are hollow, to show both.
"""
TITLES = {"delay": "slow links", "slow_sync": "slow syncs", "drop": "lost messages", "stutter": "time running"}
PLACES = {"all": "all nodes", "all+kill": "all, leader killed"}


class _Group(NamedTuple):
    title: str
    cells: list[Cell]

    @property
    def is_graded(self) -> bool:
        return self.cells[0].strength is not None

    @property
    def measures(self) -> tuple[str, ...]:
        return ("served", "median") if self.is_graded else ("served", "median", "longest gap")


class _Series(NamedTuple):
    figures: dict[Cell, Figures]
    colour: str
    marker: str
    offset: float


def profile_png(profiles: Sequence[Profile]) -> bytes:
    rows = _rows([cell for cell in all_cells(profiles) if cell != HEALTHY])
    series = [_series(profile, index, len(profiles)) for index, profile in enumerate(profiles)]
    header_inches = 0.2 + LEGEND_LINE_INCHES * len(profiles)
    height_inches = header_inches + sum(map(_height_inches, rows))
    with matplotlib.style.context(["default", STYLE]):
        figure = Figure(figsize=(WIDTH_INCHES, height_inches), dpi=DPI)
        FigureCanvasAgg(figure)
        top_inches = height_inches - header_inches
        for row in rows:
            _draw_row(figure, row, series, top_inches)
            top_inches -= _height_inches(row)
        handles = [
            Line2D([], [], color=one.colour, marker=one.marker, fillstyle="none", label=_legend_text(profile))
            for one, profile in zip(series, profiles, strict=True)
        ]
        figure.legend(handles=handles, loc="upper left", fontsize=10)
        return png_bytes(figure)


def _legend_text(profile: Profile) -> str:
    setup = profile.setup
    load = f"{count(setup.nodes, 'node')}, {setup.rate:g} operations/s, {timing_text(setup)}"
    return f" {ascii_shown(profile.name, 60)}  ({ascii_shown(setup.backend)}, {load})"


def _series(profile: Profile, index: int, total: int) -> _Series:
    offset = SPREAD * (index - (total - 1) / 2) / total
    colour = LETTER_COLOURS[index % len(LETTER_COLOURS)]
    return _Series(figures_by_cell(profile), colour, MARKERS[index % len(MARKERS)], offset)


def _rows(cells: Sequence[Cell]) -> list[list[_Group]]:
    graded: dict[str, list[Cell]] = {}
    for cell in cells:
        if cell.strength is not None:
            title = f"{TITLES.get(cell.fault, cell.fault)}: {PLACES.get(cell.on, cell.on)}"
            graded.setdefault(title, []).append(cell)
    groups = [_Group(title, members) for title, members in graded.items()]
    rows = [groups[start : start + PANELS_PER_ROW] for start in range(0, len(groups), PANELS_PER_ROW)]
    if ungraded := [cell for cell in cells if cell.strength is None]:
        rows.insert(0, [_Group("crashes, partitions and disk errors", ungraded)])
    return rows


def _height_inches(row: Sequence[_Group]) -> float:
    return LABELS_INCHES + PANEL_INCHES * len(row[0].measures)


def _draw_row(figure: Figure, row: Sequence[_Group], series: Sequence[_Series], top_inches: float) -> None:
    height_inches = figure.get_figheight()
    grid = figure.add_gridspec(
        len(row[0].measures),
        len(row),
        left=MARGIN_INCHES / WIDTH_INCHES,
        right=0.99,
        top=(top_inches - 0.3) / height_inches,
        bottom=(top_inches - _height_inches(row) + 0.5) / height_inches,
        hspace=0.16,
        wspace=0.08,
    )
    for column, group in enumerate(row):
        panels = {measure: figure.add_subplot(grid[line, column]) for line, measure in enumerate(group.measures)}
        panels["served"].set_title(ascii_shown(group.title, 60), loc="left", fontsize=9.5, color=INK, fontweight="bold")
        for measure, panel in panels.items():
            _scale(panel, measure, series)
            panel.set_xlim(-0.5, len(group.cells) - 0.5)
            panel.set_xticks(range(len(group.cells)), [_tick_label(cell) for cell in group.cells], fontsize=8.5)
            panel.tick_params(labelleft=column == 0, labelbottom=measure == group.measures[-1], labelsize=8.5)
            panel.set_ylabel(measure if column == 0 else "")
            for one in series:
                _draw_series(panel, measure, group, one)


def _value(figures: Figures, measure: str) -> float:
    """A percentage, or milliseconds; NaN if there is none."""
    if measure == "served":
        return math.nan if figures.served_share is None else 100 * figures.served_share
    time_ns = figures.median_ns if measure == "median" else figures.longest_gap_ns
    return time_ns / 1e6 if time_ns else math.nan


def _scale(panel: Axes, measure: str, series: Sequence[_Series]) -> None:
    """All panels of one measure have the same scale."""
    if measure == "served":
        panel.set_ylim(-10, 110)
        panel.set_yticks([0, 50, 100], ["0", "50 %", "100 %"])
        return
    values = (_value(figures, measure) for one in series for figures in one.figures.values())
    times_ms = [value for value in values if not math.isnan(value)]
    panel.set_yscale("log")
    panel.set_ylim(min([*times_ms, 20]) / 2, max([*times_ms, 100]) * 2)
    panel.yaxis.set_major_locator(LogLocator(numticks=10))
    panel.yaxis.set_minor_locator(NullLocator())
    panel.yaxis.set_major_formatter(FuncFormatter(_time_label))


def _time_label(ms: float, _position: object) -> str:
    return ascii_shown(planned_span(ms * 1e6))


def _tick_label(cell: Cell) -> str:
    return strength_text(cell) or f"{ascii_shown(cell.fault)}\n{ascii_shown(cell.on)}"


def _draw_series(panel: Axes, measure: str, group: _Group, series: _Series) -> None:
    """A cell without figures leaves a gap in the lines, and is named by its outcome."""
    points = {position: series.figures[cell] for position, cell in enumerate(group.cells) if cell in series.figures}
    offset = 0 if group.is_graded else series.offset
    positions = [position + offset for position in points]
    values = [_value(figures, measure) for figures in points.values()]
    line = "-" if group.is_graded else "none"
    panel.plot(
        positions, values, color=series.colour, marker=series.marker, markersize=6, fillstyle="none", linestyle=line
    )
    if measure == "median" and HEALTHY in series.figures:
        panel.axhline(_value(series.figures[HEALTHY], measure), color=series.colour, linewidth=0.8, linestyle=":")
    for position, figures in points.items():
        if measure == "served" and figures.outcome != "measured":
            panel.text(
                position + series.offset,
                50,
                figures.outcome,
                rotation=90,
                ha="center",
                va="center",
                fontsize=8,
                color=series.colour,
            )
