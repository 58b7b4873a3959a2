"""Detect whether each value of a history is ``[key value]``, as in Jepsen's independent tests."""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence

from harness.histories.events import Event

LOOK_AT = 200
"""The events inspected to detect keyed values; see ``begin``."""
_ASKING = frozenset({"read", "dequeue", "acquire", "release"})
"""Functions that are invoked without a value."""
_TELLING = _ASKING | {"cas", "txn"}
"""Functions whose invocations reveal whether values are keyed."""
_NO_VALUE = (None, (None, None))


def values_bear_keys(events: Sequence[Event]) -> bool:
    """Whether the values must be ``[key value]``: all arguments are pairs, and reads have ``[key nil]``, or
    compare-and-sets have ``[key [expected new]]`` or ``[key expected new]``."""
    asked = [event for event in events if event.type == "invoke"]
    if not all(map(_may_bear_key, asked)):
        return False
    plain = [event.value for event in asked if event.f in _ASKING]
    if plain:
        return all(value in _NO_VALUE for _, value in plain)
    sets = [event.value for event in asked if event.f == "cas"]
    return bool(sets) and all(
        not isinstance(key, tuple) and (len(rest) == 2 or (isinstance(rest[0], tuple) and len(rest[0]) == 2))
        for key, *rest in sets
    )


def _may_bear_key(event: Event) -> bool:
    value = event.value
    if not isinstance(value, tuple) or event.key is not None:
        return False
    return (len(value) == 2 or (len(value) == 3 and event.f == "cas")) and value[0] is not None


def begin(events: Iterator[Event]) -> list[Event]:
    """The first events, extended to the first revealing invocation if they could be keyed."""
    first = list(itertools.islice(events, LOOK_AT))
    asked = [event for event in first if event.type == "invoke"]
    if all(_may_bear_key(event) and event.f not in _TELLING for event in asked):
        for event in events:
            first.append(event)
            if event.type == "invoke" and (event.f in _TELLING or not _may_bear_key(event)):
                break
    return first
