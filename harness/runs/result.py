"""A checked run, as the public API returns it."""

from __future__ import annotations

from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from harness.record.explanation import Explanation, find_explanation
from harness.record.results import Results, Verdict, Violation, read_results
from harness.record.rows import RecordedRun, client_name
from harness.stored.plans import load_plan
from nemesis.plan import Plan, members

if TYPE_CHECKING:
    import pandas as pd

COLUMNS = ("client", "node", "f", "key", "value", "type", "result", "error", "start_s", "end_s")


class RunResult:
    """The outcome of one run."""

    directory: Path
    """The run directory."""
    results: Results
    """Everything in results.json: checks, faults, counts and metrics."""

    def __init__(self, directory: Path, results: Results | None = None) -> None:
        self.directory = directory
        self.results = results or read_results(directory)

    def __repr__(self) -> str:
        return f"<RunResult {self.verdict} in {self.directory}: {self.sentence}>"

    def __fspath__(self) -> str:
        return str(self.directory)

    @property
    def verdict(self) -> Verdict:
        """PASS, FAIL, INCONCLUSIVE or ERROR. It compares equal to that string."""
        return self.results.verdict

    @property
    def sentence(self) -> str:
        """The verdict in one sentence."""
        return self.results.sentence

    @property
    def violations(self) -> list[Violation]:
        """Every violation. Each has a ``rule``, a ``sentence``, and the ``operations`` that prove it."""
        return self.results.violations

    @property
    def explanation(self) -> Explanation | None:
        """The evidence for the failure's cause, once a campaign, ``shrink`` or ``explain`` has collected it."""
        return find_explanation(self.directory) if self.verdict is Verdict.FAIL else None

    @property
    def report(self) -> Path:
        """The HTML report. It is written now if it does not exist yet."""
        from harness.runs.checking import render

        path = self.directory / "report.html"
        if not path.exists():
            render(self.directory)
        return path

    @cached_property
    def history(self) -> pd.DataFrame:
        """One row for each operation.

        The columns are ``client``, ``node``, ``f``, ``key``, ``value``, ``type`` (ok, fail or info), ``result``,
        ``error``, and ``start_s`` and ``end_s`` in seconds since the start of the run.
        """
        import pandas as pd

        from harness.checkers.case import Case

        names = dict(enumerate(name for name, _ in members(self.plan.cluster)))
        zero_ns = self.results.started_ns
        rows = [
            {
                "client": client_name(call.process),
                "node": names.get(call.node),
                "f": call.f,
                "key": call.key,
                "value": call.value,
                "type": call.type,
                "result": call.result,
                "error": call.error,
                "start_s": (call.call_ns - zero_ns) / 1e9,
                "end_s": float("nan") if call.ret_ns is None else (call.ret_ns - zero_ns) / 1e9,
            }
            for call in Case(RecordedRun(self.directory), self.plan).calls
        ]
        frame = pd.DataFrame(rows, columns=list(COLUMNS), dtype=object)  # or integer values would become floats
        return frame.astype({"start_s": float, "end_s": float})

    @cached_property
    def plan(self) -> Plan:
        """The plan as it was run."""
        return load_plan(self.directory / "plan.json")

    @property
    def exit_code(self) -> int:
        return self.results.exit_code
