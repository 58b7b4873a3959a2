"""Runners: how campaigns, replay and shrinking run a plan on one backend.

Any registered backend is served by ``RecordedRunner``, which records a run and checks the record. A backend that can do
better, such as a simulator that checks in memory, gets its own runner from its plug-in.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Protocol

import msgspec

from harness.backends.registry import BACKENDS
from harness.plugins.registry import plugin_deployed_as
from harness.record.results import Results, Verdict, Violation
from nemesis.draws import Draw
from nemesis.plan import Plan

HANG_S = 60.0
"""An in-memory run that takes longer than this in real time is considered hung."""
Wanted = Callable[[Results, Path], Sequence[Violation]]
"""Selects the violations that count, given a run's results and directory."""


class Begun(msgspec.Struct, frozen=True):
    """When a fault began in a run, and which nodes it hit."""

    time_ns: int
    targets: tuple[str, ...]
    leader: str
    """The leader when the fault began; empty if there was none or it is unknown."""
    end_ns: int | None = None
    """When the fault ended, if that is known."""


class Attempt(msgspec.Struct, frozen=True):
    rule: str
    """The rule of the first violation; empty if there is none."""
    sentence: str
    time_ns: int = 0
    """When the first violation became detectable; 0 if unknown."""
    healed_ns: int = 0
    operations: int = 0
    begun: dict[int, Begun] = {}
    """The faults that began, by their index in the plan."""
    violations: tuple[Violation, ...] = ()
    """The first violation of each rule, without its proof."""
    verdict: Verdict = Verdict.PASS
    digest: str = ""
    """A hash of everything that happened; empty unless the backend is deterministic."""
    events: int = 0
    reached: dict[str, int] = {}
    """Coverage point -> how often the run reached it."""
    untested: tuple[str, ...] = ()
    cause_ns: int = 0
    """When the earliest operation in the first violation's proof ended. The cause is usually near."""
    plan: Plan | None = None
    """The plan as it was run, if the scheduler can add faults during the run."""
    directory: str = ""
    """The run's record, if there is one. The caller keeps or discards it."""
    backend_processor_s: float = 0.0
    """The processor time of the run's processes that are not children of the caller."""
    by_role: dict[str, int] | None = None
    """Number of effective faults, keyed by "<fault kind> <node role>". None if the roles are not known."""

    @property
    def rules(self) -> tuple[str, ...]:
        return tuple(one.rule for one in self.violations) or ((self.rule,) if self.rule else ())


class Runner(Protocol):
    """Runs plans on one backend. A runner is picklable, so that workers can use it."""

    backend: str
    deterministic: bool
    in_memory: bool
    """Whether runs take milliseconds, start no programs and leave no record."""
    coverage_points: dict[str, str]
    """Name -> description, for the coverage points that are known before any run."""

    def attempt(self, plan: Plan, scratch: Path | None, *, generated: bool = False, limit_s: float = HANG_S) -> Attempt:
        """Run the plan. A record goes into a new directory below ``scratch``; with None it is discarded. ``generated``: the
        scheduler may adapt the plan. ``limit_s`` bounds in-memory runs; others have a watchdog."""

    def guarded_attempt(self, plan: Plan, recorded_rule: str | None) -> Attempt | None:
        """If running the plan could hang or kill this process, run it in a separate one. Otherwise return None."""

    def keep(self, plan: Plan, attempt: Attempt, directory: Path) -> None:
        """Store the attempt's record and check results in ``directory``, which must not exist yet."""

    def explain_mismatch(self, plan: Plan, record: Path | None = None) -> str:
        """Describe where two runs of the plan diverge, after their digests differed. ``record``: one of them, if it was
        kept."""

    def same_failure(self, rule: str, other: str) -> bool:
        """Whether a violation of ``other`` counts as a reproduction of a violation of ``rule``."""

    def tactics(self, *, as_recorded: bool = False) -> Tactics:
        """How to shrink plans on this backend. ``as_recorded``: count only violations that a run's record shows."""


Move = tuple[str, Plan]
"""A shrinking step: (name, candidate plan). The name identifies the step across plans, so a failed step is not retried."""


class Best(Protocol):
    """The smallest failing plan so far, and its run."""

    plan: Plan
    last: Attempt

    def count_replay(self) -> None:
        """Charge an extra run to the budget."""


Moves = Callable[[Best], Iterator[Move]]


class Tactics(Protocol):
    tries: int
    """How often a candidate is run before it is rejected."""
    final_runs: int
    """How often the result is run again, to see how reliably it fails."""
    many_faults: int
    """The random search runs while more faults than this remain."""
    search_replays: tuple[int, int]
    """The number of runs allowed for the random search, before and after delta debugging."""
    leave_out_replays: int
    """The number of runs allowed for delta debugging."""

    def attempt(self, runner: Runner, plan: Plan, scratch: Path) -> Attempt:
        """Run a candidate. May be called in a worker process."""

    def confirms(self, best: Best, candidate: Plan) -> bool:
        """Whether to accept a candidate that has reproduced the failure."""

    def cut(self, best: Best) -> Iterator[Move]:
        """Yield candidates that drop everything after the violation."""

    def suspects(self, best: Best) -> list[int]:
        """Indexes of the faults that may have caused the violation, in the order in which they began."""

    def with_only(self, best: Best, kept: Sequence[int], *, persist: bool) -> Iterator[Plan]:
        """Yield plans that keep only the faults with these indexes. ``persist``: try harder, with more seeds."""

    def random_candidate(self, best: Best, draw: Draw) -> Plan | None:
        """A much smaller plan under a new seed; None if there is none."""

    def simplifications(self) -> Sequence[Moves]:
        """What to try once few faults remain."""


def runner_for(backend: str) -> Runner:
    runner: Runner = plugin_deployed_as(BACKENDS[backend].deployments[0]).runner(backend)
    return runner


def first_of_each_rule(violations: Iterable[Violation]) -> tuple[Violation, ...]:
    first: dict[str, Violation] = {}
    for one in violations:
        first.setdefault(one.rule, Violation(one.rule, one.sentence, one.time_ns))
    return tuple(first.values())


def discard_record(directory: str) -> None:
    """Delete a run's record. An empty ``directory`` means that the run has none."""
    if directory:
        shutil.rmtree(directory, ignore_errors=True)
