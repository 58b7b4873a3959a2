"""`torture report`: write the report of a run or a campaign again."""

from pathlib import Path

import click

from harness.commands.options import PATH, json_option
from harness.commands.output import emit_result, print_warnings


@click.command()
@click.argument("run", type=PATH, default="store/latest")
@click.option("--baseline", type=PATH, metavar="RUN", help="Another run to compare with, side by side.")
@json_option
def command(run: Path, baseline: Path | None, as_json: bool) -> int:
    """Write the report of a run or a campaign (default: store/latest) again. The verdict does not change.

    Given the JSON file of a kill matrix, such as docs/kill-matrix.json, it writes a page beside that file.
    """
    from harness.record.results import read_results
    from harness.record.store import find_run
    from harness.runs.checking import check_run, render, render_campaign
    from harness.runs.stored_code import announce_code_of_run

    if run.is_file() and run.suffix == ".json":
        from harness.devtools.kill_matrix.page import write_page
        from harness.devtools.kill_matrix.record import read_recorded

        return _finish(as_json, None, run.parent, write_page(read_recorded(run).rows, run.with_suffix(".html")), [])
    if (run / "campaign.json").is_file():
        return _finish(as_json, None, run, run / "report.html", render_campaign(run, sorted(run.glob("failure-*"))))
    directory = find_run(run)
    if (directory / "results.json").is_file():
        results = read_results(directory)
    else:
        announce_code_of_run(directory)
        results = check_run(directory)
    warnings = render(directory, None if baseline is None else find_run(baseline))
    return _finish(as_json, results.verdict, directory, directory / "report.html", warnings)


def _finish(as_json: bool, verdict: str | None, directory: Path, page: Path, warnings: list[str]) -> int:
    if as_json:
        return emit_result(0, verdict=verdict, run_directory=str(directory), report=str(page), warnings=warnings)
    print_warnings(warnings)
    click.echo(page)
    return 0
