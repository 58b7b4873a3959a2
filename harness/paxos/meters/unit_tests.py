"""Runs some of a revision's own tests."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from importlib.util import find_spec
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.paxos.meters import pytest_plugin
from harness.paxos.meters.hits import HITS_VARIABLE
from harness.paxos.meters.requests import TEST_FAILED, Checked, CheckTests

HANG_S = 400
_PLUGIN = "torture_gate_plugin"
_UNWANTED_VARIABLES = ("CI", "PYTEST_ADDOPTS", "PYTEST_PLUGINS")
"""In CI, the tests refuse to start without compilers that most do not need."""
_EXIT_NO_TESTS = 5


class _Outcome(msgspec.Struct):
    test: str
    executed: frozenset[int]
    failure: str = ""
    example: str = ""
    entered_watched: bool = False


def check(request: CheckTests) -> Checked:
    if find_spec("pytest") is None:
        return Checked(sentence="pytest is not installed; run `make set-up`", undecided=True)
    with tempfile.TemporaryDirectory(dir=request.store, ignore_cleanup_errors=True) as name:
        folder = Path(name)
        record = folder / pytest_plugin.OUTCOMES
        record.touch()
        trouble = _run_pytest(request, folder)
        outcomes = msgspec.json.Decoder(_Outcome).decode_lines(record.read_bytes())
        is_cut_short = (folder / pytest_plugin.OUT_OF_TIME).exists()
    executed = tuple(outcome.executed for outcome in outcomes)
    passed = {one.test: bool(one.executed) or one.entered_watched for one in outcomes if not one.failure}
    checked = Checked(runs=len(outcomes), executed=executed, is_cut_short=is_cut_short, passed_tests=passed)
    for outcome in outcomes:
        if outcome.failure:
            sentence = f"the test {outcome.test} fails: {outcome.failure}"
            checked = replace(checked, failed_test=outcome.test, example=outcome.example)
            return replace(checked, rule=TEST_FAILED, sentence=sentence)
    if trouble and not is_cut_short:
        return replace(checked, rule=TEST_FAILED, sentence=f"pytest {trouble}. It ran {' '.join(request.files)}")
    return checked


def _environment(request: CheckTests, folder: Path) -> dict[str, str]:
    environment = {name: value for name, value in os.environ.items() if name not in _UNWANTED_VARIABLES}
    environment["PYTHONPATH"] = os.pathsep.join([request.tree or str(Path.cwd()), str(folder)])
    if request.tree:
        environment.pop(HITS_VARIABLE, None)
    else:
        # pytest would compile the packages of an installed plugin anew, and so without the probes.
        environment["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    return environment | dict(request.variables)


def _run_pytest(request: CheckTests, folder: Path) -> str:
    """Returns what went wrong, or ""."""
    environment = _environment(request, folder)
    marks_file = environment.get(HITS_VARIABLE, "")
    settings = {"marks_file": marks_file, "first": request.first, "allowed_s": request.allowed_s}
    watched = [str(Path(request.tree, path).resolve()) for path in request.watched]
    (folder / pytest_plugin.SETTINGS).write_text(json.dumps({**settings, "watched": watched}))
    shutil.copyfile(pytest_plugin.__file__, folder / f"{_PLUGIN}.py")
    command = [sys.executable, "-m", "pytest", "--exitfirst", "--tb=short", "-p", _PLUGIN, "-p", "no:cacheprovider"]
    command += [f"--basetemp={folder / 't'}", "-m", request.marks, *request.files]
    log = folder / "log"
    limit_s = HANG_S + request.allowed_s / pytest_plugin.WAITING_SHARE
    try:
        with log.open("wb") as output:
            exit_code = subprocess.call(
                command,
                cwd=request.tree or None,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                timeout=limit_s,
            )
    except subprocess.TimeoutExpired:
        return f"did not end within {limit_s:.0f} s"
    if exit_code in (0, _EXIT_NO_TESTS):
        return ""
    return f"exited with {exit_code}: {pytest_plugin.reason(log.read_text(errors='replace'))}"
