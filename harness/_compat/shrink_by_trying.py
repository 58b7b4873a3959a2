"""The old interface for shrinking in real time, kept for compatibility as an adapter over ``Shrinker``."""

import shutil
import tempfile
from collections.abc import Callable
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.failures.reproducing.backend_choice import named_backend
from harness.failures.reproducing.recorded_runner import RecordedRunner, kinds_of_rules
from harness.failures.reproducing.runner import Wanted
from harness.failures.reproducing.shrinking import excerpt
from harness.failures.reproducing.shrinking.runs import ShrinkRuns
from harness.failures.reproducing.shrinking.shrinker import Shrinker
from harness.failures.reproducing.shrinking.tactics import TRIES, BlackBoxTactics
from harness.record.results import Results, read_results
from nemesis.faults import Fault
from nemesis.faults.verify import count_faults
from nemesis.plan import Plan


class Shrunk(msgspec.Struct, frozen=True):
    """A ``ShrinkResult`` under its old field names.

    ``kind`` is empty if no checker reports a violation for the plan.
    """

    plan: Plan
    kind: str
    rule: str
    sentence: str
    faults_before: int
    runs: int
    shown: int
    share_runs: int
    wall_s: float
    minimal: bool
    sentences: tuple[str, ...]


class TryingShrinker:
    """Shrinks a failing plan by running smaller ones.

    ``budget``: the maximum number of runs. ``keep``: where to save the smallest plan's failing run. ``tries``: runs per
    candidate plan. ``wanted``: the failure to preserve, so that a program with two bugs is not shrunk to the easier
    one.
    """

    def __init__(
        self,
        plan: Plan,
        budget: int,
        keep: Path,
        progress: Callable[[str], None] | None = None,
        *,
        tries: int = TRIES,
        wanted: Wanted | None = None,
    ) -> None:
        self.plan = plan
        self.budget = budget
        self.keep = keep
        self.tries = tries
        self.progress = progress or (lambda text: None)
        self._runner = RecordedRunner(named_backend(plan, None), wanted)

    def shrink(self, recorded: Path | None) -> Shrunk:
        """``recorded``: a checked run of the plan, if there is one."""
        with tempfile.TemporaryDirectory(prefix="torture-shrink-") as scratch:
            runs = ShrinkRuns(
                self._runner, BlackBoxTactics(deterministic=False, tries=self.tries), scratch=Path(scratch)
            )
            shrinker = Shrinker(
                self.plan,
                self.budget,
                lambda plan, runs: self.progress(f"{runs} runs: {count_faults(plan.faults)} faults are enough"),
                runs=runs,
            )
            shrunk = shrinker.shrink(None if recorded is None else self._runner.read(read_results(recorded), recorded))
            if shrinker.last.directory:
                shutil.rmtree(self.keep, ignore_errors=True)
                self._runner.keep(shrunk.plan, shrinker.last, self.keep)
        self.plan = shrunk.plan
        kind = ", ".join(sorted(kinds_of_rules(shrinker.last.rules)))
        return Shrunk(
            plan=shrunk.plan,
            kind=kind,
            rule=shrunk.rule or "",
            sentence=shrunk.sentence,
            faults_before=shrunk.faults_before,
            runs=shrunk.replays,
            shown=shrunk.shown,
            share_runs=self.tries,
            wall_s=shrunk.wall_s,
            minimal=shrunk.minimal,
            sentences=shrunk.sentences,
        )


def kinds_of(results: Results) -> frozenset[str]:
    """The kinds of failure that a run shows."""
    return kinds_of_rules(violation.rule for check in results.checks for violation in check.violations)


def earlier(plan: Plan) -> Plan:
    """The plan with its faults at the start, and no long pauses between them.

    A plan with triggers is returned unchanged.
    """
    if any(fault.trigger is not None for fault in plan.faults):
        return plan
    faults = sorted(plan.faults, key=excerpt.start_ns)
    warm_up_ns = min([excerpt.WARM_UP_NS, *map(excerpt.start_ns, faults)])
    ends_ns = [_end_ns(fault) for fault in faults]
    shifts_ns = excerpt.shifts(faults, ends_ns, warm_up_ns)
    moved = tuple(map(excerpt.moved, faults, shifts_ns))
    duration_ns = max(map(_end_ns, moved), default=0) + excerpt.WARM_UP_NS + excerpt.COOL_DOWN_NS
    return replace(plan, faults=moved, duration_ns=min(plan.duration_ns, duration_ns))


def _end_ns(fault: Fault) -> int:
    return (fault.at_ns or 0) + max(0, fault.duration_ns)
