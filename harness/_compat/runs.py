"""Entry points for starting a run, kept for compatibility with earlier releases. Current code calls ``record_run``."""

from collections.abc import Callable
from pathlib import Path

from harness.backends.registry import find_backend
from harness.record.rows import RowWriter
from harness.runs.black_box import BlackBoxProcedure
from harness.runs.progress import Progress
from harness.runs.run import Run, RunOutcome, record_run
from nemesis.plan import Plan


class SystemRun(Run):
    """A run of a user's system in real time. ``interrupts`` is ignored: a run now handles Ctrl-C itself."""

    def __init__(
        self,
        plan: Plan,
        directory: Path,
        data: Path,
        faults: RowWriter,
        interrupts: object,
        progress: Progress | None,
        drawn: bool,
    ) -> None:
        super().__init__(plan, find_backend(plan, None), BlackBoxProcedure, directory, data, faults, progress, drawn)

    def carry_out(self) -> None:
        """Raises UserError if the system could not be set up."""
        self.execute()
        if self.refusal is not None:
            raise self.refusal


def run_real(
    plan: Plan,
    store: Path,
    *,
    progress: Progress | None = None,
    drawn: bool = False,
    prepare: Callable[[Path], None] | None = None,
) -> RunOutcome:
    """``record_run`` on the system's default backend, which runs in real time."""
    return record_run(plan, store, progress=progress, adaptive=drawn, prepare=prepare)
