"""Finds out which faults a failure needs, by running its plan without them.

A failure that recurs proves that the omitted faults are not needed. One that does not recur proves less, because every
fault shifts the timing of what follows.
"""

from collections.abc import Callable, Iterable, Sequence


class FaultTrials:
    """``recurs_without`` runs the plan without the faults of these indexes. It returns None if that shows nothing.

    A fault that no trial has decided is in neither ``needed`` nor ``harmless``.
    """

    def __init__(self, recurs_without: Callable[[Sequence[int]], bool | None], most: int) -> None:
        self._recurs_without = recurs_without
        self._left = most
        self.needed: list[int] = []
        self.harmless: list[int] = []

    def run(self, groups: Iterable[Sequence[int]]) -> None:
        """Leave out each group of faults. If the failure then does not recur, try each half of the group."""
        for group in filter(None, groups):
            if not self._left:
                return
            self._left -= 1
            recurs = self._recurs_without(group)
            if recurs:
                self.harmless += group
            elif len(group) > 1:
                middle = len(group) // 2
                self.run([group[:middle], group[middle:]])
            elif recurs is not None:
                self.needed += group
