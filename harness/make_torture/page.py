"""The page of `make torture`: the verdicts of its parts, their plots, and links to their reports."""

import base64
import contextlib
import os
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from harness.make_torture.leader_costs import AFTERMATH_NS
from harness.make_torture.outcome import Outcome, leading_outcome
from harness.make_torture.screen import STATUSES, brief, headline
from harness.record.results import EXIT_CODES
from nemesis.faults import KINDS

PAGE = "summary.html"
PLOTS = ("timeline", "latency", "availability")
_VERDICTS = {code: verdict.value for verdict, code in EXIT_CODES.items()}


class _Plot(NamedTuple):
    name: str
    link: str
    encoded: str


class _Section(NamedTuple):
    outcome: Outcome
    word: str
    verdict: str
    """Chooses the sign and the colour."""
    brief: str
    link: str | None
    plots: dict[str, _Plot]


def write_summary(store: Path, outcomes: Sequence[Outcome], repeat: str) -> Path:
    """Returns the page's path. Raises OSError if it cannot be written."""
    from reports.pages.templating import render, write_page

    store.mkdir(parents=True, exist_ok=True)
    sections = [_section(outcome, store) for outcome in outcomes]
    context = {
        "sections": sections,
        "leading": sections[outcomes.index(leading_outcome(outcomes))],
        "headline": headline(outcomes),
        "repeat": repeat,
        "ended": datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"),
        "meanings": {kind: _meaning(kind) for outcome in outcomes for kind in outcome.faults},
        "aftermath_ns": AFTERMATH_NS,
    }
    write_page(store / PAGE, render("make_torture.html.j2", context, scripts=()))
    return store / PAGE


def _section(outcome: Outcome, store: Path) -> _Section:
    return _Section(
        outcome,
        word=STATUSES[outcome.exit_code].word,
        verdict=_VERDICTS.get(outcome.exit_code, "NONE"),
        brief=brief(outcome),
        link=_link(outcome.report, store) if outcome.report else None,
        plots=_plots(outcome.run, store) if outcome.run else {},
    )


def _meaning(kind: str) -> str:
    """The first sentence of the fault's description in the manual."""
    sentence, _, _ = KINDS[kind].about.partition(". ")
    return sentence.removesuffix(".") + "."


def _plots(run: Path, store: Path) -> dict[str, _Plot]:
    """A missing or damaged picture is left out."""
    from reports.figures.picture_header import without_header

    plots = {}
    for name in PLOTS:
        file = run / f"{name}.png"
        with contextlib.suppress(OSError):
            encoded = base64.b64encode(without_header(file.read_bytes())).decode()
            plots[name] = _Plot(name, _link(file, store), encoded)
    return plots


def _link(file: Path, store: Path) -> str:
    """Not through `latest`, which the next run moves."""
    return os.path.relpath(file.resolve(), store.resolve())
