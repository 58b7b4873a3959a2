"""Lowers the gate's load to one that the base sustains.

Under a load that is too heavy for it, a correct program may never catch up, and its costs would describe its backlog.
The base decides, so that a change which cannot take the base's load still fails.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from msgspec.structs import replace

from harness.regression.system.bench import Fit
from harness.regression.system.runs import CostRun

REDUCTION = 4
"""A load that is only just sustained without faults would not be with them."""
MAX_REDUCTIONS = 2


class Candidate(Protocol):
    fit: Fit

    def begin_trying(self, scenario: str) -> Callable[[], CostRun]: ...


def fit_load(scenario: str, deciding: Sequence[Candidate], others: Sequence[Candidate] = ()) -> str:
    """Sets the ``fit`` of all builds. Returns a note if the load was lowered.

    The ``others`` run meanwhile, because they usually need that run next. If no load is light enough, the trouble has
    another cause, and the load stays as it was.
    """
    builds = [*deciding, *others]
    original = deciding[0].fit
    note = ""
    for _ in range(MAX_REDUCTIONS + 1):
        pending = [build.begin_trying(scenario) for build in builds]
        runs = [finish() for finish in pending]
        rates = [run.excessive_rate for run in runs[: len(deciding)] if run.excessive_rate]
        if not rates:
            return note
        rate = min(rates)
        note = f"the system cannot keep up with {rate:,g} operations a second, so it gets {rate / REDUCTION:,g} at most"
        _use(replace(original, max_rate=rate / REDUCTION), builds)
    _use(original, builds)
    return ""


def _use(fit: Fit, builds: Sequence[Candidate]) -> None:
    for build in builds:
        build.fit = fit
