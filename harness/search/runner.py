"""Runners: how campaigns, replay and shrinking run a plan on one backend.

Any registered backend is served by ``RecordedRunner``, which records a run and checks the record. A backend that can do
better, such as a simulator that checks in memory, names its own runner in ``OWN_RUNNERS``.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from pkgutil import resolve_name
from typing import TYPE_CHECKING, Protocol

import msgspec

from harness.record.results import Results, Verdict, Violation
from nemesis.plan import Plan

if TYPE_CHECKING:
    from harness.search.tactics import Tactics

OWN_RUNNERS = {
    "simulator": "harness.paxos.runners:SimulatorRunner",
    "lockstep": "harness.paxos.runners:LockstepRunner",
    "processes": "harness.paxos.runners:ProcessRunner",
}
DEFAULT_RUNNER = "harness.search.recorded_runner:RecordedRunner"
HANG_S = 60.0
"""An in-memory run that takes longer than this in real time is considered hung."""
Wanted = Callable[[Results, Path], Sequence[Violation]]
"""Selects the violations that count, given a run's results and directory."""


class Begun(msgspec.Struct, frozen=True):
    """How a fault began in a run."""

    time_ns: int
    targets: tuple[str, ...]
    leader: str
    """The leader at that moment; empty if there was none or it is unknown."""
    end_ns: int | None = None
    """When it ended, if that is known."""


class Attempt(msgspec.Struct, frozen=True):
    """The outcome of running a plan once."""

    rule: str
    """Of the first violation; empty if there is none."""
    sentence: str
    time_ns: int = 0
    """When the first violation was evident; 0 if unknown."""
    healed_ns: int = 0
    operations: int = 0
    begun: dict[int, Begun] = {}
    """By index in the plan."""
    violations: tuple[Violation, ...] = ()
    """The first violation of each rule, without its proof."""
    verdict: Verdict = Verdict.PASS
    digest: str = ""
    """Of everything that happened; empty unless the backend is deterministic."""
    events: int = 0
    reached: dict[str, int] = {}
    """Coverage point -> how often the run reached it."""
    untested: tuple[str, ...] = ()
    """What the backend could not test."""
    plan: Plan | None = None
    """The plan as it was run, if the run can add to it."""
    directory: str = ""
    """The run's record, if there is one. The caller keeps or discards it."""

    @property
    def rules(self) -> tuple[str, ...]:
        return tuple(one.rule for one in self.violations) or ((self.rule,) if self.rule else ())


class Runner(Protocol):
    """Runs plans on one backend. A runner is picklable, so that workers can use it."""

    backend: str
    deterministic: bool
    in_memory: bool
    """Runs take milliseconds, start no programs and leave no record."""
    coverage_points: dict[str, str]
    """Name -> description, of those that are known before any run."""

    def attempt(self, plan: Plan, scratch: Path | None, *, generated: bool = False, limit_s: float = HANG_S) -> Attempt:
        """Run the plan. A record goes into a new directory below ``scratch``; with None it is discarded. ``generated``: the
        scheduler may adapt the plan. ``limit_s`` bounds in-memory runs; others have a watchdog."""

    def guarded_attempt(self, plan: Plan, recorded_rule: str | None) -> Attempt | None:
        """If running the plan could hang or kill this process, run it in a separate one. Otherwise return None."""

    def keep(self, plan: Plan, attempt: Attempt, directory: Path) -> None:
        """Make ``directory``, which does not exist yet, the checked run directory of that attempt."""

    def explain_mismatch(self, plan: Plan) -> str:
        """Two runs of the plan had different digests: where they diverge. May raise if that makes results meaningless."""

    def same_failure(self, rule: str, other: str) -> bool:
        """Whether a violation of ``other`` counts as a reproduction of a violation of ``rule``."""

    def tactics(self, *, as_recorded: bool = False) -> Tactics:
        """How to shrink plans on this backend. ``as_recorded``: count only violations that a run's record shows."""


def runner_for(backend: str) -> Runner:
    runner: Runner = resolve_name(OWN_RUNNERS.get(backend, DEFAULT_RUNNER))(backend)
    return runner


def first_of_each_rule(violations: Iterable[Violation]) -> tuple[Violation, ...]:
    """For ``Attempt.violations``."""
    first: dict[str, Violation] = {}
    for one in violations:
        first.setdefault(one.rule, Violation(one.rule, one.sentence, one.time_ns))
    return tuple(first.values())
