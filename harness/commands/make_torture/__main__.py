"""The entry point of `make torture`."""

import click

from harness.commands.cli import run_and_exit
lazy from harness.commands.make_torture.driver import make_torture


@click.command()
@click.option("--seed", type=int, help="Seed of every part.  [default: random]")
@click.argument("words", nargs=-1, metavar="-- ORDERS -- RUN -- ROLES -- SIMULATE")
def command(seed: int | None, words: tuple[str, ...]) -> int:
    """Test the built-in Paxos in four ways. The arguments are the options of each part; see the Makefile."""
    # Imported here, so that Ctrl-C or a syntax error during the import gets the right exit code.
    return make_torture(seed, words)


if __name__ == "__main__":
    run_and_exit(command, "python -m harness.commands.make_torture")
