"""Generates ``docs/reference/commands.md``, an index of the commands and their options."""

import click

from harness.commands.cli import COMMANDS, torture
from harness.devtools.markdown import markdown_table

_INTRO = """# Commands

`torture COMMAND --help` describes a command and each of its options, and has examples.
Without `--system`, commands test the built-in Paxos.
Every command also takes `--json`, which prints one JSON object and nothing else on standard output.
See also the [exit codes](verdicts.md#exit-codes).

`make docs` generates this page from the commands themselves.
"""
_COMMON_OPTIONS = ("--json", "--help")
EXIT_CODES = """\
| code | means |
|---|---|
| 0 | PASS. `replay`: the result was reproduced. `shrink`: the smaller plan still fails. `matrix`: all bugs were found. |
| 1 | FAIL, even if the run was interrupted. `matrix`: a planted bug was not found, or the correct code failed. |
| 2 | The test could not be done as you asked. The message names the cause, such as a mistake in a file. |
| 3 | INCONCLUSIVE. `replay`: not reproduced. `shrink`: the plan does not fail. `retest`: the fix is not confirmed. |
| 4 | `gate`, `compare`: a metric is worse than the baseline. |
| 70 | ERROR: the harness or a checker failed, or two simulated runs of one plan differed. |
| 130 | Interrupted by Ctrl-C, SIGTERM or a closed terminal. |
| 141 | The output pipe was closed early, as by `head`. |
"""
"""A table for docs/reference/verdicts.md."""


def reference() -> str:
    rows = (_row(name) for name in COMMANDS)
    return f"{_INTRO}\n{markdown_table(('command', 'purpose', 'options'), rows)}"


def _row(name: str) -> tuple[str, str, str]:
    command = torture.get_command(click.Context(torture), name)
    assert command is not None
    options = [param for param in command.params if isinstance(param, click.Option) and not param.hidden]
    flags = [flag for option in options for flag in (*option.opts, *option.secondary_opts)]
    own_flags = [f"`{flag}`" for flag in flags if flag.startswith("--") and flag not in _COMMON_OPTIONS]
    _module, purpose = COMMANDS[name]
    return f"`torture {name}`", purpose, ", ".join(own_flags)
