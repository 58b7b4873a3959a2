"""Runs some of a revision's own tests. In their process, this module is the pytest plugin that records each outcome."""

import os
import subprocess
import sys
import tempfile
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import msgspec

from harness.paxos.meters.requests import TEST_FAILED, Checked, CheckTests

LIMIT_S = 400
_OUTCOMES_VARIABLE = "TORTURE_GATE_OUTCOMES"
_UNWANTED_VARIABLES = ("CI", "PYTEST_ADDOPTS", "PYTEST_PLUGINS")
"""In CI, the tests refuse to start without compilers that these do not need."""
_EXIT_NO_TESTS = 5


class _Outcome(msgspec.Struct):
    test: str
    failure: str = ""


def check(request: CheckTests) -> Checked:
    if find_spec("pytest") is None:
        return Checked(sentence="pytest is not installed; run `make set-up`", undecided=True)
    with tempfile.TemporaryDirectory(dir=request.store, ignore_cleanup_errors=True) as folder:
        record = Path(folder, "outcomes")
        record.touch()
        trouble = _run_pytest(request, record)
        outcomes = msgspec.json.Decoder(_Outcome).decode_lines(record.read_bytes())
    for outcome in outcomes:
        if outcome.failure:
            return Checked(TEST_FAILED, f"{outcome.test} fails: {outcome.failure}", runs=len(outcomes))
    if trouble:
        return Checked(TEST_FAILED, f"pytest {trouble}. It ran {' '.join(request.files)}")
    return Checked(runs=len(outcomes))


def _run_pytest(request: CheckTests, record: Path) -> str:
    """Returns what went wrong, or ""."""
    environment = {name: value for name, value in os.environ.items() if name not in _UNWANTED_VARIABLES}
    # pytest would compile the packages of an installed plugin anew, and so without the probes.
    environment |= {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", _OUTCOMES_VARIABLE: str(record)}
    command = [sys.executable, "-m", "pytest", "--exitfirst", "-p", __name__, "-p", "no:cacheprovider"]
    command += [f"--basetemp={record.with_name('t')}", "-m", request.marks, *request.files]
    log = record.with_name("log")
    try:
        with log.open("wb") as output:
            exit_code = subprocess.call(
                command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, timeout=LIMIT_S
            )
    except subprocess.TimeoutExpired:
        return f"did not end within {LIMIT_S} s"
    if exit_code in (0, _EXIT_NO_TESTS):
        return ""
    return f"exited with {exit_code}: {_reason(log.read_text(errors='replace'))}"


def _reason(output: str) -> str:
    """The first line that pytest marks as the error, or else the last line."""
    lines = output.strip().splitlines() or ["no message"]
    errors = (line.removeprefix("E ") for line in lines if line.startswith("E "))
    return next(errors, lines[-1]).strip()


def pytest_collectreport(report: Any) -> None:
    if report.failed:
        _record(_Outcome(report.nodeid, _reason(report.longreprtext)))


def pytest_runtest_logreport(report: Any) -> None:
    if report.failed:
        _record(_Outcome(report.nodeid, _reason(report.longreprtext)))
    elif report.passed and report.when == "call":
        _record(_Outcome(report.nodeid))


def _record(outcome: _Outcome) -> None:
    with Path(os.environ[_OUTCOMES_VARIABLE]).open("ab") as file:
        file.write(msgspec.json.encode(outcome) + b"\n")
