"""What past releases offered still exists under its old name.

``modules.txt``: a module a line, then its public functions, classes (with their methods and fields) and constants.
Callables have their parameters, in which ``=`` marks a default; a name appears twice if two releases differ.
``commands.txt``: a command a line, then its options and their choices. ``rules.txt``: rule ids.
``exports/``: for each release, its exported functions and classes with every public member; see ``list_exports.py``.
``programs/``: small programs, each written against one release.
``stored/``: the files that a release wrote; see ``test_stored_files.py``.
"""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module
from operator import attrgetter
from pathlib import Path
from typing import NamedTuple

import click
import pytest

from harness import cli
from harness._compat.old_modules import MODULES
from harness._compat.old_names import NAMES, PLANTED_BUGS
from harness.documents.rules import document
from tests.released.list_exports import public_members
from tests.released.signatures import accepts_old_calls


def listed(file: str) -> dict[str, list[str]]:
    """Read lines of the form ``owner: word word …``."""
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


class Entry(NamedTuple):
    """One listed name, such as ``Log.append(self,record)``."""

    module: str
    text: str
    owner: str
    """The function, class or constant in the module."""
    member: str
    """Empty unless the entry is a member of a class."""
    parameters: str
    """Empty unless the entry is callable."""

    @classmethod
    def parse(cls, module: str, text: str) -> Entry:
        name, bracket, rest = text.partition("(")
        owner, _, member = name.partition(".")
        return cls(module, text, owner, member, bracket + rest)

    def __repr__(self) -> str:
        return f"{self.module}: {self.text}"

    def exists(self, has_member) -> bool:
        module = import_module(self.module)
        if not hasattr(module, self.owner):
            return False
        return not self.member or has_member(getattr(module, self.owner), self.member)

    def is_compatible(self) -> bool:
        if not self.parameters:
            return True
        owner = getattr(import_module(self.module), self.owner)
        function = getattr(owner, self.member) if self.member else owner
        return accepts_old_calls(function, self.parameters)


def released_entries() -> list[Entry]:
    return [Entry.parse(module, text) for module, texts in RELEASED.items() for text in texts]


def has_attribute_or_field(owner, name: str) -> bool:
    """A field without a default exists only as an annotation."""
    bases = getattr(owner, "__mro__", ())
    return hasattr(owner, name) or any(name in getattr(base, "__annotations__", {}) for base in bases)


def has_public_member(owner, name: str) -> bool:
    return name in public_members(owner)


def test_released_modules_still_have_their_names() -> None:
    missing = [entry for entry in released_entries() if not entry.exists(has_attribute_or_field)]
    assert not missing, "keep them, or list them in harness/_compat/old_*.py"


def test_released_callables_accept_their_old_arguments() -> None:
    broken = [entry for entry in released_entries() if entry.text not in INCOMPATIBLE and not entry.is_compatible()]
    assert not broken, "add new parameters last and with a default, or put an adapter in harness/_compat"


@pytest.mark.parametrize("listing", sorted(Path(__file__).with_name("exports").glob("*.txt")), ids=attrgetter("stem"))
def test_exported_classes_keep_every_public_member(listing: Path) -> None:
    entries = [Entry.parse(*line.split(": ")) for line in listing.read_text().splitlines()]
    assert entries
    missing = [entry for entry in entries if not entry.exists(has_public_member)]
    assert not missing, "keep them, or list them in harness/_compat/old_*.py"
    broken = [entry for entry in entries if not entry.is_compatible()]
    assert not broken, "add new parameters last and with a default, or put an adapter in harness/_compat"


def test_every_old_name_in_the_table_resolves() -> None:
    for path, names in [*NAMES.items(), *PLANTED_BUGS.items()]:
        module = import_module(path)
        assert module.__name__ == path, "the table is keyed by current module names"
        assert all(hasattr(module, name) for name in names)
        star_imported = {}
        exec(f"from {path} import *", star_imported)
        if "__all__" not in vars(module):
            assert set(names) <= set(star_imported)


@pytest.mark.slow
@pytest.mark.parametrize(
    "release",
    [
        "5a79330",
        "853b0cb",
        pytest.param("0bcf380", marks=pytest.mark.slow),
        pytest.param("836d97cc", marks=pytest.mark.slow),
        pytest.param("e597d581", marks=pytest.mark.slow),
        "15cb03db",
        "efa636d6",
        "ddf44876",
        "b5b8071f",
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
@pytest.mark.sampled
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
