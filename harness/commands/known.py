"""`torture known`: add findings to the file that `--known` reads."""

from pathlib import Path

import click

from harness.commands.help import Command
from harness.commands.options import PATH, json_option, trust_option
from harness.commands.output import MAX_SENTENCE, emit_result, print_warnings
from harness.commands.progress import Terminal
from harness.commands.wrapping import wrapped
from harness.text.plurals import count
from reports.wording import shown
lazy from harness.api.retesting import add_known
lazy from harness.failures.findings.known import broad_entry_warnings, read_known

NEEDS = {"RUN|PLAN": "--name --note --trust"}
EXAMPLES = {
    "Mark a finding as known.": 'torture known known.toml bug/shrunk.json --name "lost write"',
    "List the known findings.": "torture known known.toml",
}


@click.command(cls=Command, examples=EXAMPLES, needs=NEEDS)
@click.argument("file", type=PATH)
@click.argument("paths", type=PATH, nargs=-1, metavar="[RUN|PLAN]...")
@click.option("--name", help="What to call the finding. Entries with the same name count as one.")
@click.option("--note", default="", help="A remark for readers, such as a link to the bug report.")
@trust_option
@json_option
def command(file: Path, paths: tuple[Path, ...], name: str | None, note: str, trust: bool, as_json: bool) -> int:
    """Add findings to FILE, so that they no longer fail a campaign with `--known FILE`, and list its entries.

    Name a finding by its run directory or its shrunk plan. A run that has not been shrunk yet is shrunk first.
    """
    with Terminal(quiet=as_json) as terminal:
        for path in paths:
            add_known(file, path, name=name, note=note, listener=terminal, trust=trust)
    entries = read_known(file)
    print_warnings(shown(warning, MAX_SENTENCE) for warning in broad_entry_warnings(entries))
    if as_json:
        return emit_result(0, findings=entries)
    names = dict.fromkeys(entry.name for entry in entries)
    click.echo(f"{file} lists {count(len(names), 'known finding')}")
    for entry_name in names:
        click.echo(wrapped("  ", shown(entry_name, MAX_SENTENCE), hang=2))
    return 0
