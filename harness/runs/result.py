"""A checked run, as the public API returns it."""

from functools import cached_property
from pathlib import Path
from typing import Any

lazy import pandas as pd

from harness.errors import UserError
from harness.host.trust import reading
from harness.record.explanation import Explanation, find_explanation
from harness.record.results import Results, Verdict, Violation, read_results
from harness.record.rows import RecordedRun
from harness.stored.plans import load_plan
from nemesis.plan import Plan
lazy from harness.checkers.case import Case
lazy from harness.runs.checking import render
lazy from harness.runs.frames import faults_frame, operations_frame, outages_frame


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
        path = self.directory / "report.html"
        if not path.exists():
            with reading():
                render(self.directory)
        return path

    @property
    def metrics(self) -> dict[str, Any]:
        """The reported figures, such as ``availability``, ``longest_stop_ns`` and ``due_latency_ns``."""
        return self.results.metrics

    @cached_property
    def operations(self) -> pd.DataFrame:
        """One row for each operation that was due. Times are in seconds since the start of the run.

        The columns are ``client``, ``node``, ``f``, ``key``, ``value``, ``type`` (ok, fail, info or unstarted),
        ``result``, ``error``, ``start_s``, ``end_s``, ``due_s`` and ``latency_s``. The latency runs from ``due_s``.
        It is the timeout if the operation never started, and NaN if it was refused sooner.
        """
        return operations_frame(Case(RecordedRun(self.directory), self.plan))

    @cached_property
    def history(self) -> pd.DataFrame:
        """The rows of ``operations`` that started."""
        return self.operations[self.operations["start_s"].notna()].copy()

    @cached_property
    def faults(self) -> pd.DataFrame:
        """One row for each fault of the plan.

        The columns are ``kind``, ``nodes``, ``description``, ``took_effect``, ``start_s``, ``end_s``,
        ``recovery_after_start_s`` and ``recovery_after_end_s``. A time is NaN if that never happened.
        """
        return faults_frame(self.results.faults)

    @cached_property
    def outages(self) -> pd.DataFrame:
        """One row for each outage: ``start_s``, ``end_s``, ``length_s``, and its parts ``no_majority_s`` and ``host_s``."""
        return outages_frame(self.metrics.get("outages", ()))

    def outages_of(self, kind: str) -> pd.DataFrame:
        """Like ``outages``, for the ``"reads"`` or the ``"writes"`` alone."""
        measured = self.metrics.get("availability_by_kind", {})
        if kind not in measured:
            raise UserError(f"this run has no figures for {kind!r}; it has them for: {', '.join(measured) or 'none'}")
        return outages_frame(measured[kind]["outages"])

    @cached_property
    def plan(self) -> Plan:
        """The plan as it was run."""
        return load_plan(self.directory / "plan.json")

    @property
    def exit_code(self) -> int:
        return self.results.exit_code
