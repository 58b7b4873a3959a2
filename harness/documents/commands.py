"""``python -m harness.documents.commands`` writes docs/reference/commands.md from the commands' help texts."""

from __future__ import annotations

from pathlib import Path

import click

from harness.cli import COMMANDS, torture

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "commands.md"
WIDTH = 110
EXIT_CODES = """\
| code | means |
|---|---|
| 0 | pass. `replay` of a run: the same failure came again. `shrink`: the smaller plan still fails. `matrix`: all bugs killed. |
| 1 | a violation, also if the run was interrupted. `matrix`: a planted bug survived its budget, or the correct code failed. |
| 2 | wrong usage, a file that cannot be read, a full disk |
| 3 | inconclusive. `replay`: not reproduced. `shrink`: the plan does not fail. |
| 4 | `gate`, `compare`: worse than the baseline |
| 70 | the harness broke, or two simulated runs of one plan differ |
| 130 | interrupted (Ctrl-C, SIGTERM) |
| 141 | the reader of the output went away (`torture … \\| head`) |
"""
"""A table for docs/verdicts.md."""


def reference() -> str:
    """The whole page."""
    parts = [
        "# Commands\n\nWritten by `make docs` from the commands themselves; do not edit. "
        "Exit codes: [verdicts](../verdicts.md#exit-codes).\n",
        _block(torture, "torture"),
    ]
    context = click.Context(torture, info_name="torture")
    for name in COMMANDS:
        command = torture.get_command(context, name)
        assert command is not None
        parts.append(f"## torture {name}\n\n{_block(command, f'torture {name}')}")
    return "\n".join(parts)


def _block(command: click.Command, path: str) -> str:
    context = click.Context(command, info_name=path, terminal_width=WIDTH, help_option_names=["-h", "--help"])
    return f"```\n{command.get_help(context)}\n```\n"


if __name__ == "__main__":
    PAGE.write_text(reference())
    print(f"written: {PAGE}")
