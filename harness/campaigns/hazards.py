"""Steers the search of a user's Paxos away from what triggers its findings, so that one bug does not hide the next.

Each failure has *suspects*: the features of its last episodes and of its whole run. The fewest features that cover the
failures of a symptom are avoided, for twice as many runs after each further failure. So a rare bug costs the search
little, and a frequent one is soon out of the way. A wrong guess corrects itself, because the symptom recurs without it.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from harness.failures.findings.symptoms import is_same
from nemesis.faults import Fault
from nemesis.plan.reproducer import Symptom
from nemesis.strategies.episode_features import PARTITIONS, features_of
from nemesis.strategies.explored import INTERLUDES

FIRST_PAUSE_RUNS = 3
LONGEST_PAUSE_RUNS = 48
SUSPECT_EPISODES = 2
FLOOD = Symptom("flood", "flood")
"""It is no finding, but the search avoids it like one."""


class _Failure(NamedTuple):
    run: int
    suspects: list[str]
    """The likeliest first."""


class Hazards:
    def __init__(self) -> None:
        self._by_symptom: list[tuple[Symptom, list[_Failure]]] = []

    def add(self, symptom: Symptom, faults: Sequence[Fault], run: int) -> None:
        """``faults``: those that took effect before the failure. ``run``: how many the search has had."""
        self._failures_of(symptom).append(_Failure(run, _suspects(faults)))

    def narrow(self, symptom: Symptom, needed: Sequence[Fault]) -> None:
        """``needed``: the faults of a shrunk plan. Failures that had none of their features may be another bug."""
        features = features_of(needed)
        failures = self._failures_of(symptom)
        for position, failure in enumerate(failures):
            suspects = [feature for feature in failure.suspects if feature in features]
            failures[position] = failure._replace(suspects=suspects or failure.suspects)

    def _failures_of(self, symptom: Symptom) -> list[_Failure]:
        for known, failures in self._by_symptom:
            if is_same(known, symptom):
                return failures
        self._by_symptom.append((symptom, []))
        return self._by_symptom[-1][1]

    def avoided(self) -> dict[str, int]:
        """A feature -> the number of runs from which on it is used again."""
        until: dict[str, int] = {}
        for _, failures in self._by_symptom:
            for feature, covered in _cover(failures):
                pause_runs = min(FIRST_PAUSE_RUNS << (len(covered) - 1), LONGEST_PAUSE_RUNS)
                until[feature] = max(until.get(feature, 0), covered[-1].run + pause_runs)
        return until


def _suspects(faults: Sequence[Fault]) -> list[str]:
    """Nearly each chain has a partition, so that says least."""
    episodes = sorted({fault.episode for fault in faults if fault.episode and fault.scenario not in INTERLUDES})
    first = min(episodes[-SUSPECT_EPISODES:], default=0)
    recent = [fault for fault in faults if fault.episode >= first or not fault.episode]
    suspects = []
    for episode in sorted({fault.episode for fault in recent}, reverse=True):
        suspects += features_of(fault for fault in recent if fault.episode == episode)
    return sorted(dict.fromkeys(suspects), key=lambda feature: feature == PARTITIONS)


def _cover(failures: Sequence[_Failure]) -> Iterator[tuple[str, list[_Failure]]]:
    """Each chosen feature, with the failures that it covers."""
    rest = [failure for failure in failures if failure.suspects]
    while rest:
        counts = Counter(feature for failure in reversed(rest) for feature in failure.suspects)
        [(feature, _)] = counts.most_common(1)
        yield feature, [failure for failure in rest if feature in failure.suspects]
        rest = [failure for failure in rest if feature not in failure.suspects]
