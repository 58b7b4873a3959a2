"""spacetime.png: the first counterexample of a run, as the page draws it, for a pull request."""

import textwrap
from typing import Any

import matplotlib.style
from matplotlib.axes import Axes
from matplotlib.patches import Rectangle
from matplotlib.patheffects import withStroke

from harness.record.explanation import read_explanation
from harness.record.results import leading_violation
from harness.text.times import instant
from reports.figures.black_box_spacetime import wire_diagram
from reports.figures.dispute_plot import story_png
from reports.figures.palette import DEVICE_COLOURS, GRID, INK, LETTER_COLOURS, OUTAGE, QUIET
from reports.figures.spacetime_layout import Diagram, Step
from reports.model import RunModel
from reports.paxos.spacetime import first_diagram
from reports.plots import DPI, STYLE, WIDTH_INCHES, figure_with_header, png_bytes
from reports.wording import ascii_shown

MAX_CONFLICTS = 4
_MARKERS: dict[str, Any] = {
    "triangle": "^",
    "diamond": "D",
    "star": "*",
    "arrow": [(-1, -1), (0.3, -1), (1.2, 0), (0.3, 1), (-1, 1), (-1, -1)],
    "square": "s",
    "circle": "o",
    "ring": "o",
    "cross": "x",
    "bolt": "v",
    "pentagon": "p",
    "burst": "*",
    "dot": ".",
}
_HOLLOW = frozenset({"triangle", "diamond", "ring"})


def spacetime_png(model: RunModel) -> bytes | None:
    """None if no violation of the run can be drawn."""
    explanation = read_explanation(model.directory)
    if explanation and explanation.instance and explanation.exact:
        return story_png(model, explanation)
    first = leading_violation(model.checks)
    diagram = wire_diagram(model, first) if first and model.is_black_box else first_diagram(model)
    if diagram is None:
        return None
    lines = _caption(diagram)
    height = diagram.height / DPI + 0.25
    below = 0.3 + 0.19 * len(lines)
    with matplotlib.style.context(["default", STYLE]):
        figure, (panel,) = figure_with_header(model, (height,), shared=False, below=below)
        panel.set_axis_off()
        panel.set_xlim(0, max(diagram.width, WIDTH_INCHES * DPI * 0.855))
        panel.set_ylim(diagram.height, 0)
        _draw(panel, diagram)
        total = figure.get_figheight()
        figure.text(0.13, (below - 0.05) / total, "\n".join(lines), color=INK, va="top", linespacing=1.4, fontsize=9)
        return png_bytes(figure)


def _draw(panel: Axes, diagram: Diagram) -> None:
    for step in diagram.steps:
        if step.conflict:
            panel.add_patch(Rectangle((0, step.y - 16), diagram.width, 32, facecolor="#fdeee7", edgecolor="none"))
    for band in diagram.bands:
        colour = DEVICE_COLOURS[band.device]
        area = (band.x, band.y), diagram.lane_width - 8, band.height
        panel.add_patch(Rectangle(*area, facecolor=colour, alpha=0.1, edgecolor="none"))
        panel.add_patch(Rectangle(*area, fill=False, edgecolor=colour, linewidth=0.6, alpha=0.35, hatch="//"))
        if band.label:
            panel.text(band.x + 2, band.y - 3, ascii_shown(band.label, 14), color=colour, fontsize=8, fontweight="bold")
    for name, x in diagram.lanes:
        panel.plot([x, x], [34, diagram.height], color=GRID, linewidth=1.5, zorder=0.5)
        panel.text(x, 22, ascii_shown(name, 14), ha="center", fontweight="bold")
    for arrow in diagram.arrows:
        line = "--" if arrow.lost else "-"
        style = {"arrowstyle": "-" if arrow.lost else "->", "linestyle": line, "color": QUIET, "linewidth": 0.9}
        panel.annotate("", (arrow.x2, arrow.y2), (arrow.x1, arrow.y1), arrowprops=style)
        if arrow.lost:
            panel.plot([arrow.x2], [arrow.y2], marker="x", color=OUTAGE, markersize=6)
    for item in diagram.durable:
        panel.text(item.x - 15, item.y, ascii_shown(item.text, 24), ha="right", va="center", fontsize=7.5, color=QUIET,
                   bbox={"facecolor": "#f1f3f5", "edgecolor": GRID, "pad": 1.5, "linewidth": 0.6})  # fmt: skip
    for step in diagram.steps:
        _draw_step(panel, step, diagram.width)


def _draw_step(panel: Axes, step: Step, width: float) -> None:
    colour = LETTER_COLOURS[step.hue] if step.letter else DEVICE_COLOURS["process"]
    panel.text(76, step.y, ascii_shown(step.when, 14), ha="right", va="center", color=QUIET, fontsize=8.5)
    if step.pause:
        panel.plot([84, width], [step.y - 27, step.y - 27], color=GRID, linestyle=":", linewidth=1.5)
    face = "white" if step.mark in _HOLLOW else colour
    edge = OUTAGE if step.conflict else colour
    panel.plot(step.x, step.y, marker=_MARKERS[step.mark], markersize=11, mfc=face, mec=edge, mew=1.6, zorder=3)
    if step.letter:
        panel.text(step.x, step.y + 0.5, step.letter, color="white", ha="center", va="center", fontsize=7.5,
                   fontweight="bold", zorder=4)  # fmt: skip
    panel.text(
        step.x + 14,
        step.y,
        ascii_shown(step.label, 110) + (" !" if step.conflict else ""),
        va="center",
        fontsize=8.5,
        color=OUTAGE if step.conflict else INK,
        fontweight="bold" if step.conflict else "normal",
        path_effects=[withStroke(linewidth=2.5, foreground="#fdeee7" if step.conflict else "white")],
        zorder=4,
    )


def _caption(diagram: Diagram) -> list[str]:
    """The meaning of the letters, how much is drawn, and the steps that break a rule."""
    drawn = f"{len(diagram.steps)} of {diagram.total}" if len(diagram.steps) < diagram.total else f"{diagram.total}"
    lines = [
        f"{drawn} steps from {instant(diagram.begins_ns)}, one lane per process, time runs downwards, not to scale"
    ]
    if diagram.durable:
        lines.append("disk = must be durable from here on, because the node has sent a message that reports it")
    lines += [ascii_shown(f"{letter} = {text}", 130) for letter, text in diagram.letters[:4]]
    conflicts = [step for step in diagram.steps if step.conflict]
    for step in conflicts[:MAX_CONFLICTS]:
        lines += textwrap.wrap(ascii_shown(f"! {step.when}: {step.sentence}", 400), 130, subsequent_indent="   ")
    return lines
