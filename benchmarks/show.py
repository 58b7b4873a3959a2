"""Reports as tables on the console and as the page ``docs/internals/benchmarks.md``."""

from collections.abc import Iterator, Sequence
from typing import Protocol

import rich.table
from rich.console import Console

from benchmarks.measure import Machine, Report
from harness.devtools.markdown import is_numeric, markdown_table

QUIET_LOAD = 0.25
"""Above this load average per CPU, the page warns that the machine was busy."""


class DatedReport(Protocol):
    """A report with the time, the machine and the version of its measurement."""

    when: str
    quick: bool
    machine: Machine
    report: Report
    measured_by: str


def print_report(report: Report, console: Console) -> None:
    if report.text:
        console.print(report.text, highlight=False, markup=False)
    for table in report.tables:
        shown = rich.table.Table(title=table.title, title_justify="left")
        for index, column in enumerate(table.columns):
            shown.add_column(column, justify="right" if is_numeric(row[index] for row in table.rows) else "left")
        for row in table.rows:
            shown.add_row(*row)
        console.print(shown)
        for note in table.notes:
            console.print(f"  {note}", style="dim", highlight=False)


_HEADING = "## "
_HEAD = """\
# Benchmarks

`python -m benchmarks real` compares the write throughput of the built-in Paxos, etcd and PySyncObj.
`make bench` runs that and more, such as the speed of the checkers, the simulator and virtual time.
`python -m benchmarks --list` names them all.

`--write-docs` adds a benchmark's result to this page, with its commit and machine.
The page keeps no result of an earlier release.

Rates depend on the machine, so rely on the ratios between systems that were measured alternately in one run.
In a result, *built-in* is the built-in Paxos, and *outstanding* the number of requests in flight.
"""


def page(results: Sequence[tuple[str, str, DatedReport | None]], before: str = "") -> str:
    """Render a section for each (name, description, result).

    A benchmark without a result keeps its section from the page ``before``, because it may have been measured on
    another machine.
    """
    kept = sections(before)
    parts = [_HEAD]
    for name, about, result in results:
        if result is not None:
            parts.append("\n".join(_section_lines(name, about, result)) + "\n")
        elif name in kept:
            parts.append(kept[name])
    return "\n".join(parts)


def sections(text: str) -> dict[str, str]:
    """Split a page into its sections, by benchmark name."""
    found: dict[str, list[str]] = {}
    lines: list[str] = []
    in_code_block = False
    for line in text.splitlines():
        in_code_block ^= line.startswith("```")
        if line.startswith(_HEADING) and not in_code_block:
            lines = found[line.removeprefix(_HEADING)] = []
        lines.append(line)
    return {name: "\n".join(lines).rstrip() + "\n" for name, lines in found.items()}


def _section_lines(name: str, about: str, result: DatedReport) -> Iterator[str]:
    yield f"{_HEADING}{name}"
    yield ""
    yield about
    yield ""
    yield _circumstances(result)
    if result.report.text:
        yield ""
        yield "```"
        yield result.report.text.rstrip()
        yield "```"
    for table in result.report.tables:
        if not table.on_page:
            continue
        yield ""
        yield f"**{table.title}**"
        yield ""
        yield markdown_table(table.columns, table.rows).rstrip()
        if table.notes:
            yield ""
            yield from (f"- {note}" for note in table.notes)


def _circumstances(result: DatedReport) -> str:
    machine = result.machine
    warning = " **This was a quick run; do not quote its numbers.**" if result.quick else ""
    if machine.load_average > QUIET_LOAD * machine.cpus:
        warning += " **The machine was busy: trust the ratios, not the rates.**"
    return (
        f"Measured at commit {result.measured_by}, {result.when} UTC, "
        f"on {machine.cpus} × {machine.cpu}, {machine.memory_gb:g} GB, "
        f"Linux {machine.kernel}, Python {machine.python}; load average before: {machine.load_average:g}; "
        f"an fdatasync took {machine.sync_idle_ms:g} ms with the background load, "
        f"{machine.sync_busy_ms:g} ms with all CPUs kept busy.{warning}"
    )
