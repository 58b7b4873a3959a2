"""The result of mutation testing: a row for each planted bug and strategy, the undetected bugs, and the false alarms.

A *schedule* is one simulated run. A *trial* runs schedules until one *kills* (detects) the bug, or its budget is used
up.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from statistics import median

import msgspec

from harness.paxos.mutation.override_calls import MethodCalls, sentence, total
from harness.paxos.mutation.trial import Trial, is_equivalent
from harness.record.results import EXIT_INTERRUPTED
from paxos_impl.mutants.registry import find


class MatrixRow(msgspec.Struct, frozen=True, omit_defaults=True):
    mutant: str
    strategy: str
    trials: int
    killed: int
    schedules_mean: float
    """An estimate of the mean schedules per kill.

    It is the total of schedules divided by the kills, so it also counts trials without a kill.
    """
    schedules_median: float | None
    """This and the following quantiles are None if the trial at that rank did not find the bug."""
    schedules_p95: float | None
    events_median: float | None
    events_p95: float | None
    rules: dict[str, int]
    """Rule id -> the number of trials in which that rule detected the bug."""
    seen_by_clients: int
    """The number of kills that are visible in the client history alone."""
    most_schedules: int
    calls: tuple[MethodCalls, ...] = ()
    """Call counts of the bug's methods, summed over the trials that did not detect it."""
    unfinished: int = 0
    """Trials that have neither found the bug nor reached their budget."""
    codes: tuple[str, ...] = ()
    """The hashes of the harness versions that ran the trials."""


class MatrixResult(msgspec.Struct, frozen=True):
    trials: tuple[Trial, ...]
    """The trials that ended, either with a kill or at their budget."""
    rows: tuple[MatrixRow, ...]
    survivors: tuple[str, ...]
    """One line for each trial that missed a real bug. If the default strategy was run, only its trials count."""
    killed_equivalents: tuple[str, ...]
    clean_violations: tuple[tuple[str, int, str], ...]
    """(strategy, seed, rule) of each plan that failed on the unmodified code."""
    interrupted: bool = False
    planned: int = 0
    known: int = 0
    """Trials that the state file already had."""
    unfinished: tuple[str, ...] = ()
    """One line for each trial that an interrupt left between two rounds."""
    unsteady: tuple[str, ...] = ()
    """One line for each trial that does not count because its bug behaved differently in two runs of a plan."""

    @property
    def exit_code(self) -> int:
        """1 if a bug survived or correct code failed, 130 if interrupted, 3 if inconclusive, otherwise 0."""
        if self.survivors or self.killed_equivalents or self.clean_violations:
            return 1
        if self.interrupted:
            return EXIT_INTERRUPTED
        return 0 if self.trials and not self.unsteady else 3


def summarise(trials: Sequence[Trial], interrupted: bool = False, unfinished: Sequence[Trial] = ()) -> MatrixResult:
    """``unfinished`` trials have not reached their budget, so they do not count as survivors."""
    grouped: dict[tuple[str, str], list[Trial]] = defaultdict(list)
    repeatable = [trial for trial in trials if not trial.unsteady]
    for trial in (*repeatable, *unfinished):
        if trial.mutant:
            grouped[trial.mutant, trial.strategy].append(trial)
    deciding = {trial.strategy for trial in (*trials, *unfinished)}
    if "portfolio" in deciding:
        deciding = {"portfolio"}
    survivors = []
    killed_equivalents = []
    harmless = {name: is_equivalent(find(name)) for name, _ in grouped}
    for trial in repeatable:
        if trial.mutant and harmless[trial.mutant]:
            if trial.killed:
                killed_equivalents.append(f"{trial.label}: {trial.rule} at seed {trial.seed}")
        elif trial.mutant and not trial.killed and trial.strategy in deciding:
            survivors.append(f"{trial.label}: {sentence(trial.calls)}" if trial.calls else trial.label)
    unfinished_counts = Counter((trial.mutant, trial.strategy) for trial in unfinished)
    rows = [
        _row(name, strategy, group, unfinished_counts[name, strategy]) for (name, strategy), group in grouped.items()
    ]
    return MatrixResult(
        trials=tuple(trials),
        rows=tuple(rows),
        survivors=tuple(survivors),
        killed_equivalents=tuple(killed_equivalents),
        clean_violations=_clean_violations(trials, unfinished),
        interrupted=interrupted,
        unfinished=tuple(map(_survived_so_far, unfinished)),
        unsteady=tuple(f"{trial.label}: {trial.unsteady}" for trial in trials if trial.unsteady),
    )


def _survived_so_far(trial: Trial) -> str:
    progress = sentence(trial.calls) or f"{trial.schedules} schedules"
    return f"{trial.label}: survived so far {progress}"


def _clean_violations(trials: Sequence[Trial], unfinished: Sequence[Trial]) -> tuple[tuple[str, int, str], ...]:
    violations = []
    for trial in (*trials, *unfinished):
        violations += [(trial.strategy, seed, rule) for seed, rule in trial.clean_violations]
    failed = [trial for trial in trials if not trial.mutant and trial.killed]
    violations += [(trial.plan_strategy, trial.seed, trial.rule) for trial in failed]
    return tuple(dict.fromkeys(violations))


def _row(name: str, strategy: str, trials: list[Trial], unfinished: int) -> MatrixRow:
    kills = [trial for trial in trials if trial.killed]
    schedules = [float(trial.schedules) if trial.killed else math.inf for trial in trials]
    events = [float(trial.events) if trial.killed else math.inf for trial in trials]
    return MatrixRow(
        mutant=name,
        strategy=strategy,
        trials=len(trials),
        killed=len(kills),
        schedules_mean=sum(trial.schedules for trial in trials) / max(1, len(kills)),
        schedules_median=_finite(median(schedules)),
        schedules_p95=_finite(_p95(schedules)),
        events_median=_finite(median(events)),
        events_p95=_finite(_p95(events)),
        rules=dict(Counter(trial.rule for trial in kills).most_common()),
        seen_by_clients=sum(bool(trial.client_rule) for trial in kills),
        most_schedules=max(trial.schedules for trial in trials),
        calls=total(trial.calls for trial in trials if not trial.killed),
        unfinished=unfinished,
        codes=versions(trials),
    )


def versions(trials: Iterable[Trial]) -> tuple[str, ...]:
    return tuple(sorted({trial.code for trial in trials if trial.mutant}))


def _finite(value: float) -> float | None:
    return value if math.isfinite(value) else None


def _p95(values: list[float]) -> float:
    """The smallest value that 95 % do not exceed."""
    return sorted(values)[math.ceil(0.95 * len(values)) - 1]
