"""Finds the keys whose changes keep failing at nodes that have just changed another key."""

from collections import Counter
from typing import Any

MIN_FAILURES = 2
"""The first failure of every outage also follows a success."""


class SuspectKeys:
    def __init__(self) -> None:
        self._working: set[int] = set()
        """The nodes whose latest change has succeeded."""
        self._failures: Counter[str] = Counter()
        """Each key's failures at such nodes, since its last success."""
        self.keys: set[str] = set()

    def observe(self, key: Any, node: int, *, succeeded: bool) -> None:
        """Note the outcome of a change."""
        name = str(key)
        if succeeded:
            self._working.add(node)
            self._failures.pop(name, None)
            self.keys.discard(name)
        elif node in self._working:
            self._working.remove(node)
            self._failures[name] += 1
            if self._failures[name] >= MIN_FAILURES:
                self.keys.add(name)
