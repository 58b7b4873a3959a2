"""The parts of `make torture`. Each is a `torture` command, whose options a variable of the Makefile sets."""

from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from typing import NamedTuple

import click

from harness.commands import run, simulate
from harness.errors import UserError

SEPARATOR = "--"


class Part(NamedTuple):
    title: str
    about: str
    variable: str
    arguments: tuple[str, ...]
    """The arguments for `torture`, starting with the subcommand."""
    aims_at_leader: bool = True

    @property
    def is_simulated(self) -> bool:
        return self.arguments[0] == "simulate"

    @property
    def store(self) -> Path:
        with self.parse() as context:
            return Path(context.params["store"])

    def parse(self) -> click.Context:
        """Raises UserError if an option is wrong."""
        name, *options = self.arguments
        command = simulate.command if self.is_simulated else run.command
        try:
            return command.make_context(f"torture {name}", options)
        except click.UsageError as error:
            raise UserError(
                f"{self.variable} must hold options of `torture {name}`: {error.format_message()}"
            ) from error


# The search of message orders comes first, because it finds a disagreement soonest.
PARTS = (
    Part(
        "message orders",
        "simulated: messages, timeouts and crashes in many orders",
        "TORTURE_ORDERS",
        ("simulate", "--strategy", "message-orders", "--store", "store/orders"),
    ),
    Part("three replicas", "real processes, under load and faults", "TORTURE_RUN", ("run",)),
    Part(
        "separate roles",
        "a real process for each proposer, acceptor and learner",
        "TORTURE_ROLES",
        ("run", "--deployment", "classic", "--store", "store/roles"),
    ),
    Part("simulator", "simulated: load and faults, also of disks and clocks", "TORTURE_SIMULATE", ("simulate",)),
)


def configured_parts(seed: int, words: Sequence[str]) -> list[Part]:
    """``words`` are the options of all parts, with ``SEPARATOR`` between them. Raises UserError if one is wrong."""
    options: list[list[str]] = [[]]
    for word in words:
        if word == SEPARATOR:
            options.append([])
        else:
            options[-1].append(word)
    if len(options) != len(PARTS):
        variables = f" {SEPARATOR} ".join(part.variable for part in PARTS)
        raise UserError(f"expected the options of {len(PARTS)} parts: {SEPARATOR} {variables}")

    parts = []
    for part, own in zip(PARTS, options, strict=True):
        name, *defaults = part.arguments
        defaults += ["--seed", str(seed)]
        own_flags = {word.partition("=")[0] for word in own}
        kept = (pair for pair in zip(defaults[::2], defaults[1::2], strict=True) if pair[0] not in own_flags)
        configured = part._replace(arguments=(name, *chain.from_iterable(kept), *own))
        configured.parse().close()  # so that a mistake in the last part shows before the first one runs
        parts.append(configured)
    return parts
