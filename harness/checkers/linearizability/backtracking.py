"""Backtracking for the search: the most promising configurations go first, and the others wait until those have failed.

While any are waiting, the configurations tried at each event are remembered, so that none is tried twice.
"""

from __future__ import annotations

import msgspec

from harness.checkers.linearizability.configurations import Configs, Path, add, from_paths, owed, paths
from harness.checkers.linearizability.frontier import Exhausted, Frontier, Structure


class Waiting(msgspec.Struct, gc=False):
    at: int
    """The event at which they resume."""
    structure: Structure
    paths: list[Path]
    seen: Configs | None = None
    """At a return: all paths found for it so far, including the postponed ones."""
    size: int = 0
    """How many configurations this keeps in memory."""


class Alternatives:
    def __init__(self, most: int, width: int) -> None:
        self.most = most
        self.width = width
        self.waiting: list[Waiting] = []
        self.tried: dict[int, Configs] = {}
        """Event -> the configurations already continued after it, while others are postponed."""
        self.stored = 0
        """Configurations remembered as tried or waiting."""

    def __bool__(self) -> bool:
        return bool(self.waiting)

    def wait(self, at: int, structure: Structure, later: list[Path], seen: Configs | None = None) -> None:
        """Postpone these paths until the others have failed."""
        size = len(later) + len(seen or ())
        self.waiting.append(Waiting(at, structure, sorted(later, key=owed), seen, size))
        self.stored += size
        if self.stored > self.most:
            self._make_room()

    def _make_room(self) -> None:
        """Forget the oldest tried configurations, which only costs time. Postponed ones must be kept."""
        while self.stored > self.most // 2 and self.tried:
            oldest = next(iter(self.tried))
            self.stored -= sum(map(len, self.tried.pop(oldest).values()))
        if self.stored > self.most:
            raise Exhausted

    def only_new(self, at: int, configs: Configs) -> Configs:
        """Drop the configurations that were tried at this event, or are dominated by those."""
        tried = self.tried.setdefault(at, {})
        fresh = [path for path in paths(configs) if add(tried, *path)]
        self.stored += len(fresh)
        if self.stored > self.most:
            self._make_room()
        return from_paths(fresh)

    def keep_best(self, frontier: Frontier, at: int) -> None:
        """If there are many configurations, only those with the fewest debts go ahead."""
        configs = frontier.configs
        if len(configs) <= self.width and sum(map(len, configs.values())) <= self.width:
            return
        ordered = sorted(paths(configs), key=owed)
        frontier.take(ordered[: self.width])
        self.wait(at, frontier.structure(), ordered[self.width :])

    def come_back(self, frontier: Frontier) -> tuple[int, Configs | None]:
        """Resume the most recently postponed configurations. Returns their event and their ``seen``."""
        back = self.waiting[-1]
        frontier.restore(back.structure)
        frontier.take(back.paths[: self.width])
        back.paths = back.paths[self.width :]
        if not back.paths:
            self.waiting.pop()
            self.stored -= back.size
            if not self.waiting:
                self.tried.clear()
                self.stored = 0
        return back.at, back.seen
