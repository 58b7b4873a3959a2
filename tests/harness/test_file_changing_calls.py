"""Nothing goes around ``harness/host/ownership.py``: each other call that changes a file has a reviewed reason."""

import ast
import tomllib
from collections import Counter
from pathlib import Path

import pytest

from harness.record.own_commit import PACKAGE_ROOT

REASONS = tomllib.loads(Path(__file__).with_name("file_changing_calls.toml").read_text())
CHANGING = {
    *("write_text", "write_bytes", "write_atomically", "write_page", "savefig", "to_csv", "to_json", "extractall"),
    *("rmtree", "unlink", "rename", "renames", "removedirs", "move", "move_into", "copy_into"),
    *("copy2", "copyfile", "copytree", "symlink_to", "hardlink_to"),
}
CHANGING_IN_MODULE = {"os.remove", "os.replace", "os.truncate", "shutil.copy", "sqlite3.connect"}
OPENING = {"open", "ZipFile"}


def changes_a_file(call):
    function = ast.unparse(call.func)
    name = function.rpartition(".")[2]
    if name in OPENING:
        return opens_for_writing(call)
    is_path_replace = function.endswith(".replace") and len(call.args) == 1 and not call.keywords  # str's takes two
    return name in CHANGING or function in CHANGING_IN_MODULE or is_path_replace


def opens_for_writing(call):
    arguments = [*call.args, *(keyword.value for keyword in call.keywords if keyword.arg in ("mode", "flags"))]
    modes = [one.value for one in arguments if isinstance(one, ast.Constant) and isinstance(one.value, str)]
    letters = [set(mode.partition(":")[0]) for mode in modes]
    has_writing_mode = any(mode <= set("rwaxbt+") and mode & set("wax+") for mode in letters)
    return has_writing_mode or any(flag in ast.unparse(call) for flag in ("O_WRONLY", "O_RDWR", "O_CREAT"))


def count_changing_calls(source):
    return sum(isinstance(node, ast.Call) and bool(changes_a_file(node)) for node in ast.walk(ast.parse(source)))


@pytest.mark.parametrize(
    ("source", "count"),
    [
        ("path.write_text(text); path.read_text()", 1),
        ("open(path, 'w'); path.open(mode='ab'); tarfile.open(path, 'w:gz'); open('data'); path.open('rb')", 3),
        ("os.open(path, os.O_WRONLY); os.open(path, os.O_RDONLY)", 1),
        ("draft.replace(path); text.replace('a', 'b'); shutil.copy(a, b); copy.copy(a)", 2),
    ],
)
def test_changing_calls_are_recognised(source, count):
    assert count_changing_calls(source) == count


def changing_calls():
    """File -> how many of its calls write, move or delete a file."""
    files = [file for package in ("harness", "nemesis", "reports") for file in (PACKAGE_ROOT / package).rglob("*.py")]
    return +Counter({str(file.relative_to(PACKAGE_ROOT)): count_changing_calls(file.read_text()) for file in files})


@pytest.mark.slow
def test_every_call_that_changes_a_file_has_a_reason():
    """Use ``harness/host/ownership.py``. If the call cannot reach a user's file, count it under its reason instead."""
    reviewed = Counter()
    whole = []
    for places in REASONS.values():
        whole += [place for place, count in places.items() if count == "all"]
        reviewed += Counter({place: count for place, count in places.items() if count != "all"})
    unreviewed = changing_calls() - reviewed
    assert {file: count for file, count in unreviewed.items() if not file.startswith(tuple(whole))} == {}
