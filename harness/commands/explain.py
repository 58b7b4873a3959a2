"""`torture explain`: show the evidence for a failure's cause."""

from pathlib import Path

import click

from harness.commands.help import Command
from harness.commands.options import PATH, json_option, store_option
from harness.commands.output import emit_result
from harness.commands.progress import Terminal
from harness.commands.renewal import renew_summary
lazy from harness.api.explaining import explain_target
lazy from harness.commands.run_output import print_explanation

EXIT_NOT_OBSERVED = 3


EXAMPLES = {
    "Explain a failure of a campaign.": "torture explain store/campaign/latest/failure-crash-panic-7",
}


@click.command(cls=Command, examples=EXAMPLES)
@click.argument("path", type=PATH, metavar="RUN|PLAN")
@store_option
@json_option
def command(path: Path, store: Path, as_json: bool) -> int:
    """Replay a failure, and print the events that it depends on.

    It walks back from the violation through messages, files and faults, and usually needs 10 to 20 lines. If the run has
    been shrunk, the shrunk run is explained. Exit code 0: the replay was exact; 3: it was not, and a note says why.
    """
    with Terminal(quiet=as_json) as terminal:
        run, explanation = explain_target(path, store, terminal)
        for warning in renew_summary(run):
            terminal.warning(warning)
    exit_code = 0 if explanation.exact else EXIT_NOT_OBSERVED
    report = run / "report.html"
    if as_json:
        return emit_result(exit_code, explanation=explanation, run_directory=str(run), report=str(report))
    print_explanation(explanation)
    if report.exists():
        click.echo(f"report     {report}")
    return exit_code
