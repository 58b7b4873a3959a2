"""Backtracking for the search: the most promising configurations go first, and the others wait until those fail.

A *configuration*, or *path*, is a partial linearization (``configurations.py``); an *event* is a call or a return.
While any are postponed, the configurations tried at each event are remembered, so that none is tried twice.
"""

import msgspec

from harness.checkers.linearizability.configurations import Configs, Path, add, debt_count, from_paths, paths
from harness.checkers.linearizability.frontier import Exhausted, Frontier, Snapshot


class Postponed(msgspec.Struct, gc=False):
    at: int
    """The index of the event at which these configurations resume."""
    structure: Snapshot
    """The operations that were in flight then, to which the bits of the paths refer."""
    paths: list[Path]
    seen: Configs | None = None
    """Set only if they were postponed in the middle of a return: all paths found for it so far, including these."""
    size: int = 0
    """How many configurations this keeps in memory."""


class Alternatives:
    """A stack of postponed configurations. It holds up to ``most`` configurations, and resumes ``width`` at a time."""

    def __init__(self, most: int, width: int) -> None:
        self.max_stored = most
        self.width = width
        self.waiting: list[Postponed] = []
        self.tried: dict[int, Configs] = {}
        """The configurations already explored from each event, by event index. Kept only while some are postponed."""
        self.stored = 0
        """How many configurations are stored, whether tried or postponed."""

    def __bool__(self) -> bool:
        return bool(self.waiting)

    def postpone(self, at: int, structure: Snapshot, later: list[Path], seen: Configs | None = None) -> None:
        """Postpone these paths until the others have failed."""
        size = len(later) + len(seen or ())
        self.waiting.append(Postponed(at, structure, sorted(later, key=debt_count), seen, size))
        self.stored += size
        if self.stored > self.max_stored:
            self._make_room()

    def _make_room(self) -> None:
        """Forget the oldest tried configurations, which only costs time. Postponed ones must be kept."""
        while self.stored > self.max_stored // 2 and self.tried:
            oldest = next(iter(self.tried))
            self.stored -= sum(map(len, self.tried.pop(oldest).values()))
        if self.stored > self.max_stored:
            raise Exhausted

    def only_new(self, at: int, configs: Configs) -> Configs:
        """Drop the configurations that were tried at this event, or are dominated by those. Note the rest as tried."""
        tried = self.tried.setdefault(at, {})
        fresh = [path for path in paths(configs) if add(tried, *path)]
        self.stored += len(fresh)
        if self.stored > self.max_stored:
            self._make_room()
        return from_paths(fresh)

    def keep_best(self, frontier: Frontier, at: int) -> None:
        """Keep the ``width`` configurations with the fewest debts (see ``configurations``), and postpone the others."""
        configs = frontier.configs
        if len(configs) <= self.width and sum(map(len, configs.values())) <= self.width:
            return
        ordered = sorted(paths(configs), key=debt_count)
        frontier.take(ordered[: self.width])
        self.postpone(at, frontier.snapshot(), ordered[self.width :])

    def backtrack(self, frontier: Frontier) -> tuple[int, Configs | None]:
        """Put the most recently postponed configurations into the frontier. Returns their ``at`` and ``seen``."""
        latest = self.waiting[-1]
        frontier.restore(latest.structure)
        frontier.take(latest.paths[: self.width])
        latest.paths = latest.paths[self.width :]
        if not latest.paths:
            self.waiting.pop()
            self.stored -= latest.size
            if not self.waiting:
                self.tried.clear()
                self.stored = 0
        return latest.at, latest.seen
