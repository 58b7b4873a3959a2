"""Counts an application's steps for the search."""

from collections import Counter

from nemesis.triggers.request_steps import RequestSighting, RequestStep
from nemesis.triggers.sites import SIGHTINGS_MAX

UNIQUE_NAMES = 4
"""If a verb has this many names that never recur, they contain ids that the masking has missed."""


class Tally:
    def __init__(self) -> None:
        self._counts: Counter[RequestSighting] = Counter()
        """Since the last ``take``. The keys have no ``times`` yet."""
        self._names: Counter[str] = Counter()
        """In the whole run."""

    def count(self, node: int, step: RequestStep, *, is_reaction: bool, has_overlapped: bool = False) -> None:
        if len(self._counts) < SIGHTINGS_MAX:
            self._counts[RequestSighting(node, step, 0, is_reaction, has_overlapped)] += 1
            self._names[step.name] += 1

    def take(self) -> list[RequestSighting]:
        patterns = self._patterns()
        merged: Counter[RequestSighting] = Counter()
        for sighting, times in self._counts.items():
            operation, previous, name = sighting.step
            step = RequestStep(operation, patterns.get(previous, previous), patterns.get(name, name))
            merged[sighting._replace(step=step)] += times
        self._counts.clear()
        return [sighting._replace(times=times) for sighting, times in merged.items()]

    def _patterns(self) -> dict[str, str]:
        """Each name with an unmasked id -> a pattern for its verb."""
        names = (sighting.step.name for sighting in self._counts)
        patterns = {name: f"{name.split()[0]} *" for name in names if self._names[name] == 1 and " " in name}
        sizes = Counter(patterns.values())
        return {name: pattern for name, pattern in patterns.items() if sizes[pattern] >= UNIQUE_NAMES}
