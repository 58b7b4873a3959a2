"""Searches with a bug switched on, until it is found. A failure counts only if its plan passes without the bug."""

import tempfile
from pathlib import Path

import click
from msgspec.structs import replace

from benchmarks.children import ROOT
from benchmarks.search.oracle import BLIND, CLASSIC
from harness.devtools.known_bugs.rows import Row, read_rows
from harness.devtools.known_bugs.state import Trial
from harness.devtools.known_bugs.trial import installed_version, search
from harness.runs.execute import execute
from harness.runs.system_plan import plan_for
from harness.stored.plans import load_plan

ANY_FAILURE = ("durability", "linearizability", "agreement", "crashes", "recovery", "assertions")
BLIND_SYSTEM = ROOT / "tests" / "blind_bugs" / "raft.py"


def planted(system: str, name: str = "planted") -> Row:
    """A row for a bug in this system, which is given as ``--system`` takes it."""
    return Row(
        id=name, kind="planted", system=system, workload="register", duration_s=0, promised="", shows=ANY_FAILURE
    )


def row_and_control(name: str) -> tuple[Row, Row | None]:
    """The row of a planted or a real bug, and that of the system without it.

    A real bug has no such control. Its row recognises it by its symptoms instead.
    """
    correct = planted("raft_kv")
    if name in CLASSIC:
        return planted(f"raft_kv --bug {name}", name), correct
    if name in BLIND:
        return replace(planted(str(BLIND_SYSTEM), name), settings={"bug": name}), correct
    rows = {row.id: row for row in read_rows() if row.in_virtual_time}
    if name not in rows:
        raise click.UsageError(f"unknown bug {name!r}; there are: {', '.join([*CLASSIC, *BLIND, *rows])}")
    return rows[name], None


def time_to_finding(row: Row, control: Row | None, trial: int, limit_s: int) -> Trial:
    """Each trial has its own range of seeds."""
    with tempfile.TemporaryDirectory() as scratch:
        store = Path(scratch)

        def needs_bug(run: Path) -> bool:
            if control is None:
                return True
            plan = replace(load_plan(run / "plan.json"), system=plan_for(control.asked(0)).system)
            results = execute(plan, store, backend="virtual", report=False).results
            if results.interrupted:
                raise KeyboardInterrupt
            if results.verdict != "PASS":
                click.echo(
                    f"A failure does not count. Without the bug: {results.verdict}: {results.sentence}", err=True
                )
            return results.verdict == "PASS"

        result, _ = search(replace(row, search_s=limit_s), trial, installed_version(row), store, counts=needs_bug)
        return result
