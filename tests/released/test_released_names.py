"""What past releases offered still exists under its old name.

``modules.txt``: a module a line, then its public functions, classes (with their methods and fields) and constants.
Callables have their parameters, in which ``=`` marks a default; a name appears twice if two releases differ.
``commands.txt``: a command a line, then its options and their choices. ``rules.txt``: rule ids.
``exports/``: for each release, its exported functions and classes with every public member; see ``list_exports.py``.
``programs/``: small programs, each written against one release.
``stored/``: the files that a release wrote; see ``test_stored_files.py``.
"""

from __future__ import annotations

import inspect
import subprocess
import sys
from importlib import import_module
from operator import attrgetter
from pathlib import Path

import click
import pytest

from harness import cli
from harness._compat.old_modules import MODULES
from harness._compat.old_names import NAMES, PLANTED_BUGS
from harness.documents.rules import document
from tests.released.list_exports import public_members


def listed(file: str) -> dict[str, list[str]]:
    lines = (line.partition(":") for line in Path(__file__).with_name(file).read_text().splitlines())
    return {owner: names.split() for owner, _, names in lines}


RELEASED = listed("modules.txt")
COMMANDS = listed("commands.txt")
INCOMPATIBLE = {
    # 853b0cb changed these, so the calls of 5a79330 cannot work too. For the first two, keyword arguments still do.
    "Cluster(deployment=,nodes=,proposers=,acceptors=,learners=)",
    "Workload(clients=,rate=,settle_rate=,keys=,mix=,lists_apart=,value_bytes=,operations=)",
    "Elections(sink,promises,election_timeout_ns)",
    "Recall(ballots,decisions,told)",
    "Snapshots(learners,told)",
    "LocalExecutor(max_workers=,mp_context=,initializer=,initargs=,*,max_tasks_per_child=)",
    # A message between two processes of one run. Its old fields can still be read.
    "Start(node,incarnation,command,environment,files)",
}


def missing_from(path: str) -> list[str]:
    module = import_module(path)
    missing = []
    for name in RELEASED[path]:
        owner, _, member = name.partition("(")[0].partition(".")
        found = getattr(module, owner, None)
        fields = {field for base in getattr(found, "__mro__", ()) for field in getattr(base, "__annotations__", {})}
        if not hasattr(module, owner) or (member and not hasattr(found, member) and member not in fields):
            missing.append(name)
    return missing


def test_released_modules_still_have_their_names() -> None:
    missing = {path: names for path in RELEASED if (names := missing_from(path))}
    assert not missing, "keep them, or list them in harness/_compat/old_*.py"


def accepts_old_calls(function, old: str) -> bool:
    """Whether every call that fits the parameters ``old`` still works, and gives each argument to the same parameter."""
    now = inspect.signature(function)
    words = [word for word in old.strip("()").split(",") if word]
    kinds = {one.kind for one in now.parameters.values()}
    if any(word.startswith("**") for word in words) and inspect.Parameter.VAR_KEYWORD not in kinds:
        return False
    if any(word[0] == "*" and word[1:2].isalpha() for word in words) and inspect.Parameter.VAR_POSITIONAL not in kinds:
        return False
    only_positional = words.index("/") if "/" in words else int(words[:1] == ["self"])
    words = [word for word in words if word != "/"]
    positional = next((index for index, word in enumerate(words) if word[0] == "*"), len(words))
    names = [word.rstrip("=") for word in words]
    required = {word: word for word in words[only_positional:] if word[0] != "*" and word[-1] != "="}
    keywords = {name: name for name in names[positional:] if name[0] != "*"}
    try:
        now.bind(*[word for word in words[:only_positional] if word[-1] != "="], **required)
        bound = now.bind(*names[:positional], **keywords).arguments
    except TypeError:
        return False
    passes_on = {inspect.Parameter.VAR_POSITIONAL, inspect.Parameter.VAR_KEYWORD} <= kinds
    return passes_on or all(bound.get(name) == name for name in names[only_positional:positional])


@pytest.mark.parametrize(
    ("now", "accepted"),
    [
        (lambda a, b=0, *, c=0: 0, True),
        (lambda a, b=0, new=0, c=0: 0, True),
        (lambda a, new=0, b=0, *, c=0: 0, False),
        (lambda a, renamed=0, *, c=0: 0, False),
        (lambda a, b, *, c=0: 0, False),
        (lambda a, b=0, *, c=0, new: 0, False),
        (lambda a, b=0: 0, False),
    ],
)
def test_signature_check_rejects_breaking_changes(now, accepted: bool) -> None:
    assert accepts_old_calls(now, "(a,b=,*,c=)") == accepted


def test_released_callables_accept_their_old_arguments() -> None:
    broken = []
    for path, names in RELEASED.items():
        for name, _, parameters in (word.partition("(") for word in names if "(" in word and word not in INCOMPATIBLE):
            if not accepts_old_calls(attrgetter(name)(import_module(path)), parameters):
                broken.append(f"{path}: {name}({parameters}")
    assert not broken, "add new parameters last and with a default, or put an adapter in harness/_compat"


@pytest.mark.parametrize("listing", sorted(Path(__file__).with_name("exports").glob("*.txt")), ids=attrgetter("stem"))
def test_exported_classes_keep_every_public_member(listing: Path) -> None:
    broken = []
    lines = listing.read_text().splitlines()
    assert lines
    for line in lines:
        path, entry = line.split(": ")
        name, _, parameters = entry.partition("(")
        owner, _, member = name.partition(".")
        module = import_module(path)
        if not hasattr(module, owner) or (member and member not in public_members(getattr(module, owner))):
            broken.append(f"{line} is gone")
        elif parameters and not accepts_old_calls(attrgetter(name)(module), parameters):
            broken.append(f"{line} takes other arguments")
    assert not broken, "keep them, or list them in harness/_compat/old_*.py"


def test_every_old_name_in_the_table_resolves() -> None:
    for path, names in [*NAMES.items(), *PLANTED_BUGS.items()]:
        module, imported = import_module(path), {}
        assert module.__name__ == path, "the table is keyed by current module names"
        exec(f"from {path} import *", imported)
        assert all(hasattr(module, name) for name in names)
        assert "__all__" in vars(module) or set(names) <= set(imported)


@pytest.mark.parametrize(
    "release",
    [
        "5a79330",
        "853b0cb",
        pytest.param("0bcf380", marks=pytest.mark.slow),
        pytest.param("836d97cc", marks=pytest.mark.slow),
        "e597d581",
    ],
)
def test_program_written_against_a_release_still_runs(release: str, tmp_path: Path) -> None:
    program = Path(__file__).with_name("programs") / f"release_{release}.py"
    ended = subprocess.run([sys.executable, program], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr


@pytest.mark.parametrize("name", COMMANDS)
def test_released_command_still_accepts_its_options(name: str) -> None:
    group = next(value for value in vars(cli).values() if isinstance(value, click.Group))
    command = group.get_command(click.Context(group), name)
    assert command is not None
    options = {word: option for option in command.params for word in (*option.opts, *option.secondary_opts)}
    for word in COMMANDS[name]:
        option, _, choice = word.partition("=")
        assert option in options
        if choice:
            options[option].type.convert(choice, options[option], None)


def test_released_rule_ids_are_still_documented() -> None:
    page = document()
    assert [rule for rule in listed("rules.txt") if f"`{rule}`" not in page] == []


def test_old_and_new_name_import_the_same_module() -> None:
    for old, new in MODULES.items():
        assert import_module(old) is import_module(new)
    for path in RELEASED:
        module = import_module(path)
        assert not module.__name__.startswith(tuple(f"{old}." for old in MODULES)), "a second copy was loaded"


@pytest.mark.slow
def test_old_names_work_in_a_fresh_interpreter() -> None:
    for command in (
        ["-m", "harness.time_limit"],
        ["-c", "import reports.gate"],
        ["-c", "import runpy; assert runpy.run_module('harness.devtools.documents')['main']"],
        ["-c", "import harness, sys; assert not {'harness._compat.runs', 'importlib.abc'} & set(sys.modules)"],
        ["-c", "import nemesis.strategies.aimed"],
    ):
        ended = subprocess.run([sys.executable, *command], capture_output=True, text=True, check=False)
        assert ended.returncode == 0, ended.stderr
