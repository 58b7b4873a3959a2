"""`torture init`: write an example system file."""

from __future__ import annotations

import shlex
from importlib import resources
from pathlib import Path

import click

from harness.commands.options import emit, json_option
from harness.errors import UserError

TEMPLATE = "my_store.py"


@click.command()
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False), default=Path(TEMPLATE))
@json_option
def command(file: Path, as_json: bool) -> int:
    """Write a system file, which says how to start your nodes and connect to them. As written, it runs a small replicated
    store in Python; put your own program in its place."""
    if file.suffix != ".py":
        file = file.with_name(f"{file.name}.py")
    text = resources.files("harness.examples").joinpath(TEMPLATE).read_text("utf-8")
    try:
        with file.open("x", encoding="utf-8") as out:
            out.write(text.replace(TEMPLATE, file.name))
    except FileExistsError:
        raise UserError(f"{file} already exists and was not changed; choose another name") from None
    except FileNotFoundError:
        raise UserError(f"{file.parent} is not a directory; create it first, or choose another path") from None
    run = f"torture run --system {shlex.quote(str(file))}"
    if as_json:
        emit(
            {"verdict": None, "exit_code": 0, "run_directory": None, "file": str(file), "next": f"{run} --faults none"}
        )
        return 0
    click.echo(f"Wrote {file}, a working example. Try it:")
    click.echo(f"  {run} --faults none     check the setup")
    click.echo(f"  {run}                   test it with faults for 30 s")
    return 0
