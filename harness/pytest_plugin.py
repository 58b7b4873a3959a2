"""A plugin for pytest: tests that torture a system of one's own. It is there once the package is installed.

    def test_my_store_keeps_what_it_acknowledged(torture):
        torture("my_store.py", faults="kill,partition,power", duration="20s")

Rules
* The run is a process of its own (``torture run --json``): pytest's signals, threads and workers have nothing to do with it.
* Only PASS passes. A run that shows nothing is a failure that says so.
* The plan of a failure is remembered in pytest's cache. The next run of that test begins with it, until it has passed
  ``QUIET`` times in a row: where nothing repeats exactly, one pass proves little.
* Nothing of the harness is imported before a test asks for it.
"""

from __future__ import annotations

import hashlib
import json
import shlex
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

import pytest

if TYPE_CHECKING:
    from harness.record.results import Results, Violation

QUIET = 3
FAULTS_SHOWN = 6
SENTENCES = {
    "FAIL": "",
    "INCONCLUSIVE": "the run shows too little to pass: ",
    "ERROR": "the harness broke: ",
}


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("torture")
    group.addoption(
        "--torture-duration", metavar="TIME", help="How long each torture lasts, whatever its test says: 5m."
    )
    group.addoption("--torture-seed", type=int, help="The first seed of each torture, whatever its test says.")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "torture(seeds=1, seed=None, duration=None): for tests with the fixture `torture`: how many plans are tried, from "
        "which seed on, and how long each lasts.",
    )


class Torture:
    """The fixture: call it with a system, and it fails the test if the system breaks a promise."""

    def __init__(self, request: pytest.FixtureRequest) -> None:
        self._node = request.node
        self._config = request.config
        marker = request.node.get_closest_marker("torture")
        self._marked: dict[str, Any] = {} if marker is None else dict(marker.kwargs)
        if marker is not None and (marker.args or marker.kwargs.keys() - {"seeds", "seed", "duration"}):
            _fail("the marker torture takes seeds=, seed= and duration= only; give the rest to the fixture: torture(…)")
        self._cache: pytest.Cache | None = getattr(request.config, "cache", None)
        """None with ``-p no:cacheprovider``."""

    def __call__(
        self,
        system: str | Path | None = None,
        *,
        faults: str | Sequence[str] | None = None,
        duration: str | None = None,
        workload: str | Path | None = None,
        seed: int | None = None,
        seeds: int | None = None,
        **options: Any,
    ) -> Results:
        """Torture ``system``: a file that describes it, beside the test or where pytest was started, or a name of `torture list
        systems`; none: the Paxos of this project. The other arguments are the options of `torture run`, with ``_`` for ``-``.
        Returns the results of the last run."""
        seeds = seeds or self._marked.get("seeds", 1)
        seed = self._first(self._config.getoption("--torture-seed"), seed, self._marked.get("seed"))
        duration = self._first(self._config.getoption("--torture-duration"), duration, self._marked.get("duration"))
        given: dict[str, Any] = {"faults": faults, "duration": duration, "workload": workload, **options}
        if workload is not None and (self._node.path.parent / workload).is_file():
            given["workload"] = self._node.path.parent / workload
        if system is not None:
            given["system"] = self._place(str(system))
        words = [word for name, value in given.items() if value is not None for word in _words(name, value)]
        asked = shlex.join([self._node.nodeid, *(word for word in words if not word.startswith("--duration"))])
        key = f"torture/{hashlib.sha256(asked.encode()).hexdigest()}"  # it becomes the name of a file
        self._again(key)
        results = None
        for number in range(seeds):
            results = self._run(key, [*words, *([] if seed is None else [f"--seed={seed + number}"])])
        assert results is not None, "seeds: at least one plan must be tried"
        return results

    @staticmethod
    def _first(*values: Any) -> Any:
        return next((value for value in values if value is not None), None)

    def _place(self, system: str) -> str:
        """The file beside the test, if there is one; words behind it stay."""
        file, dot_py, more = system.partition(".py")
        beside = self._node.path.parent / f"{file}.py"
        return f"{shlex.quote(str(beside))}{more}" if dot_py and beside.is_file() else system

    def _again(self, key: str) -> None:
        """Begin with the plan that failed last."""
        if self._cache is None:
            return
        plan, quiet = self._cache.get(key, None) or (None, 0)
        if plan is None:
            return
        if Path(plan).is_file():
            self._run(key, [f"--plan={plan}"], f"the plan that failed last time ({plan}) fails again\n")
        self._cache.set(key, [plan, quiet + 1] if Path(plan).is_file() and quiet + 1 < QUIET else None)

    def _run(self, key: str, words: list[str], before: str = "") -> Results:
        from harness.record.results import read_results

        store = self._config.rootpath / "store"
        command = [sys.executable, "-P", "-m", "harness", "run", "--json", f"--store={store}", *words]
        ended = subprocess.run(command, capture_output=True, text=True, check=False)
        try:
            told = json.loads(ended.stdout)
        except ValueError:
            told = {}
        if told.get("run_directory") is None:
            said = told.get("error") or ended.stderr.strip() or f"it ended with exit code {ended.returncode}"
            _fail(f"torture could not run: {said}\n\ncommand  {shlex.join(['torture', 'run', *words])}")
        directory = Path(told["run_directory"])
        self._node.user_properties.append(("torture_report", str(directory / "report.html")))
        results = read_results(directory)
        if told["verdict"] != "PASS":
            if told["verdict"] == "FAIL" and self._cache is not None:
                self._cache.set(key, [str(directory / "plan.json"), 0])
            _fail(before + failure(results, directory))
        return results


@pytest.fixture
def torture(request: pytest.FixtureRequest) -> Iterator[Torture]:
    """Tortures a system, and fails if it breaks a promise: `torture("my_store.py", faults="kill,power", duration="20s")`."""
    yield Torture(request)


def _words(name: str, value: Any) -> list[str]:
    """An argument as options of `torture run`. A map is NAME=VALUE for each entry; only ``--set`` is repeated for several."""
    if isinstance(value, dict):
        value = [f"{key}={one}" for key, one in value.items()]
    values = [str(one) for one in value] if isinstance(value, list | tuple) else [str(value)]
    return [f"--{name.replace('_', '-')}={one}" for one in (values if name == "set" else [",".join(values)])]


def _fail(text: str) -> NoReturn:
    pytest.fail(text, pytrace=False)


def failure(results: Results, directory: Path) -> str:
    """What a person needs: the verdict, the operations that prove it, the faults, the command and the report."""
    lines = [f"{results.verdict}: {SENTENCES[results.verdict]}{results.sentence}"]
    violations = [one for check in results.checks for one in check.violations]
    if violations:
        lines += ["", f"rule     {violations[0].rule}", *_proof(violations[0], results.started_ns)]
    landed = [fault.describe for fault in results.faults if fault.landed]
    if landed:
        more = len(landed) - FAULTS_SHOWN
        lines += ["", "faults   " + "\n         ".join(landed[:FAULTS_SHOWN])]
        lines += [f"         and {more} more"] if more > 0 else []
    return "\n".join([*lines, "", f"repeat   {results.reproduce}", f"report   {directory / 'report.html'}"])


def _proof(violation: Violation, started_ns: int) -> Iterator[str]:
    """The operations that force the violation, a line each."""
    from harness.record.results import times_ns
    from reports.operations import operation_text

    for number, one in enumerate(violation.operations):
        answer = one.get("result") if one["f"] == "read" and one.get("result") is not None else one.get("value")
        times = " – ".join(
            "no answer" if at_ns is None else f"{at_ns / 1e9:.3f} s" for at_ns in times_ns(one, started_ns)
        )
        yield f"{'         ' if number else 'proof    '}{operation_text(one['f'], one.get('key'), answer)}   ({times})"
