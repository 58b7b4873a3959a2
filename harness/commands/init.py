"""`torture init`: write a system file, from the bundled example or from a Compose file."""

from __future__ import annotations

import shlex
import shutil
import subprocess
from collections.abc import Iterator
from importlib import resources
from pathlib import Path
from typing import TYPE_CHECKING

import click
import msgspec

from harness.commands.control_characters import one_line
from harness.commands.options import FILE, json_option
from harness.commands.output import emit_result
from harness.errors import UserError
from harness.systems.image import Image

if TYPE_CHECKING:
    from harness.systems.compose import Compose

TEMPLATE = "my_store.py"
SUFFIXES = {"go": ".go", "node": ".mjs"}
BUILD_S = 300
CLIENT_COMMAND = """    def client_command(self, node, cluster):
        # How to start one client, in the directory of this file. It answers each JSON line on its input with one on its output.
        return [{words}, node.address]
"""
PYTHON_CLIENT = """    def connect(self, node, cluster):
        return Client(node.address)


class Client:
    # Raise harness.Refused if an operation definitely did not happen. Any other exception means that it may have.

    def __init__(self, address):
        self.address = address

    def read(self, key):
        raise NotImplementedError("Client.read in the system file must return the value of the key, or None")

    def write(self, key, value):
        raise NotImplementedError("Client.write in the system file must store the value")
"""


@click.command()
@click.argument("file", type=FILE, default=TEMPLATE)
@click.option(
    "--compose",
    type=FILE,
    help="Take the nodes from the services of this Compose file, and list what cannot be translated.",
)
@click.option(
    "--client", type=click.Choice(list(SUFFIXES)), help="Write the client in this language instead of Python."
)
@json_option
def command(file: Path, compose: Path | None, client: str | None, as_json: bool) -> int:
    """Write a system file, which says how to start your nodes and connect to them. As written, it runs a small replicated
    store in Python; put your own program in its place."""
    if file.suffix != ".py":
        file = file.with_name(f"{file.name}.py")
    nodes, _, rest = _example(TEMPLATE).replace(TEMPLATE, file.name).partition("    def connect(")
    clients, notes = f"    def connect({rest}", []
    if compose is not None:
        from harness.systems.compose import Compose

        translated = Compose(compose, file.parent)
        notes = [one_line(f"{', '.join(who)}: {text}" if who else text) for text, who in translated.notes.items()]
        nodes, clients = "\n".join(_from_compose(translated, notes)), PYTHON_CLIENT
    source, texts = file, {}
    if client is not None:
        source = file.with_name(f"{file.stem}_client{SUFFIXES[client]}")
        words = repr(f"./{source.stem}") if client == "go" else f"'node', {f'./{source.name}'!r}"
        nodes = nodes.replace("import json\nimport socket\n", "")
        nodes = nodes.replace(
            "(System):\n", '(System):\n    workload = "plain-register"  # `torture list workloads`\n', 1
        )
        clients, texts = CLIENT_COMMAND.format(words=words), {source: _example(f"client{source.suffix}")}
    _write({file: nodes + clients} | texts)
    build = _build(source) if client == "go" else ""
    run = f"torture run --system {shlex.quote(str(file))}"
    if as_json:
        facts = {"file": str(file), "client": str(source), "not_translated": notes, "next": f"{run} --faults none"}
        return emit_result(0, facts, verdict=None)
    if notes:
        click.echo("\n  ".join(["Not translated:", *notes]))
    written = " and ".join(map(str, [file, *texts]))
    advice = (
        f". Make the client in {source} talk to your system, then try it" if compose else ", a working example. Try it"
    )
    click.echo(f"Wrote {written}{advice}:")
    if build:
        click.echo(f"  {build}")
    click.echo(f"  {run} --faults none     check the setup")
    click.echo(f"  {run}                   test it with faults for 30 s")
    return 0


def _example(name: str) -> str:
    return resources.files("harness.examples").joinpath(name).read_text("utf-8")


def _write(texts: dict[Path, str]) -> None:
    for file in texts:
        if file.exists() or file.is_symlink():
            raise UserError(f"{file} already exists and was not changed; choose another name")
    for file, text in texts.items():
        if not file.parent.is_dir():
            raise UserError(f"{file.parent} is not a directory; create it first, or choose another path")
        file.write_text(text, encoding="utf-8")


def _build(source: Path) -> str:
    """Compile the Go client if possible. Returns the build command to print, followed by whether it has been run."""
    program = source.with_suffix("")
    words, built = ["go", "build", "-o", str(program), str(source)], False
    if shutil.which("go") and not program.exists():
        built = subprocess.run(words, capture_output=True, timeout=BUILD_S).returncode == 0
    return f"{shlex.join(words)}     {'done; repeat it after each change' if built else 'build the client first'}"


def _from_compose(compose: Compose, notes: list[str]) -> Iterator[str]:
    """Yield the first part of the generated system file: everything before the client code."""
    yield '"""A system for `torture run --system`, translated from a Compose file. Each service is a role."""\n'
    if notes:
        yield "\n#   ".join(["# Not translated:", *notes]) + "\n"
    yield "from harness import Image, System\n\n\nclass MyStore(System):"
    yield f"    roles = {compose.roles!r}"
    if len(compose.client_roles) < len(compose.roles):
        yield f"    client_roles = {tuple(compose.client_roles)!r}  # clients connect only to these"
    yield "    image = {"
    for role, image in compose.images.items():
        yield f"        {role!r}: Image(\n            {image.name!r},"
        for field, value in msgspec.structs.asdict(image).items():
            if value != getattr(Image(image.name), field):
                yield f"            {field}={_literal(value)},"
        yield "        ),"
    yield "    }\n\n"


def _literal(value: object) -> str:
    """Format a value as Python source. A long list or dict gets a line for each item."""
    if len(text := repr(value)) < 80 or not isinstance(value, dict | list):
        return text
    items = [f"{key!r}: {one!r}" for key, one in value.items()] if isinstance(value, dict) else map(repr, value)
    return text[0] + "".join(f"\n                {item}," for item in items) + f"\n            {text[-1]}"
