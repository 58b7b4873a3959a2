"""A user's file names its own lines in errors, also after pickling, and can import the modules beside it at any time."""

import sys
import uuid
from pathlib import Path

import pytest

from harness.systems.loading.find import load, named
from harness.systems.loading.user_code import loaded, stored_checker
from harness.systems.own_code.calls import UserCodeError, call
from harness.systems.own_code.modules import keep_importable, run_as_module
from harness.systems.own_code.own_files import named_class
from harness.systems.own_code.places import Place, line_of

SYSTEM = """
from harness import System
class Store(System):
    def command(self, node, cluster): ...
    def connect(self, node, cluster): return value()
"""
LOADERS = {
    "system": lambda: load(named("mine.py")).connect(None, None),
    "checker": lambda: loaded(stored_checker("mine.py:value"))(),
    "pickled checker": lambda: loaded(stored_checker(named_class("mine.py:value")))(),
    "workload": lambda: named_class("mine.py:value")(),
}


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    ("source", "line"),
    [
        pytest.param("x = 1\nx = = 2\n", 2, id="syntax"),
        pytest.param("def divide():\n    return 1 / 0\n\ndivide()\n", 2, id="in a function"),
        pytest.param("import json\n\njson.loads('{')\n", 3, id="in a library"),
        pytest.param("import pytest\npytest.importorskip('absent')\n", 2, id="no Exception"),
    ],
)
def test_error_names_the_innermost_line_of_the_file_and_leaves_no_module(source, line):
    with pytest.raises(UserCodeError) as error:
        run_as_module("users_file", source, "mine.py")
    assert line_of(error.value.raised, "mine.py") == f", line {line}"
    assert line_of(error.value.raised, "other.py") == ""
    assert "users_file" not in sys.modules


@pytest.mark.parametrize("loader", LOADERS)
@pytest.mark.parametrize(
    "source",
    [
        "lazy from {0} import VALUE\ndef value(): return VALUE",
        "lazy import {0}\ndef value(): return {0}.VALUE",
        "def value():\n    from {0} import VALUE\n    return VALUE",
    ],
)
def test_late_import_finds_the_module_beside_the_file(source, loader):
    module = f"beside_{uuid.uuid4().hex}"
    Path(f"{module}.py").write_text("VALUE = 42")
    Path("mine.py").write_text(source.format(module) + SYSTEM)
    search_path = list(sys.path)
    assert LOADERS[loader]() == 42
    assert sys.path == search_path or "pickled" in loader


def test_late_import_prefers_an_installed_module_and_then_the_latest_folder(monkeypatch):
    module = f"beside_{uuid.uuid4().hex}"
    for folder in map(Path, ("earlier", "later")):
        folder.mkdir()
        for name in (module, "colorsys"):
            (folder / f"{name}.py").write_text(f"FOLDER = '{folder}'")
        keep_importable(folder)
    monkeypatch.delitem(sys.modules, "colorsys", raising=False)
    assert __import__(module).FOLDER == "later"
    assert not hasattr(__import__("colorsys"), "FOLDER")


def test_pickled_assertion_keeps_its_file_and_source_although_the_file_is_gone(monkeypatch):
    Path("mine.py").write_text("def check(run):\n    def inner():\n        assert run == 0\n    inner()\n")
    code = stored_checker(named_class("mine.py:check"))
    Path("mine.py").unlink()
    monkeypatch.setattr("linecache.cache", {})
    with pytest.raises(UserCodeError) as error:
        call(loaded(code), 1, limit_s=None)
    assert error.value.place == Place("mine.py", 3, "assert run == 0")
