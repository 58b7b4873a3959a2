"""`torture matrix --systems`: reproduce known bugs of real systems with black-box tests."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import click
import msgspec

from harness.commands.matrix_output import verdict
from harness.commands.options import Name, emit
from harness.devtools.known_bugs.matrix import Outcome, gate, measure
from harness.devtools.known_bugs.page import document
from harness.devtools.known_bugs.rows import Row, read_rows
from harness.devtools.known_bugs.state import State, read_lines
from harness.errors import UserError

STATE = Path("docs/real-bugs.jsonl")
DOCUMENT = Path("docs/reference/real-bugs.md")
TRIALS = 3


def matrix_systems(
    ids: str | None, trials: int | None, state: Path | None, as_gate: bool, write: bool, as_json: bool, jobs: int = 1
) -> int:
    """``state`` None: the project's own record. ``jobs``: runs side by side."""
    rows = _chosen(ids)

    def tell(text: str) -> None:
        if not as_json:
            click.echo(text, err=True)

    if as_gate:
        outcome = gate([row for row in rows if row.quick or ids], tell)
    else:
        file = state or STATE
        try:
            file.parent.mkdir(parents=True, exist_ok=True)
            file.open("ab").close()
        except OSError as error:
            raise UserError(f"cannot write {file}: {error.strerror}; choose another file with --state") from error
        known = State(read_rows(), read_lines(file))
        outcome = measure(rows, known, file, trials or TRIALS, tell, jobs)
        if write:
            DOCUMENT.parent.mkdir(exist_ok=True)
            DOCUMENT.write_text(document(read_rows(), known), encoding="utf-8")
    _report(outcome, as_json)
    return outcome.exit_code


def _chosen(ids: str | None) -> Sequence[Row]:
    rows = {row.id: row for row in read_rows()}
    if ids is None:
        return tuple(rows.values())
    name = Name("row", lambda: list(rows))
    return [rows[name.convert(one.strip(), None, None)] for one in ids.split(",")]


def _report(outcome: Outcome, as_json: bool) -> None:
    code = outcome.exit_code
    if as_json:
        emit({"verdict": verdict(code), "exit_code": code, "run_directory": None} | msgspec.to_builtins(outcome))
        return
    for row, why in outcome.skipped.items():
        click.echo(f"skipped {row}: {why}")
    for trial in outcome.alarms:
        click.echo(f"FALSE ALARM in the control {trial.row}, which should pass: {trial.sentence}")
    if outcome.not_found:
        click.echo(f"not found again: {', '.join(outcome.not_found)}")
    runs = "1 run" if outcome.ran == 1 else f"{outcome.ran} runs"
    click.echo(f"{runs}, {len(outcome.alarms)} false alarms in controls")
    if outcome.interrupted:
        click.echo("interrupted: finished trials are saved, and the same command continues from them")
