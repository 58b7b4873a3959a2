"""What the importable harness offers to its users, as sets of words under *owners* such as "torture run".

It runs with today's code in the test, and with a release's code when the list is made. So it imports no other tool.
"""

import ast
import functools
import inspect
import json
import re
import subprocess
import sys
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Any

import click
import msgspec
from click.testing import CliRunner

import harness
import paxos_impl
from harness.api.options import Options
from harness.commands import cli
from harness.systems.loading.find import load
from nemesis.plan import SystemUsed

ROOT = Path(harness.__file__).parents[1]
OPTION = re.compile(r"(?<![\w-])--[a-z][\w-]*")
PACKAGES = ("harness", "paxos_impl")


def offered(owner: str) -> set[str]:
    """Empty if the owner itself does not exist."""
    kind, _, name = owner.partition(" ")
    try:
        return KINDS[kind](name)
    except ImportError, AttributeError:
        return set()


def _module_names(module: str) -> set[str]:
    imported = import_module(module)
    folders = getattr(imported, "__path__", ())
    submodules = {path.stem for folder in folders for path in Path(folder).iterdir()}
    return {*getattr(imported, "__all__", dir(imported)), *submodules}


@functools.cache
def _classes(name: str) -> set[type]:
    """Pages name a class without its module. ``paxos_impl.Cluster`` is the library's."""
    if "." in name:
        package, _, name = name.partition(".")
        return {getattr(import_module(package), name)}
    for export in harness.__all__:
        getattr(harness, export)
    modules = [module for path, module in list(sys.modules.items()) if path.startswith(("harness.", "nemesis."))]
    return {found for module in modules if isinstance(found := vars(module).get(name), type)}


def _members(name: str) -> set[str]:
    members = set()
    for class_ in _classes(name):
        members.update(dir(class_))
        for base in class_.__mro__:
            members.update(inspect.get_annotations(base))
            if base.__module__.startswith(PACKAGES):
                members.update(re.findall(r"self\.(\w+)(?::[^=\n]+)? = ", inspect.getsource(base)))
    return {member for member in members if not member.startswith("_")}


def _parameters(path: str) -> set[str]:
    package, *names = path.split(".")
    function: Any = functools.reduce(getattr, names, import_module(package))
    try:
        parameters = set(inspect.signature(function).parameters)
    except TypeError, ValueError:  # a constant, or a built-in exception's subclass
        return set()
    if function in (harness.run, harness.simulate):
        parameters.update(Options.__annotations__)
    return parameters - {"self", "options"}


def _command_words(name: str) -> set[str]:
    """Its options, and their choices as ``--option=choice``."""
    command = cli.torture.get_command(click.Context(cli.torture), name)
    words = {name} if command else set()
    for parameter in command.params if command else ():
        options = [word for word in (*parameter.opts, *parameter.secondary_opts) if word.startswith("--")]
        words.update(options)
        words.update(f"{option}={choice}" for option in options for choice in getattr(parameter.type, "choices", ()))
    return words


def _listed(what: str) -> set[str]:
    """The first column of ``torture list WHAT``."""
    printed = CliRunner().invoke(cli.torture, ["list", what]).stdout
    rows = json.loads(CliRunner().invoke(cli.torture, ["list", what, "--json"]).stdout)[what]
    cells = {str(cell) for row in rows for cell in row.values()}
    return cells.intersection(re.findall(r"^[\w-]+", printed, re.MULTILINE))


def _library_options(command: str) -> set[str]:
    words = [sys.executable, "-m", "paxos_impl", *command.split(), "--help"]
    return set(OPTION.findall(subprocess.run(words, capture_output=True, text=True, check=False).stdout))


def _plan_fields(section: str) -> set[str]:
    definitions = msgspec.json.schema(harness.Plan)["$defs"]
    fields = definitions["Plan"]["properties"]
    if section:
        reference = re.search(r'#/\$defs/(\w+)"', json.dumps(fields.get(section)))
        fields = definitions[reference[1]].get("properties", ()) if reference else ()
    return set(fields)


def _found_in(file: str, pattern: str) -> Callable[[str], set[str]]:
    return lambda _: set(re.findall(pattern, (ROOT / file).read_text(encoding="utf-8"), re.MULTILINE))


KINDS: dict[str, Callable[[str], set[str]]] = {
    "from": _module_names,
    "class": _members,
    "def": _parameters,
    "torture": _command_words,
    "list": _listed,
    "paxos_impl": _library_options,
    "plan": _plan_fields,
    "rules": _found_in("docs/reference/rules.md", r"`([\w-]+/[\w-]+)`"),  # generated from the code
    "pytest": _found_in("pytest_torture.py", r'"(--torture[\w-]+)"'),
    "make": _found_in("Makefile", r"^([\w-]+):.* ## "),
}


def own_owners() -> list[str]:
    """The owners that follow from the code alone."""
    owners = [f"torture {name}" for name in cli.torture.list_commands(click.Context(cli.torture))]
    owners += [f"plan {section}".strip() for section in ("", *sorted(_plan_fields("")))]
    for package in (harness, paxos_impl):
        owners.append(f"from {package.__name__}")
        for name in package.__all__:
            path = f"{package.__name__}.{name}"
            owners.append(f"def {path}")
            if isinstance(class_ := getattr(package, name), type):
                owners.append(f"class {path}")
                methods = (method for method, _ in inspect.getmembers(class_, inspect.isfunction))
                owners += [f"def {path}.{method}" for method in methods if not method.startswith("_")]
    return owners


def load_definitions(code: str) -> None:
    """Run an example that only defines things, and validate the system in it, if it has one."""
    if any(_is_system(statement) for statement in ast.parse(code).body):
        load(SystemUsed("example.py", text=code))
    else:
        exec(compile(code, "example.py", "exec"), {"__name__": __name__})


def _is_system(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.ClassDef) and bool(
        {"System", "Consensus"} & set(map(ast.unparse, statement.bases))
    )


def _loads(code: str) -> bool:
    try:
        load_definitions(code)
    except Exception:  # an excerpt, or it needs another package
        return False
    return True


if __name__ == "__main__":
    assert Path.cwd() == ROOT, "the release's code must come first on the path"
    asked = json.load(sys.stdin)
    words = {owner: sorted(offered(owner)) for owner in (*own_owners(), *asked["owners"])}
    json.dump({"words": words, "definitions": list(filter(_loads, asked["definitions"]))}, sys.stdout)
