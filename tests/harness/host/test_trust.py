"""Commands that only read a run execute none of the code that came with it."""

import base64
import json
import pickle
import shutil
from pathlib import Path

import pytest

import harness
from harness.commands.cli import main
from harness.errors import UserError
from harness.host import trust
from harness.systems.loading.find import load, named
from harness.systems.own_code.own_files import named_class
from harness.workloads.specified.values import decode
from nemesis.plan import SystemUsed
from tests.harness.runs.small_project import SYSTEM, needs_boxes, torture, write_project

MARKS = """
import os
if "MARKER" in os.environ:
    open(os.environ["MARKER"], "w").close()
"""
CHECKER = """
def fussy(run):
    return os.environ.get("COMPLAINT")

Forgetful.checkers = [fussy]
"""
MODEL = """
from harness import Specification, key, operation, unique

class Register(Specification):
    def __init__(self):
        self.value = None

    @operation(key=key(), value=unique())
    def write(self, key, value):
        self.value = value

    @operation(key=key())
    def read(self, key):
        return self.value
"""


class Marks:
    def __reduce__(self):
        return exec, (MARKS,)


@pytest.fixture
def marker(tmp_path, monkeypatch):
    """The file that foreign code creates, for a user who has run nothing yet."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("MARKER", str(tmp_path / "marker"))
    monkeypatch.setattr(trust, "_noted", set())
    return tmp_path / "marker"


LOADERS = {
    "system file": lambda: load(named("mine.py")),
    "workload or model": lambda: named_class("mine.py:Forgetful"),
}


@pytest.mark.parametrize("loader", LOADERS)
def test_code_is_own_once_it_has_run_in_that_place(loader, marker, monkeypatch):
    Path("mine.py").write_text(SYSTEM + MARKS)
    with trust.reading(), pytest.raises(UserError, match="--trust"):
        LOADERS[loader]()
    assert not marker.exists()
    with trust.reading(trust=True):
        LOADERS[loader]()
    assert marker.exists()
    trust.remember_admitted()
    with trust.reading(), pytest.raises(trust.UntrustedCode):
        LOADERS[loader]()

    LOADERS[loader]()
    trust.remember_admitted()
    monkeypatch.setattr(trust, "_noted", set())
    with trust.reading():
        LOADERS[loader]()

    Path("received").mkdir()
    shutil.copy("mine.py", "received")
    monkeypatch.chdir("received")
    with trust.reading(), pytest.raises(trust.UntrustedCode):
        LOADERS[loader]()


def test_pickle_is_not_opened(marker):
    with trust.reading(), pytest.raises(trust.UntrustedCode):
        load(SystemUsed("Sent", pickled=base64.b64encode(pickle.dumps(Marks())).decode()))
    assert not marker.exists()


def test_history_names_no_function_and_no_new_module(marker, monkeypatch):
    with pytest.raises(TypeError, match="class of data"):
        decode({"<object>": ["io:FileIO", {"file": str(marker), "mode": "w"}]}, Marks)
    Path("sent_module.py").write_text(MARKS)
    monkeypatch.syspath_prepend(Path.cwd())
    with trust.reading(), pytest.raises(trust.UntrustedCode):
        decode({"<enum>": ["sent_module:Colour", "RED"]}, Marks)
    assert not marker.exists()


@pytest.fixture(scope="module")
def sender(tmp_path_factory):
    """A project with three runs that need its code: a checker passes, a checker fails, and a specification passes."""
    folder = write_project(tmp_path_factory.mktemp("sender"), MARKS + CHECKER)
    (folder / "model.py").write_text(MARKS + MODEL)
    (folder / "calm.py").write_text((folder / "system.py").read_text() + "Forgetful.excluded_faults = ('power',)")
    common = ("run", "--faults", "none", "--duration", "300ms", "--rate", "40", "--seed", "1", "--backend", "virtual")
    for name, words, variables, code in (
        ("passed", ("--system", "calm.py"), {}, 0),
        ("failed", ("--system", "calm.py"), {"COMPLAINT": "no"}, 1),
        ("specified", ("--system", "system.py", "--workload", "model.py"), {}, 0),
    ):
        done = torture(folder, *common, *words, XDG_CACHE_HOME=str(folder / "cache"), **variables)
        assert done.returncode == code, done.stdout + done.stderr
        shutil.copytree(folder / "store/latest", folder / name)
    return folder


@pytest.fixture
def command(capsys):
    def call(line):
        with pytest.raises(SystemExit) as ended:
            main(line.split())
        return ended.value.code, *capsys.readouterr()

    return call


@needs_boxes
@pytest.mark.slow
@pytest.mark.parametrize(("name", "exit_code"), [("passed", 3), ("failed", 1), ("specified", 3)])
def test_received_run_is_read_without_its_code(name, exit_code, sender, marker, command):
    shutil.copytree(sender / name, "store/sent/run")
    Path("store/latest").symlink_to("sent/run")
    shutil.copy(sender / "model.py", ".")
    stored = Path("store/latest/results.json").read_bytes()

    code, out, err = command("check")
    assert code == exit_code and "--trust" in out + err
    for words in (
        "check --export history.edn",
        "report --baseline store/latest",
        "bundle",
        "bundle store/latest/plan.json",
        "events",
        "list",
        "known known.txt",
        "known known.txt store/latest",
        "known known.txt store/latest/plan.json",
        "compare store/latest store/latest",
    ):
        command(words)
        assert not marker.exists(), words
    result = harness.check("store/latest")
    assert result.exit_code == exit_code and result.report and result.plan and result.explanation is None
    with pytest.raises(UserError, match="trust=True"):
        harness.bundle("store/latest")
    with pytest.raises(UserError, match="trust=True"):
        harness.add_known("known.txt", "store/latest")
    assert Path("store/latest/results.json").read_bytes() == stored

    Path("store/latest/results.json").unlink()
    _, out, _ = command("report --json")
    assert json.loads(out)["verdict"] != "PASS"
    assert not marker.exists()


@needs_boxes
@pytest.mark.slow
def test_own_run_is_checked_in_full_and_so_is_a_trusted_one(sender, marker):
    assert torture(sender, "check", "passed", XDG_CACHE_HOME=str(sender / "cache")).returncode == 0
    assert marker.exists()
    marker.unlink()
    assert torture(sender, "check", "passed", "--trust").returncode == 0
    assert marker.exists()


@needs_boxes
@pytest.mark.slow
@pytest.mark.nightly_except("False")
@pytest.mark.parametrize("is_own", [True, False])
def test_own_or_trusted_run_is_shrunk_for_the_known_findings(is_own, sender, marker):
    run = shutil.copytree(sender / "failed", marker.with_name("run"))
    variables = {"XDG_CACHE_HOME": str(sender / "cache")} if is_own else {}
    options = [] if is_own else ["--trust"]
    done = torture(sender, "known", str(run / "known.toml"), str(run), *options, COMPLAINT="no", **variables)
    assert done.returncode == 0, done.stdout + done.stderr
