"""Counts an application's steps for the search."""

from collections import Counter

from nemesis.request_steps import RequestSighting, RequestStep
from nemesis.sites import SIGHTINGS_MAX

UNIQUE_NAMES = 4
"""If a verb has this many names that never recur, they contain ids that the masking has missed."""


class Tally:
    def __init__(self) -> None:
        self._counts: Counter[tuple[int, RequestStep, bool]] = Counter()

    def count(self, node: int, step: RequestStep, *, is_reaction: bool) -> None:
        if len(self._counts) < SIGHTINGS_MAX:
            self._counts[node, step, is_reaction] += 1

    def take(self) -> list[RequestSighting]:
        patterns = self._patterns()
        merged: Counter[tuple[int, RequestStep, bool]] = Counter()
        for (node, (operation, previous, name), is_reaction), times in self._counts.items():
            step = RequestStep(operation, patterns.get(previous, previous), patterns.get(name, name))
            merged[node, step, is_reaction] += times
        self._counts.clear()
        return [RequestSighting(node, step, times, is_reaction) for (node, step, is_reaction), times in merged.items()]

    def _patterns(self) -> dict[str, str]:
        """Each name with an unmasked id -> a pattern for its verb."""
        names: Counter[str] = Counter()
        for (_, step, _), times in self._counts.items():
            names[step.name] += times
        patterns = {name: f"{name.split()[0]} *" for name, times in names.items() if times == 1 and " " in name}
        sizes = Counter(patterns.values())
        return {name: pattern for name, pattern in patterns.items() if sizes[pattern] >= UNIQUE_NAMES}
