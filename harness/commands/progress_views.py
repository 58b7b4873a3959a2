"""What the progress of a run, a campaign and other work looks like: as a frame on a terminal, and as a line of a log.

rich is imported only to draw a frame, which keeps commands quick to start.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

lazy from rich.spinner import Spinner
lazy from rich.text import Text

from harness.commands.control_characters import one_line
from harness.runs.progress import PHASES
from harness.text.plurals import count
from harness.text.times import clock

if TYPE_CHECKING:  # a dataclass would load a lazy import of a field's type
    from rich.console import RenderableType

    from harness.api.listener import Work
    from harness.runs.progress import Status

LABEL_WIDTH = 11
LONGEST_BAR = 40
MAX_FINDINGS = 5
MAX_ONGOING = 4
_LEVELS = "▁▂▃▄▅▆▇█"
_ASCII_LEVELS = "_.:-=+*#"
_NODE_STYLES = {"down": "magenta", "paused": "yellow", "leader": "bold cyan", "up": "none"}


@dataclass(frozen=True)
class BusyView:
    """Work whose progress is unknown."""

    what: str
    began_s: float = field(default_factory=time.monotonic)

    def line(self) -> str:
        return f"{self.what} ({clock(time.monotonic() - self.began_s)})"

    def frame(self, width: int) -> RenderableType:
        spinner = Spinner("dots" if _has_symbols() else "line", _text(self.line()), style="cyan")
        spinner.start_time = self.began_s
        return spinner.render(time.monotonic())


@dataclass(frozen=True)
class WorkView:
    """Work with a total, a time limit or both."""

    work: Work
    began_s: float

    def line(self) -> str:
        detail = f"; {self.work.detail}" if self.work.detail else ""
        return f"  {self._count()}{detail}"

    def frame(self, width: int) -> RenderableType:
        work = self.work
        elapsed_s = time.monotonic() - self.began_s
        share, left_s = _estimate(work.done, work.total, elapsed_s, work.limit_s)
        if not work.is_even:
            left_s = None
        rows = [_bar(work.title, share, f"{self._count()}  {_times(elapsed_s, left_s)}", width)]
        if work.detail:
            rows.append(_row("", _text(work.detail)))
        return _stacked(rows)

    def _count(self) -> str:
        total = "" if self.work.total is None else f"/{self.work.total}"
        return f"{self.work.done}{total} {self.work.noun}"


@dataclass(frozen=True)
class RunView:
    status: Status
    rates: Sequence[float]
    """Successful operations per second, for each recent interval."""

    def line(self) -> str:
        status = self.status
        counts = status.operations
        limit = f"/{round(status.duration_ns / 1e9, 1):g} s" if status.elapsed_ns <= status.duration_ns else " s"
        return (
            f"{status.phase:9} {status.elapsed_ns / 1e9:5.1f}{limit}  "
            f"ok {counts.get('ok', 0)}  fail {counts.get('fail', 0)}  unknown {counts.get('info', 0)}  "
            f"leader {status.leader or '-'}  up {len(status.up)}/{len(status.up) + len(status.down)}  "
            f"faults: {', '.join(status.active) or '-'}"
        )

    def frame(self, width: int) -> RenderableType:
        status = self.status
        elapsed_ns = 0 if status.phase == "start" else min(status.elapsed_ns, status.duration_ns)
        times = f"{clock(elapsed_ns / 1e9)} of {clock(status.duration_ns / 1e9)}"
        counts = status.operations
        totals = f"{counts.get('ok', 0):,} ok, {counts.get('fail', 0):,} failed, {counts.get('info', 0):,} unknown"
        return _stacked(
            [
                _bar(PHASES.get(status.phase, status.phase), elapsed_ns / max(1, status.duration_ns), times, width),
                *self._nodes(width - LABEL_WIDTH),
                _row("faults", self._faults()),
                _row("throughput", self._throughput(width)),
                _row("operations", _text(totals)),
            ]
        )

    def _nodes(self, width: int) -> list[Text]:
        """Each node has a fixed place, so that only its state changes."""
        names = self.status.nodes or (*self.status.up, *self.status.down)
        cell = max(map(len, names), default=0) + len(" leader") + 3
        per_row = max(1, (width + 3) // cell)
        rows: list[Text] = []
        for first in range(0, len(names), per_row):
            text = _text("")
            for name in names[first : first + per_row]:
                state = self._state(name)
                text += _text(f"{name} {state}".ljust(cell), _NODE_STYLES[state])
            text.rstrip()
            rows.append(_row("" if rows else "nodes", text))
        return rows

    def _state(self, name: str) -> str:
        if name in self.status.down:
            return "down"
        if any(kind == "pause" and name in targets for kind, targets in self._active()):
            return "paused"
        return "leader" if name == self.status.leader else "up"

    def _active(self) -> list[tuple[str, tuple[str, ...]]]:
        return list(zip(self.status.active, self.status.targets, strict=False))

    def _faults(self) -> Text:
        faults = [" ".join((kind.replace("_", " "), *targets)) for kind, targets in self._active()]
        return _text(", ".join(faults), "yellow") if faults else _text("none", "dim")

    def _throughput(self, width: int) -> Text:
        now = f"{self.rates[-1] if self.rates else 0:,.0f} ok/s"
        length = _bar_width(width)
        return _text(sparkline(self.rates[-length:]).ljust(length), "cyan") + _text(f"  {now}")


@dataclass(frozen=True)
class CampaignView:
    started_s: float
    runs: int
    max_runs: int | None
    limit_s: float | None
    failures: int
    undecided: dict[str, int]
    repeating: int
    shrinking: int
    findings: tuple[str, ...]
    explaining: bool = False
    ongoing: tuple[str, ...] = ()
    """How far each run in progress has got."""
    cells: tuple[int, int] | None = None
    """How many cells of the table are filled, and how many it has."""
    cells_left_s: float | None = None

    def line(self) -> str:
        wall_s = time.monotonic() - self.started_s
        limit = "" if self.limit_s is None else f"/{self.limit_s:.0f}"
        parts = (f"{wall_s:4.0f}{limit} s", f"{self._runs()} ({pace(self.runs, wall_s)})", *self._outcomes())
        table = [f"table: {self._table(*self.cells)}"] if self.cells else []
        return "  ".join((*parts, *table, *self._side_work(), *self.ongoing[:1]))

    def frame(self, width: int) -> RenderableType:
        wall_s = time.monotonic() - self.started_s
        share, left_s = _estimate(self.runs, self.max_runs, wall_s, self.limit_s)
        runs = ", ".join((f"{self._runs()} ({pace(self.runs, wall_s)})", *self._outcomes()))
        rows = [_bar("searching", share, _times(wall_s, left_s), width), _row("so far", _text(runs))]
        if self.cells:
            filled, cells = self.cells
            rows.insert(1, _bar("table", filled / cells, self._table(filled, cells), width))
        for number, run in enumerate(self.ongoing[:MAX_ONGOING]):
            rows.append(_row("" if number else "running", _text(run)))
        if side_work := self._side_work():
            rows.append(_row("also", _text(", ".join(side_work))))
        findings = [_text(finding, "magenta") for finding in self.findings[:MAX_FINDINGS]]
        if len(self.findings) > MAX_FINDINGS:
            findings.append(_text(f"and {len(self.findings) - MAX_FINDINGS} more"))
        first, *others = findings or [_text("none", "dim")]
        return _stacked([*rows, _row("findings", first), *(_row("", finding) for finding in others)])

    def _table(self, filled: int, cells: int) -> str:
        left = "" if self.cells_left_s is None else f", {clock(self.cells_left_s)} left"
        return f"{filled:,} of {cells:,}{left}"

    def _runs(self) -> str:
        if self.max_runs is not None:
            return f"{self.runs}/{self.max_runs} runs"
        return count(self.runs, "run")

    def _outcomes(self) -> list[str]:
        failures = count(self.failures, "failure")
        return [failures, *(f"{number} {verdict.lower()}" for verdict, number in self.undecided.items())]

    def _side_work(self) -> list[str]:
        parts = []
        if self.repeating:
            parts.append(f"repeating {self.repeating} to check exact replay")
        if self.shrinking:
            parts.append(f"shrinking {self.shrinking}")
        if self.explaining:
            parts.append("explaining 1")
        return parts


def pace(runs: int, wall_s: float) -> str:
    rate = runs / max(wall_s, 1e-9)
    if rate >= 10:
        return f"{rate:.0f}/s"
    return f"{rate:.1f}/s" if rate >= 1 else f"{rate * 60:.1f}/min"


def sparkline(values: Sequence[float]) -> str:
    """One bar for each value. Zero is a gap, so that an outage stands out."""
    levels = _LEVELS if _has_symbols() else _ASCII_LEVELS
    highest = max(values, default=0)
    return "".join(levels[round(value / highest * (len(levels) - 1))] if value > 0 else " " for value in values)


def _estimate(done: int, total: int | None, elapsed_s: float, limit_s: float | None) -> tuple[float, float | None]:
    """The finished share of the work and the time left, by whichever limit comes first. The time may be unknown."""
    shares = [0.0]
    left_s = []
    if limit_s:
        shares.append(elapsed_s / limit_s)
        left_s.append(max(0.0, limit_s - elapsed_s))
    if total and done:
        shares.append(done / total)
        left_s.append(max(0, total - done) * elapsed_s / done)
    return min(1.0, max(shares)), min(left_s, default=None)


def _times(elapsed_s: float, left_s: float | None) -> str:
    if left_s is None:
        return clock(elapsed_s)
    return f"{clock(elapsed_s)}, {clock(left_s)} left" if left_s >= 0.5 else f"{clock(elapsed_s)}, finishing"


def _has_symbols() -> bool:
    return sys.stderr.encoding.lower().startswith("utf")


def _text(text: str, style: str = "") -> Text:
    """Every string enters a frame here, so that it stays text."""
    return Text().append(one_line(text).replace("\t", " "), style)


def _row(label: str, value: Text) -> Text:
    return _text(f"{label} ".ljust(LABEL_WIDTH), "dim") + value


def _bar_width(width: int) -> int:
    return max(10, min(LONGEST_BAR, width - LABEL_WIDTH - 38))


def _bar(label: str, share: float, after: str, width: int) -> Text:
    length = _bar_width(width)
    filled = round(share * length)
    full, empty = "━─" if _has_symbols() else "#."
    bar = _text(full * filled, "cyan") + _text(empty * (length - filled), "dim")
    return _text(f"{label} ".ljust(LABEL_WIDTH), "bold") + bar + _text(f"  {after}")


def _stacked(rows: Sequence[Text]) -> Text:
    return Text("\n").join(rows)
