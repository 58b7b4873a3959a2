"""``python -m tests.harness.programs.consensus.checkers.truth``: compares the checks with the truth on generated Paxoses."""

import sys
from collections import Counter

import click

from harness.host.temporary import TemporaryDirectory
from tests.harness.programs.consensus.checkers.truth import trials


@click.command(help=__doc__)
@click.option("--records", default=1000, show_default=True, help="How many modelled records.")
@click.option("--programs", default=40, show_default=True, help="How many real programs, in virtual time.")
@click.option("--seed", default=0, help="The first seed.")
def main(records, programs, seed):
    is_right = True
    for name, count, attempt in (("records", records, trials.modelled), ("programs", programs, trials.real)):
        totals = Counter()
        for number in range(seed, seed + count):
            with TemporaryDirectory() as directory:
                trial = attempt(number, directory)
            totals["had a crash"] += any(event["event"] == "crash" for event in trial.truth.events)
            totals["broke a rule"] += bool(trial.truth.broken())
            totals["must fail"] += bool(trial.truth.shown())
            totals["failed"] += bool(trial.rules)
            totals["wrong"] += bool(trial.errors)
            for error in trial.errors:
                click.echo(f"seed {number}: {error}; {trial.style}")
        click.echo(f"{count} {name}: " + ", ".join(f"{total} {what}" for what, total in totals.items()))
        is_right &= not totals["wrong"]
    sys.exit(not is_right)


main()
