"""A checked run, as the public API returns it."""

from __future__ import annotations

from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from harness.record.results import Results, Verdict, Violation, read_results
from nemesis.plan import Plan, load_plan

if TYPE_CHECKING:
    import pandas as pd

COLUMNS = ("client", "node", "f", "key", "value", "type", "result", "error", "start_s", "end_s")


class RunResult:
    """The outcome of one run."""

    def __init__(self, directory: Path, results: Results | None = None) -> None:
        self._directory = directory
        self._results = results or read_results(directory)

    def __repr__(self) -> str:
        return f"<RunResult {self.verdict} in {self.directory}: {self.sentence}>"

    def __fspath__(self) -> str:
        return str(self._directory)

    @property
    def verdict(self) -> Verdict:
        """PASS, FAIL, INCONCLUSIVE or ERROR. It compares equal to that string."""
        return self._results.verdict

    @property
    def sentence(self) -> str:
        """The verdict in one sentence."""
        return self._results.sentence

    @property
    def violations(self) -> list[Violation]:
        """Every violation. Each has a ``rule``, a ``sentence``, and the ``operations`` that prove it."""
        return [one for check in self._results.checks for one in check.violations]

    @property
    def directory(self) -> Path:
        """The run directory."""
        return self._directory

    @property
    def report(self) -> Path:
        """The HTML report. It is written now if it does not exist yet."""
        from harness.runs.checking import render

        path = self._directory / "report.html"
        if not path.exists():
            render(self._directory)
        return path

    @cached_property
    def history(self) -> pd.DataFrame:
        """One row for each operation: ``client``, ``node``, ``f``, ``key``, ``value``, ``type`` (ok, fail or info), ``result``,
        ``error``, and ``start_s`` and ``end_s`` in seconds since the start of the run."""
        import pandas as pd

        from harness.checkers.case import Case
        from harness.record.rows import RecordedRun, client_name
        from nemesis.plan import members

        names = dict(enumerate(name for name, _ in members(self.plan.cluster)))
        zero_ns = self._results.started_ns
        rows = [
            (
                *(client_name(call.process), names.get(call.node), call.f, call.key, call.value),
                *(call.type, call.result, call.error, (call.call_ns - zero_ns) / 1e9),
                float("nan") if call.ret_ns is None else (call.ret_ns - zero_ns) / 1e9,
            )
            for call in Case(RecordedRun(self._directory), self.plan).calls
        ]
        frame = pd.DataFrame(rows, columns=list(COLUMNS), dtype=object)  # or integer values would become floats
        return frame.astype({"start_s": float, "end_s": float})

    @cached_property
    def plan(self) -> Plan:
        """The plan as it was run."""
        return load_plan(self._directory / "plan.json")

    @property
    def results(self) -> Results:
        """Everything in results.json: checks, faults, counts and metrics."""
        return self._results

    @property
    def exit_code(self) -> int:
        return self._results.exit_code
