"""The result of comparing the newer code (head) with the older (base), and its exit code. ``decision`` computes it."""

import math
import re
from collections.abc import Iterable, Sequence
from typing import Literal, Self

import msgspec

from harness.regression import acceptance
from harness.regression.change import Change
from harness.regression.changed_lines import Line
from harness.regression.survival import Situation, Survived
from harness.regression.units import Unit
from harness.text.lists import first_few, joined
from harness.text.planted_bug import with_planted_bug
from harness.text.plurals import count
from reports.statistics import RatioInterval

Decision = Literal["same", "better", "worse", "unknown"]
DECISION_WORDS: dict[str, str] = {
    "same": "no regression",
    "better": "better",
    "worse": "worse",
    "unknown": "cannot tell",
}
MAX_NAMED_METRICS = 4
NARROWER = "narrower"
_NOT_ABOUT_A_RUN = ("unit-test/", "planted-bug/")


class Finding(msgspec.Struct, frozen=True):
    """The comparison of one metric."""

    metric: str
    base: str
    """A typical value of base, with its unit."""
    head: str
    decision: Decision
    sentence: str
    interval: RatioInterval | None
    """None for a count, or if there is too little data."""
    noise: RatioInterval | None = None
    """The interval from comparing runs of base with each other."""
    pairs: tuple[float, ...] = ()
    """The ratio of each pair, for the picture."""
    base_value: float | None = None
    """The number that ``base`` shows, in ``unit``."""
    head_value: float | None = None
    unit: Unit = ""
    tolerance: float = 0.0
    """The relative increase that is no regression."""
    slack: float = 0.0
    """The absolute increase that is no regression."""
    steady: bool = False
    """Whether other random delays hardly change it."""
    causes: tuple[str, ...] = ()
    """The functions, attributes or messages that account for its growth."""
    scenario: str = ""
    headline: bool = True
    """Whether summaries show it even if it has not changed."""
    exact: bool = True
    """False if the machine's load affects it."""
    within_noise: bool = False
    """It is undecided, but a harmless change would often look like this. It is reported, and the gate can pass."""
    standard_error: float = 0.0
    """The standard error of a cost's growth; 0 if it has not grown, or was measured once."""

    @property
    def name(self) -> str:
        """The metric without its scenario."""
        return self.metric.removesuffix(f" ({self.scenario})")

    def ceiling(self, accepted: Sequence[str]) -> float | None:
        """The highest value that these lines accept; None if none of them names this metric."""
        return acceptance.ceiling(self.metric, self.unit, self.base_value or 0.0, accepted)

    def is_accepted_by(self, accepted: Sequence[str]) -> bool:
        ceiling = self.ceiling(accepted)
        if ceiling is None or self.head_value is None:
            return is_accepted(self.metric, accepted)
        if self.interval is not None and self.base_value and self.decision == "worse":
            # The mean depends on which plans ran. So, as for the tolerance, the whole interval must lie above it.
            return self.interval.low * self.base_value <= ceiling
        return self.head_value <= ceiling


def is_accepted(metric: str, accepted: Sequence[str]) -> bool:
    """Whether one of the lines accepts the metric whatever its value is."""
    return acceptance.ceiling(metric, "", 0.0, accepted) == math.inf


class Comparison(msgspec.Struct, frozen=True):
    kind: Literal["virtual time", "wall clock", "costs"]
    hard: bool
    """Whether its decisions determine the exit code. Otherwise they are advisory."""
    unit: str
    """The unit of comparison: plans or runs."""
    findings: tuple[Finding, ...]
    notes: tuple[str, ...] = ()
    against: str = ""
    """The older commit, if that is the change's reference and not its base."""
    accepted: tuple[str, ...] = ()
    """With ``against``: the lines that accept costs since that commit."""

    def unaccepted(self, decision: Decision, accepted: Sequence[str]) -> list[Finding]:
        return [one for one in self.findings if one.decision == decision and not one.is_accepted_by(accepted)]

    def having(self, decision: Decision) -> list[str]:
        """The names of the metrics with this decision."""
        return [finding.metric for finding in self.findings if finding.decision == decision]


class Broken(msgspec.Struct, frozen=True):
    """A run that violated a rule."""

    what: str
    """Identifies the run, such as "plan 3, salt 0"."""
    rule: str
    sentence: str
    run_directory: str = ""
    example: str = ""
    """The shrunk example of a failed Hypothesis test, in several lines."""
    command: str = ""
    """The shell command that repeats a failed test, or a run of a user's system on another machine."""


class ArmUse(msgspec.Struct, frozen=True):
    """What the search did with one way of running the code."""

    name: str
    runs: int
    runs_on_change: int
    budget_s: float
    """How much of the budget they took, summed over the jobs."""


class LineRuns(msgspec.Struct, frozen=True):
    line: Line
    runs: int


class Reach(msgspec.Struct, frozen=True):
    """How well the search covered the change."""

    runs: int
    runs_on_change: int
    """The runs that executed a changed line."""
    real_runs: int
    """The runs that passed on real processes."""
    lines: int
    """The number of changed lines. A statement counts as one line."""
    missed: tuple[Line, ...]
    """The changed lines that no run executed."""
    functions: tuple[str, ...] = ()
    """The changed functions."""
    arms: tuple[ArmUse, ...] = ()
    never_ran: tuple[str, ...] = ()
    """The changed functions that nothing entered."""
    must_run: bool = False
    """Whether such a function keeps the gate from passing. Otherwise the verdict only names it."""
    doubt: str = ""
    """If no changed line could be watched: a clause that says what is known about whether the change ran."""
    least_run: LineRuns | None = None
    """Of the changed lines that ran, the one that the fewest runs executed."""


class Failover(msgspec.Struct, frozen=True):
    """One run in which a node was removed. Times count from the start of the load."""

    node: str
    kind: str
    """The kind of fault."""
    seed: int
    rate: float
    removed_ns: int
    absence_ns: int
    recovery_ns: int
    """From the removal until the first request that was sent after it was answered."""
    has_resumed: bool = True
    """If not, the recovery takes longer than ``recovery_ns``."""
    is_takeover: bool = True
    """False if the others went on at once."""


class Narrowing(msgspec.Struct, frozen=True):
    """Something that the base's test demands of a user's system, and the change's test does not."""

    name: str
    """The words that accept it, such as ``narrower faults (power)``."""
    sentence: str

    @classmethod
    def of(cls, aspect: str, item: str, sentence: str) -> Self:
        """The name has no character that means something in a `Gate-Accept` line."""
        words = " ".join(re.findall(r"[\w.-]+", item))
        return cls(f"{NARROWER} {aspect} ({words})" if words else f"{NARROWER} {aspect}", sentence)

    def is_accepted_by(self, accepted: Sequence[str]) -> bool:
        """Only its whole name accepts it, so that a line about costs, such as `all`, does not."""
        return acceptance.parse(self.name) in map(acceptance.parse, accepted)


def functions_never_run(lines: Iterable[Line], executed: Iterable[Line]) -> tuple[str, ...]:
    """The functions that have a changed line, and in which no line at all was executed."""
    changed = {(line.path, line.function) for line in lines if line.changed}
    entered = {(line.path, line.function) for line in executed}
    return tuple(f"{function} in {path}" for path, function in sorted(changed - entered))


class GateResult(msgspec.Struct, frozen=True):
    base: str
    head: str
    schedules: int
    """The number of runs that were checked. ``reach`` says how many of them searched for bugs."""
    broken: tuple[Broken, ...]
    comparisons: tuple[Comparison, ...]
    unknown: tuple[str, ...] = ()
    """The reason for each comparison that could not be made."""
    interrupted: bool = False
    compared: str = ""
    """What was compared with what, and why."""
    change: Change | None = None
    unaffected: bool = False
    """Nothing was run, because the change cannot affect the system."""
    reach: Reach | None = None
    accepted: tuple[str, ...] = ()
    """The lines that accept costs: those of the options, and then those of the change. See ``acceptance``."""
    notes: tuple[str, ...] = ()
    """What was left out, and why."""
    tracked: tuple[Finding, ...] = ()
    """The metrics in virtual time on a fixed set of plans, if the number of plans in ``comparisons`` varies."""
    seed: int | None = None
    """All seeds of the search derive from it. None if there was no search."""
    drift: tuple[Comparison, ...] = ()
    """The comparisons with the change's reference, which is usually the last release."""
    skipped: tuple[str, ...] = ()
    """What the gate left out although it may show a regression, as in "3 of 29 cost scenarios". A pass names these."""
    survived: Survived | None = None
    """For your own Paxos: the situations that the search has reached."""
    base_failovers: tuple[Failover, ...] = ()
    head_failovers: tuple[Failover, ...] = ()
    recovery_not_measured: str = ""
    """Why no failover was measured, if one was looked for."""
    search_directory: str = ""
    """The campaign that has searched a user's system."""
    narrowed: tuple[Narrowing, ...] = ()
    """How the change has weakened the test of a user's system."""
    known: dict[str, int] = {}
    """The name of a known finding -> how many runs failed with it."""
    mutant: str | None = None
    """The bug that was planted in the head, if any."""

    @property
    def judged(self) -> list[tuple[Comparison, Sequence[str]]]:
        """Each comparison, with the lines that apply to it."""
        return [(one, one.accepted if one.against else self.accepted) for one in (*self.comparisons, *self.drift)]

    @property
    def exit_code(self) -> int:
        """1 if a rule was broken, 4 if a metric or the test is worse, 130 if interrupted, 3 if inconclusive, otherwise 0."""
        if self.broken:
            return 1
        if self.has_regression:
            return 4
        if self.interrupted:
            return 130
        return 3 if self.unknown or self.undecided or self.lacks_coverage or self.lost_situations else 0

    @property
    def has_regression(self) -> bool:
        return bool(self.worse or self.unaccepted_narrowings)

    @property
    def unaccepted_narrowings(self) -> list[Narrowing]:
        return [one for one in self.narrowed if not one.is_accepted_by(self.accepted)]

    @property
    def rare_situations(self) -> tuple[str, ...]:
        """Those for which the search's budget ended too early. Empty if the gate has cut the search short itself."""
        if self.survived is None or self.broken or self.worse or self.interrupted:
            return ()
        return self.survived.rare

    @property
    def lost_situations(self) -> list[Situation]:
        """Those that the base reaches often and the change never, unless a line accepts that."""
        situations = self.survived.situations if self.survived else ()
        return [one for one in situations if one.is_lost and not is_accepted(one.situation, self.accepted)]

    @property
    def never_ran(self) -> tuple[str, ...]:
        """The changed functions that nothing entered. Empty if the gate has ended before it could know."""
        if self.reach is None or self.broken or self.worse or self.interrupted:
            return ()
        return self.reach.never_ran

    @property
    def lacks_coverage(self) -> bool:
        """Whether a changed function that never ran keeps the gate from passing."""
        return self.reach is not None and self.reach.must_run and bool(self.never_ran)

    @property
    def coverage_gap(self) -> str:
        """A clause about the changed code that never ran, or ""."""
        reach = self.reach
        if reach is None:
            return ""
        lines = f"{len(reach.missed):,} of {count(reach.lines, 'changed line')}"
        in_all = f" (in all, {lines} did not)" if reach.missed else ""
        if len(self.never_ran) == 1:
            return f"the changed function {self.never_ran[0]} never ran{in_all}"
        if self.never_ran:
            return f"{len(self.never_ran):,} changed functions never ran, such as {self.never_ran[0]}{in_all}"
        return f"{lines} never ran" if reach.missed else reach.doubt

    @property
    def worse(self) -> list[str]:
        """The metrics that fail the gate."""
        return self._names("worse", hard=True)

    def _names(self, decision: Decision, *, hard: bool) -> list[str]:
        return [
            finding.metric
            for comparison, accepted in self.judged
            if comparison.hard is hard
            for finding in comparison.unaccepted(decision, accepted)
            if not finding.within_noise
        ]

    @property
    def undecided(self) -> list[str]:
        """The inconclusive metrics that decide the exit code, or the advisory ones if nothing else was compared."""
        return self._names("unknown", hard=any(comparison.hard for comparison in self.comparisons))

    @property
    def _within_noise(self) -> list[str]:
        undecided = (one for comparison, accepted in self.judged for one in comparison.unaccepted("unknown", accepted))
        return list(dict.fromkeys(one.metric for one in undecided if one.within_noise))

    @property
    def _exceeded(self) -> str:
        """The version that a metric is worse than."""
        reference = self.change.reference if self.change else None
        if reference and any(comparison.unaccepted("worse", comparison.accepted) for comparison in self.drift):
            return f"{reference.commit.short}, {reference.why},"
        return self.base

    @property
    def verdict(self) -> str:
        return {0: "PASS", 1: "FAIL", 4: "FAIL"}.get(self.exit_code, "INCONCLUSIVE")

    @property
    def sentence(self) -> str:
        """The result in one sentence, the most important reason first."""
        return with_planted_bug(self._reason, self.mutant)

    @property
    def _reason(self) -> str:
        if self.broken:
            return self._broken_sentence
        if self.has_regression:
            return self._regression_sentence
        if self.interrupted:
            return "Interrupted before everything was compared."
        if self.unknown:
            return f"Cannot tell: {self.unknown[0]}."
        for lost in self.lost_situations:
            return f"Cannot tell: {lost.in_words}."
        if self.lacks_coverage:
            return f"Cannot tell: {self.coverage_gap}."
        if self.undecided:
            return f"Cannot tell: too noisy in {', '.join(self.undecided)}."
        gaps = [f"the gate skipped {joined(self.skipped)}"] if self.skipped else []
        if self.coverage_gap:
            gaps.append(self.coverage_gap)
        if self.rare_situations:
            gaps.append(f"the budget ended with {count(len(self.rare_situations), 'situation')} still rare")
        if gaps:
            return f"{self._passing_sentence.removesuffix('.')}, but {'; '.join(gaps)}."
        return self._passing_sentence

    @property
    def _regression_sentence(self) -> str:
        sentences = []
        if narrowings := self.unaccepted_narrowings:
            more = f", and {len(narrowings) - 1} more" if narrowings[1:] else ""
            sentences.append(f"The change weakens its own test: {narrowings[0].sentence}{more}.")
        if self.worse:
            sentences.append(f"Worse than {self._exceeded} in {first_few(self.worse, MAX_NAMED_METRICS)}.")
        return " ".join(sentences)

    @property
    def _broken_sentence(self) -> str:
        first, *others = self.broken
        if first.rule.startswith(_NOT_ABOUT_A_RUN):
            return first.sentence[:1].upper() + first.sentence[1:]
        if others:
            return f"{len(self.broken):,} runs broke a rule, the first of them {first.rule}: {first.sentence}"
        return f"A run broke the rule {first.rule}: {first.sentence}"

    @property
    def _passing_sentence(self) -> str:
        if advice := self._names("worse", hard=False):
            return f"It looks worse than {self.base} in {', '.join(advice)} (advisory)."
        if self.unaffected:
            return f"Nothing that can affect the system has changed since {self.base}."
        findings = (finding for comparison in self.comparisons for finding in comparison.findings)
        grown = [finding for finding in findings if finding.decision in ("worse", "unknown")]
        accepted = [finding.metric for finding in grown if finding.is_accepted_by(self.accepted)]
        if accepted := [*accepted, *(one.name for one in self.narrowed)]:
            return f"Worse than {self.base} only in what was accepted: {first_few(accepted, MAX_NAMED_METRICS)}."
        if noisy := self._within_noise:
            return f"No regression from {self.base} was found; noise leaves {count(len(noisy), 'metric')} undecided."
        if self.skipped:
            return f"No regression from {self.base} was found."
        return f"Not worse than {self.base}."
