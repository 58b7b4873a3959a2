"""`torture costs`: measure the cost of large messages and states on this machine, for the simulator."""

from pathlib import Path

import click
import msgspec

from harness.commands.help import Command
from harness.commands.options import json_option
from harness.commands.output import emit_result
from harness.commands.progress import Counter
from harness.devtools.costs import measure

EXAMPLES = {
    "Measure with the disk that holds /var/tmp.": "torture costs --directory /var/tmp",
}


@click.command(cls=Command, examples=EXAMPLES)
@click.option("--rounds", type=click.IntRange(1, 100), default=5, help="Number of measurements.")
@click.option(
    "--directory",
    type=click.Path(path_type=Path, exists=True, file_okay=False, writable=True),
    default=".",
    help="Measure syncs on the disk of this directory.",
)
@json_option
def command(rounds: int, directory: Path, as_json: bool) -> int:
    """Measure how long the built-in Paxos takes for messages, commands, snapshots and syncs on this machine.

    Copy the result into a plan as "costs", and the simulator charges these times. With `"costs": {}`, it charges built-in
    ones. Such a plan cannot run on the backend lockstep.
    """
    counter = Counter("rounds", quiet=as_json)
    measured = measure(directory, rounds, lambda done: counter.show(done, rounds))
    if as_json:
        return emit_result(0, measured)
    click.echo(f"{'load':14} {'processor time':>14}   predicted")
    for load in measured.loads:
        click.echo(f"{load.name:14} {load.cpu_ns / 1e6:11.0f} ms {measured.explained(load):12.0%}")
    click.echo(f'\n"costs": {msgspec.json.format(msgspec.json.encode(measured.costs), indent=2).decode()}')
    return 0
