"""profile.png: small multiples of the share served and the latency, against the strength of each fault.

Each group of cells has two panels, one above the other. The faults that have no strength share one group.
"""

import math
from collections.abc import Sequence
from typing import NamedTuple

import matplotlib.style
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.ticker import FuncFormatter, NullLocator

from harness.runs.record.profile import HEALTHY, Cell, Profile
from reports.palette import INK, LETTER_COLOURS, OUTAGE, QUIET
from reports.plots import DPI, STYLE, WIDTH_INCHES, png_bytes
from reports.profile_text import Figures, all_cells, figures_by_cell, strength_text
from reports.wording import ascii_shown

PANELS_PER_ROW = 4
ROW_INCHES = 2.75
MARGIN_INCHES = 0.85
LEGEND_LINE_INCHES = 0.25
MARKERS = "os^Dv"
SPREAD = 0.24
"""How far the marks of different systems at one cell lie apart, as a share of the distance between cells."""
TITLES = {"delay": "slow links", "slow_sync": "slow syncs", "drop": "lost messages", "stutter": "time running"}
PLACES = {"all": "all nodes", "all+kill": "all, leader killed"}


class _Group(NamedTuple):
    title: str
    cells: list[Cell]

    @property
    def is_graded(self) -> bool:
        return self.cells[0].strength is not None


class _Series(NamedTuple):
    figures: dict[Cell, Figures]
    colour: str
    marker: str
    offset: float


def profile_png(profiles: Sequence[Profile]) -> bytes:
    rows = _rows([cell for cell in all_cells(profiles) if cell != HEALTHY])
    series = [_series(profile, index, len(profiles)) for index, profile in enumerate(profiles)]
    header_inches = 0.2 + LEGEND_LINE_INCHES * len(profiles)
    height_inches = header_inches + ROW_INCHES * len(rows)
    with matplotlib.style.context(["default", STYLE]):
        figure = Figure(figsize=(WIDTH_INCHES, height_inches), dpi=DPI)
        FigureCanvasAgg(figure)
        for number, row in enumerate(rows):
            _draw_row(figure, row, series, top_inches=height_inches - header_inches - number * ROW_INCHES)
        handles = [
            Line2D([], [], color=one.colour, marker=one.marker, label=_legend_text(profile))
            for one, profile in zip(series, profiles, strict=True)
        ]
        figure.legend(handles=handles, loc="upper left", fontsize=10)
        return png_bytes(figure)


def _legend_text(profile: Profile) -> str:
    setup = profile.setup
    load = f"{setup.nodes} nodes, {setup.rate:g} operations/s, faults held for {setup.hold_ns / 1e9:g} s"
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


def _draw_row(figure: Figure, row: Sequence[_Group], series: Sequence[_Series], top_inches: float) -> None:
    height_inches = figure.get_figheight()
    grid = figure.add_gridspec(
        2,
        len(row),
        left=MARGIN_INCHES / WIDTH_INCHES,
        right=0.99,
        top=(top_inches - 0.3) / height_inches,
        bottom=(top_inches - ROW_INCHES + 0.5) / height_inches,
        hspace=0.14,
        wspace=0.08,
    )
    for column, group in enumerate(row):
        served = figure.add_subplot(grid[0, column])
        latency = figure.add_subplot(grid[1, column])
        _label(served, latency, group, _latency_range_ms(series))
        for one in series:
            _draw_series(served, latency, group, one)
        if column == 0:
            served.set_ylabel("served")
            latency.set_ylabel("median")
        else:
            served.tick_params(labelleft=False)
            latency.tick_params(labelleft=False)


def _latency_range_ms(series: Sequence[_Series]) -> tuple[float, float]:
    """All panels share it."""
    latencies_ms = [figures.median_ns / 1e6 for one in series for figures in one.figures.values() if figures.median_ns]
    return min(latencies_ms, default=1) / 2, max([*latencies_ms, 100]) * 2


def _label(served: Axes, latency: Axes, group: _Group, range_ms: tuple[float, float]) -> None:
    served.set_title(ascii_shown(group.title, 60), loc="left", fontsize=9.5, color=INK, fontweight="bold")
    served.set_ylim(-10, 110)
    served.set_yticks([0, 50, 100], ["0", "50 %", "100 %"])
    latency.set_yscale("log")
    latency.set_ylim(*range_ms)
    latency.yaxis.set_minor_locator(NullLocator())
    latency.yaxis.set_major_formatter(FuncFormatter(_latency_label))
    for panel in (served, latency):
        panel.set_xlim(-0.5, len(group.cells) - 0.5)
        panel.set_xticks(range(len(group.cells)), [_tick_label(cell) for cell in group.cells], fontsize=8.5)
    served.tick_params(labelbottom=False, bottom=False)


def _latency_label(ms: float, _position: object) -> str:
    return f"{ms / 1000:g} s" if ms >= 1000 else f"{ms:g} ms"


def _tick_label(cell: Cell) -> str:
    return strength_text(cell) or f"{ascii_shown(cell.fault)}\n{ascii_shown(cell.on)}"


def _draw_series(served: Axes, latency: Axes, group: _Group, series: _Series) -> None:
    """A cell without figures leaves a gap in the lines, and is named by its outcome."""
    points = [
        (position + series.offset, series.figures[cell])
        for position, cell in enumerate(group.cells)
        if cell in series.figures
    ]
    positions = [position for position, _ in points]
    percents = [math.nan if one.served_share is None else 100 * one.served_share for _, one in points]
    latencies_ms = [one.median_ns / 1e6 if one.median_ns else math.nan for _, one in points]
    line = "-" if group.is_graded else "none"
    for panel, values in ((served, percents), (latency, latencies_ms)):
        panel.plot(positions, values, color=series.colour, marker=series.marker, markersize=5, linestyle=line)
    healthy = series.figures.get(HEALTHY)
    if healthy is not None and healthy.median_ns:
        latency.axhline(healthy.median_ns / 1e6, color=series.colour, linewidth=0.8, linestyle=":")
    for position, one in points:
        if one.outcome != "measured":
            colour = OUTAGE if one.outcome == "failed" else QUIET
            served.text(position, 50, one.outcome, rotation=90, ha="center", va="center", fontsize=8, color=colour)
