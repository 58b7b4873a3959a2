"""Chooses the key of each call, so that the history of each key stays easy to check.

The work of a check grows exponentially with the changes of one key that overlap, and a change without an answer overlaps
everything after it. So a key *retires* after a few of those, and after some changes in any case: a lost change then
stays visible until it is read. Fixed keys cannot retire, and neither can the state of a specification without keys.
"""

from dataclasses import dataclass, field
from typing import Any

from harness.programs.servers.specifications.description import Description
from nemesis.draws import Draw, choice

IN_FLIGHT_MAX = 4
RACING_PAIR = 2
UNANSWERED_MAX = 2
CHANGES_PER_KEY = (3, 6, 6, 12, 12, 24, 24, 60)
KEYS_PER_GROWTH_STEP = 200
"""The changes per key grow each time this many keys have been used, which limits the number of final reads."""
STUCK_AFTER = 60
"""A change that this many later calls have overtaken no longer keeps others from its key."""
PROVABLE_UNANSWERED = 4
"""A key that cannot retire can have about this many unanswered changes, before a violation gets too hard to prove."""
CONTENDING_SHARE = 0.6
"""How often a change goes to a key that has another in flight, if there is one."""


def keys_retire(description: Description) -> bool:
    return description.key is not None and not description.key.values


@dataclass
class KeyUse:
    value: Any
    changes_left: float
    in_flight: list[int] = field(default_factory=list)
    """The serial numbers of its changes."""
    unanswered: int = 0

    @property
    def is_spent(self) -> bool:
        return self.changes_left <= 0 or self.unanswered >= UNANSWERED_MAX

    @property
    def is_crowded(self) -> bool:
        return len(self.in_flight) + self.unanswered >= IN_FLIGHT_MAX

    def has_room(self, serial: int) -> bool:
        """Whether a key that cannot retire can take another change.

        A crash leaves all changes in flight unanswered, so the limit falls with each unanswered change.
        """
        recent = sum(serial - sent < STUCK_AFTER for sent in self.in_flight)
        return recent < max(RACING_PAIR, IN_FLIGHT_MAX - self.unanswered)


class KeyChooser:
    def __init__(self, description: Description, live_count: int, draw: Draw) -> None:
        key = description.key
        self._draw = draw
        self._live_count = live_count
        self.are_created = key is not None and key.created is not None
        self.retire = keys_retire(description)
        parameters = [operation.key for operation in description.operations.values()]
        self._are_integers = any(parameter is not None and parameter.annotation is int for parameter in parameters)
        self.uses: dict[str, KeyUse] = {}
        """Every key so far, by its text."""
        self._all: list[KeyUse] = []
        self._live: list[KeyUse] = []
        self._changed: list[KeyUse] = []
        """The key of each answered change."""
        if key is None:
            self.add(None)
        else:
            for value in key.values:
                self.add(value)

    def add(self, value: Any) -> None:
        if str(value) in self.uses:
            return
        growth = 1 + len(self._all) // KEYS_PER_GROWTH_STEP
        use = self.uses[str(value)] = KeyUse(value, growth * choice(self._draw, CHANGES_PER_KEY))
        self._all.append(use)
        self._live.append(use)
        if self.are_created:
            del self._live[: -self._live_count]

    def for_change(self, serial: int) -> KeyUse | None:
        """None if no key can take another change now."""
        if not self.retire:
            return self._one_of([use for use in self._live if use.has_room(serial)])
        self._live = [use for use in self._live if not use.is_spent]
        if not self.are_created:
            while len(self._live) < self._live_count or all(use.is_crowded for use in self._live):
                self._add_next()
        return self._one_of([use for use in self._live if not use.is_crowded][: self._live_count])

    def _add_next(self) -> None:
        number = len(self._all) + 1
        self.add(number if self._are_integers else f"k{number:03}")

    def recall(self, text: str) -> Any:
        """The key that an earlier run's history spells like this."""
        if text and self.retire and not self.are_created:
            while len(self._all) < int(text.removeprefix("k")):
                self._add_next()
        return self.uses[text].value if text in self.uses else None

    def unused(self) -> Any:
        """A new key that ``for_change`` will not choose. None if the keys are fixed, or the service creates them."""
        if not self.retire or self.are_created:
            return None
        self._add_next()
        return self._live.pop().value

    def _one_of(self, uses: list[KeyUse]) -> KeyUse | None:
        """Prefer a key with a change in flight, because only changes of one key can race."""
        busy = [use for use in uses if use.in_flight]
        if busy and self._draw() < CONTENDING_SHARE:
            return choice(self._draw, busy)
        return choice(self._draw, uses) if uses else None

    def most_unanswered(self) -> int:
        return max((use.unanswered for use in self._live), default=0)

    def for_query(self) -> KeyUse | None:
        """A key in use, the last changed one (to expose a stale node), or an old one (to expose lost data)."""
        if not self._all:
            return self.for_change(serial=0)
        share = self._draw()
        if share < 0.3 and self._changed:
            return self._changed[-1]
        if share < 0.7 and self._live:
            return choice(self._draw, self._live)
        return self._all[-int((len(self._all) + 1) ** self._draw())]

    def note_changed(self, use: KeyUse) -> None:
        self._changed[:] = [use]

    def newest_first(self) -> list[Any]:
        return [use.value for use in reversed(self._all)]
