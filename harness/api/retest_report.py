"""What a retest reports while it runs: what it tests, how that differs from the failing run, and its progress."""

import shlex
from collections.abc import Mapping
from pathlib import Path

from harness.api.listener import Listener, Work
from harness.failures.reproducing.changes import Tested, listed
from harness.failures.reproducing.retest import PlanRetest, Retest
from reports.wording import shown

MAX_LINE = 1000
MAX_CHANGES = 12


class RetestReport:
    def __init__(self, listener: Listener, retest: Retest, backend: str, max_runs: int, *, on_cluster: bool) -> None:
        self._listener = listener
        self._retest = retest
        self._backend = backend
        self._max_runs = max_runs
        self._on_cluster = on_cluster
        self._has_listed_files = False

    def progress(self, so_far: PlanRetest) -> None:
        """Call this before the first run, and after each batch."""
        tested = so_far.tested or Tested()
        if not so_far.runs:
            self._announce(so_far.plan, tested)
        elif not self._has_listed_files:  # they are known only once a run has opened them
            self._has_listed_files = True
            self._list_files(tested)
        detail = f"{so_far.plan}: {so_far.reached} of {so_far.variations} variations reached the steps"
        expected = self._retest.expected_runs(self._max_runs)
        self._listener.work_progress(Work("retesting", so_far.variations, expected, "variations", detail))

    def _announce(self, plan: str, tested: Tested) -> None:
        self._listener.step(shown(f"retesting {plan} on backend {self._backend}", MAX_LINE))
        self._line("system", tested.system)
        if tested.command:
            self._line("command", shlex.join(tested.command))
        self._line("arguments", shlex.join(tested.arguments))
        self._line("settings", _assignments(tested.settings))
        self._line("needs", self._retest.forecast(self._max_runs))

    def _list_files(self, tested: Tested) -> None:
        if tested.programs:
            self._line("program", listed(list(map(_short_path, tested.programs))))
        where = " (here; the workers have their own)" if self._on_cluster else ""
        self._line("variables", (_assignments(tested.variables) or "none") + where)
        changes = list(tested.changes)
        if not tested.is_failing_build_known:
            changes.append("unknown for the program: the plan does not record the failing build")
        for change in changes[:MAX_CHANGES] or ["nothing since the failure, so this retest cannot pass"]:
            self._line("changed", change)
        if len(changes) > MAX_CHANGES:
            self._line("changed", f"and {len(changes) - MAX_CHANGES} more; --json lists them")

    def _line(self, label: str, text: str) -> None:
        self._listener.step(f"  {label:10} {shown(text or 'none', MAX_LINE)}")


def _assignments(values: Mapping[str, str]) -> str:
    return " ".join(f"{name}={value}" for name, value in values.items())


def _short_path(path: str) -> str:
    return path.removeprefix(f"{Path.cwd()}/")
