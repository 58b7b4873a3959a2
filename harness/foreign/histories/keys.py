"""Detect whether each value of a history is ``[key value]``, as in Jepsen's independent tests."""

import itertools
from collections.abc import Iterator, Sequence

from harness.foreign.histories.events import Event

SAMPLE_EVENTS = 200
"""How many events are inspected to detect keyed values; see ``first_events``."""
_WITHOUT_ARGUMENT = frozenset({"read", "dequeue", "acquire", "release"})
_CONCLUSIVE = _WITHOUT_ARGUMENT | {"cas", "txn"}
"""Functions whose invocations reveal whether values are keyed."""
_NO_VALUE = (None, (None, None))


def values_have_keys(events: Sequence[Event]) -> bool:
    """Whether the values must be ``[key value]``.

    They must if all arguments are pairs, and reads have ``[key nil]``, or compare-and-sets have ``[key [expected
    new]]`` or ``[key expected new]``.
    """
    invocations = [event for event in events if event.type == "invoke"]
    if not all(map(_may_have_key, invocations)):
        return False
    without_argument = [event.value for event in invocations if event.f in _WITHOUT_ARGUMENT]
    if without_argument:
        return all(value in _NO_VALUE for _, value in without_argument)
    cas_values = [event.value for event in invocations if event.f == "cas"]
    return bool(cas_values) and all(map(_is_keyed_cas, cas_values))


def _is_keyed_cas(value: tuple[object, ...]) -> bool:
    key, *rest = value
    if isinstance(key, tuple):
        return False
    return len(rest) == 2 or (isinstance(rest[0], tuple) and len(rest[0]) == 2)


def _may_have_key(event: Event) -> bool:
    value = event.value
    if not isinstance(value, tuple) or event.key is not None:
        return False
    return (len(value) == 2 or (len(value) == 3 and event.f == "cas")) and value[0] is not None


def first_events(events: Iterator[Event]) -> list[Event]:
    """Take ``SAMPLE_EVENTS`` events, and more if needed.

    More are needed until an invocation shows whether values are ``[key value]``.
    """
    first = list(itertools.islice(events, SAMPLE_EVENTS))
    invocations = [event for event in first if event.type == "invoke"]
    if all(_may_have_key(event) and event.f not in _CONCLUSIVE for event in invocations):
        for event in events:
            first.append(event)
            if event.type == "invoke" and (event.f in _CONCLUSIVE or not _may_have_key(event)):
                break
    return first
