"""What `torture profile` prints."""

from collections.abc import Sequence
from pathlib import Path

import click
import msgspec

from harness.campaigns.profiling.session import Page
from harness.commands.output import emit_result, print_headline
from harness.commands.wrapping import wrapped
from harness.record.profile import VERSION, Profile, verdict_of
from harness.record.results import EXIT_CODES, EXIT_INTERRUPTED, Verdict
from harness.text.abridging import shortened
from reports.text import profile_text
from reports.text.profile_text import Figures
from reports.wording import shown

ALONE = [("served", "median", "p99", "available", "longest stop", "normal after")]
SIDE_BY_SIDE = [("served", "median", "normal after"), ("p99", "available", "longest stop")]
"""The columns of each table. 80 characters have room for these, with one profile and with two."""
ABBREVIATED = {"available": "avail."}
MAX_PROBLEMS = 5


def print_page(page: Page, warnings: Sequence[str], *, as_json: bool) -> int:
    """Returns the exit code."""
    profiles = page.profiles
    verdict = verdict_of(profiles)
    exit_code = EXIT_INTERRUPTED if page.interrupted and verdict is not Verdict.FAIL else EXIT_CODES[verdict]
    if as_json:
        return emit_result(
            exit_code,
            verdict=verdict,
            run_directory=str(page.directory),
            sentence=profile_text.sentence(profiles),
            version=VERSION,
            profiles=[_with_cells(profile) for profile in profiles],
            notes=profile_text.notes(profiles),
            warnings=warnings,
        )
    for profile in profiles:
        name = "" if profile.name == profile.system else f"{profile.name}: "
        click.echo(wrapped("", shown(name + profile_text.setup_text(profile), 600), hang=2))
    for columns in ALONE if len(profiles) == 1 else SIDE_BY_SIDE:
        click.echo("\n".join(["", *_table(profiles, columns)]))
    click.echo()
    for note in profile_text.notes(profiles):
        click.echo(wrapped("note: ", shown(note, 600)))
    print_headline(verdict, profile_text.sentence(profiles))
    _print_problems(profiles)
    click.echo(f"profile  {page.directory}")
    if (page.directory / "report.html").is_file():
        click.echo(f"report   {page.directory / 'report.html'}")
    return exit_code


def _with_cells(profile: Profile) -> dict[str, object]:
    figures = profile_text.figures_by_cell(profile)
    cells = [msgspec.to_builtins(cell) | one._asdict() for cell, one in figures.items()]
    return {**msgspec.to_builtins(profile), "cells": cells}


def _table(profiles: Sequence[Profile], columns: Sequence[str]) -> list[str]:
    cells = profile_text.all_cells(profiles)
    # A heading of two words takes two lines.
    headings = [ABBREVIATED.get(column, column).rpartition(" ") for column in columns]
    labels = [["", ""], ["fault", "on"], *([profile_text.fault_text(cell), cell.on] for cell in cells)]
    blocks = [_aligned(labels, "<")]
    for profile in profiles:
        figures = profile_text.figures_by_cell(profile)
        rows: list[list[str] | str] = [[first for first, _, _ in headings], [last for _, _, last in headings]]
        rows += (_row(figures.get(cell), columns) for cell in cells)
        blocks.append(_aligned(rows, ">"))
    if len(profiles) > 1:
        for block, name in zip(blocks, ("", *(profile.name for profile in profiles)), strict=True):
            width = len(block[0])
            block.insert(0, _padded_name(name, width).center(width, "-") if name else " " * width)
    return ["  ".join(parts).rstrip() for parts in zip(*blocks, strict=True)]


def _padded_name(name: str, width: int) -> str:
    text = shortened(shown(name, 200), width - 2, ellipsis_counts=True)
    return f" {text} "


def _row(figures: Figures | None, columns: Sequence[str]) -> list[str] | str:
    """A cell without figures has one text for all columns."""
    if figures is None:
        return "not run"
    if figures.outcome != "measured":
        return "FAILED" if figures.outcome == "failed" else figures.outcome
    texts = profile_text.figure_texts(figures)
    return [texts[column] for column in columns]


def _aligned(rows: Sequence[list[str] | str], side: str) -> list[str]:
    in_columns = [row for row in rows if isinstance(row, list)]
    widths = [max(map(len, column)) for column in zip(*in_columns, strict=True)]
    total = sum(widths) + 2 * (len(widths) - 1)
    lines = []
    for row in rows:
        if isinstance(row, str):
            lines.append(row.rjust(total))
        else:
            lines.append("  ".join(f"{text:{side}{width}}" for text, width in zip(row, widths, strict=True)))
    return lines


def _print_problems(profiles: Sequence[Profile]) -> None:
    problems = profile_text.unmeasured(profiles)
    for profile, run in problems[:MAX_PROBLEMS]:
        name = f"{profile.name}, " if len(profiles) > 1 else ""
        what = f"{name}{profile_text.cell_name(run.cell)}, seed {run.seed}: {run.why}"
        click.echo(wrapped("  ", shown(what, 400), hang=2))
        if run.kept and run.outcome != "no effect":
            click.echo(f"    {_relative(Path(profile.directory, run.kept))}")
    if len(problems) > MAX_PROBLEMS:
        click.echo(f"  … and {len(problems) - MAX_PROBLEMS} more; see the report")


def _relative(path: Path) -> Path:
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
