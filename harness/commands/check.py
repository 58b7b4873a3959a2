"""`torture check`: check a stored run, or a history from another tool."""

import gc
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click

from harness.checkers.consistency_levels import ISOLATION, LEVELS
from harness.commands.control_characters import one_line
from harness.commands.help import Command
from harness.commands.options import FILE, PATH, Choice, Name, given_flags, json_option, trust_option
from harness.commands.output import emit, emit_result, print_headline
from harness.commands.wrapping import wrapped
from harness.errors import UserError
from harness.host.trust import reading
from harness.record.results import EXIT_CODES, CheckResult
from harness.systems.own_code.own_files import errors_of, is_own_file
from harness.text.abridging import shortened
lazy from harness.api.checking import refuse_history_options
lazy from harness.checkers.linearizability.history import freeze, show_value
lazy from harness.checkers.linearizability.models import MODELS
lazy from harness.commands.run_output import print_verdict, summary
lazy from harness.foreign.histories.export import export_run
lazy from harness.foreign.histories.fields import parse_pairs
lazy from harness.foreign.histories.files import check_file
lazy from harness.foreign.histories.interpretation import parse_init
lazy from harness.foreign.histories.limits import MAX_UNPACKED_BYTES, MB
lazy from harness.foreign.histories.source import is_history_folder
lazy from harness.record.rows import client_name
lazy from harness.record.store import find_run
lazy from harness.runs.checking import check_stored_run, render

MAX_LINE = 2000
"""Longer lines of an explanation are cut; ``--json`` has them in full."""


def _models() -> list[str]:
    return ["auto", *MODELS]


class ModelName(Name):
    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        return str(value) if is_own_file(str(value)) else super().convert(value, param, ctx)


SECTIONS = {
    "What to check": "--model --level --init --steps",
    "How to read a history file": "--format --encoding --fields --names --key-field --fails --nothing --order",
}
EXAMPLES = {
    "Check the newest run again.": "torture check",
    "Check a Jepsen history.": "torture check history.edn --model cas-register",
}


@click.command(cls=Command, sections=SECTIONS, examples=EXAMPLES)
@click.argument("path", type=PATH, default="store/latest", metavar="[RUN|FILE|-]")
@click.option(
    "--format",
    type=Choice(["auto", "native", "edn", "jepsen-log", "table", "log", "etcd-report"]),
    default="auto",
    help="Format of the history; auto detects it from the content.",
)
@click.option(
    "--model",
    type=ModelName("model", _models),
    default="auto",
    help="The model to check against: a name from `torture list models`, or your own FILE.py:Class.",
)
@click.option(
    "--level",
    type=Choice([*ISOLATION, *LEVELS]),
    metavar="LEVEL",
    help=f"Isolation level of transactions ({', '.join(ISOLATION)}), "
    f"or consistency level of registers and sets ({', '.join(LEVELS)}).  [default: the strictest]",
)
@click.option(
    "--init",
    metavar="VALUE",
    help="Initial value of every key, as JSON or EDN, or `any` if it is unknown.  [default: nothing]",
)
@click.option(
    "--fields",
    multiple=True,
    metavar="ROLE=FIELD,…",
    help="Say what the file's fields mean, such as start=call_ms,error=result.error,ignore=shard.",
)
@click.option(
    "--names",
    multiple=True,
    metavar="NAME=MEANING,…",
    help="Translate function names and status words, such as write-set=add,NACK=fail.",
)
@click.option("--key-field", metavar="FIELD", help="Field that holds the key, or `value` if each value is [key value].")
@click.option(
    "--fails",
    type=Choice(["did-not-happen", "differed", "unknown"]),
    help=(
        "How to interpret a failed operation. `did-not-happen`: it had no effect; `differed`: a compare-and-set ran "
        "and found another value; `unknown`: it may have taken effect.  [default: depends on the format]"
    ),
)
@click.option(
    "--nothing",
    type=Choice(["strict", "unknown"]),
    help="How to interpret a read that returns no value. `strict`: the key was empty; `unknown`: the key may have held "
    "any value.  [default: strict; for Jepsen's files, both must give the same verdict]",
)
@click.option(
    "--order",
    type=Choice(["auto", "time", "index", "lines"]),
    default="auto",
    help="Which order to trust if timestamps, indexes and line order disagree.",
)
@click.option("--encoding", metavar="NAME", help="Encoding of a file that is not Unicode, such as cp1252.")
@click.option("--steps", type=click.IntRange(1), help="Search budget. If it runs out, the verdict is INCONCLUSIVE.")
@click.option("--export", type=FILE, help="Also write a run's history as FILE.edn or FILE.jsonl.")
@trust_option
@json_option
def command(path: Path, as_json: bool, export: Path | None, trust: bool, **options: Any) -> int:
    """Check a stored run again (default: store/latest), or check a history that another tool recorded.

    A history can be Jepsen's history.edn, log or store folder, JSON, CSV, or a report of etcd's robustness tests, and
    may be compressed. Use - for standard input. See docs/reference/histories.md.
    """
    stream = str(path) == "-" or path.is_fifo()
    if stream or (path.is_file() and path.name != "plan.json") or is_history_folder(path):
        if export is not None:
            raise UserError(f"--export writes the history of a run; {path} is already a history")
        if stream:
            return _check_stream(path, as_json, options)
        return _check_file(path, as_json, options)
    if path.suffix and not path.exists():
        raise UserError(f"no such file: {path}")
    with reading(trust=trust):
        return _check_stored_run(path, as_json, export, options)


def _check_stored_run(path: Path, as_json: bool, export: Path | None, options: dict[str, Any]) -> int:
    directory = find_run(path)
    refuse_history_options(given_flags(*(name for name, value in options.items() if value != "auto")))
    if export is not None:
        export_run(directory, export)
    warnings: list[str] = []
    results = check_stored_run(directory, warnings)
    warnings += render(directory)
    if as_json:
        emit(summary(results, directory) | {"warnings": warnings})
    else:
        print_verdict(results, directory, warnings)
    return results.exit_code


def _check_stream(path: Path, as_json: bool, options: dict[str, Any]) -> int:
    """Check a history from a pipe. It must be read twice, so it is copied to a temporary file first."""
    if str(path) == "-" and sys.stdin is None:
        raise UserError("the standard input is closed; name a file, or pipe a history into it")
    with tempfile.TemporaryDirectory(prefix="torture-") as directory:
        copy = Path(directory) / "stdin"
        with copy.open("wb") as target, click.open_file(path, "rb") as source:
            while piece := source.read(MB):
                target.write(piece)
                if target.tell() > MAX_UNPACKED_BYTES:
                    limit = f"the limit of {MAX_UNPACKED_BYTES // MB} MB"
                    raise UserError(f"standard input exceeds {limit}; save the history to a file and check that")
        return _check_file(copy, as_json, options, "standard input" if str(path) == "-" else str(path))


def _check_file(path: Path, as_json: bool, options: dict[str, Any], name: str = "") -> int:
    """Check a history file and return the exit code. ``name``, if given, replaces the path in error messages."""
    options = dict(options)
    if options["steps"] is None:
        del options["steps"]  # use the checker's default
    init = parse_init(options.pop("init"))
    gc_was_enabled = gc.isenabled()
    gc.disable()  # a long history is millions of objects, without reference cycles
    try:
        options["fields"] = parse_pairs(options["fields"], "--fields")
        options["names"] = parse_pairs(options["names"], "--names")
        with errors_of(options["model"]):
            result = check_file(path, init=init, **options)
    except ValueError as error:
        raise UserError(str(error).replace(str(path), name or str(path))) from error
    except OSError as error:
        raise UserError(f"cannot read {name or path}: {error.strerror}") from error
    finally:
        if gc_was_enabled:
            gc.enable()
    code = EXIT_CODES[result.verdict]
    if as_json:
        return emit_result(code, result)
    _print(result)
    return code


def _print(result: CheckResult) -> None:
    print_headline(result.verdict, one_line(result.summary))
    for line in _details(result):
        click.echo(wrapped("  ", one_line(shortened(line, MAX_LINE)), hang=4))


def _details(result: CheckResult) -> Iterator[str]:
    for violation in result.violations:
        yield from map(_operation, violation.operations)
        mistake = violation.details.get("probable_client_mistake")
        yield from (f"because {reason}" for reason in violation.because if reason != mistake)
        for name, value in violation.details.items():
            if name == "possible_states":
                continue  # the reasons already list them
            items = value if isinstance(value, list) else [value]
            for item in items:
                is_operation = isinstance(item, dict) and "process" in item
                yield f"{name.replace('_', ' ')}: {_operation(item) if is_operation else item}"
    for note in (*result.stats.get("notes", ()), *result.stats.get("other_models", ())):
        yield f"note: {note}"
    if faults := result.stats.get("faults"):
        during = f"{faults['succeeded_meanwhile'] or 'no'} operations succeeded while a fault was active"
        yield f"faults: {faults['faults']} ({', '.join(faults['kinds'])}); {during}"
    if choices := result.stats.get("choices"):
        yield from choices
        return
    guessed = " (inferred; choose another with --model)" if result.stats.get("model_guessed") else ""
    yield f"model {result.stats.get('model')}{guessed}, engine {result.stats.get('engine')}"


def _operation(operation: dict[str, Any]) -> str:
    """Describe an operation in one line: its index, client, request, result and times."""
    key = "" if operation["key"] is None else f" {operation['key']}"
    value = operation["value"]
    argument = "" if value is None else f" {show_value(freeze(value))}"
    client = client_name(operation["process"])
    return f"[{operation['index']}] client {client}: {operation['f']}{key}{argument}  {_answer(operation)}"


def _answer(operation: dict[str, Any]) -> str:
    """An operation's result and times, such as "-> 3, from 10 to 12"."""
    if operation["ret"] is None:
        return f"no answer, called at {operation['call']}"
    function = operation["f"]
    result = operation["result"]
    parts = []
    if function == "cas" and isinstance(result, list) and len(result) == 2:
        applied, found = result
        if not applied:
            parts.append(f"failed, found {show_value(freeze(found))}")
    elif function in ("read", "dequeue") or result not in (None, "unknown", operation["value"]):
        parts.append(f"-> {show_value(freeze(result))}")
    if result == "unknown" and function != "append":
        parts.append("reported as failed")
    parts.append(f"from {operation['call']} to {operation['ret']}")
    return ", ".join(parts)
