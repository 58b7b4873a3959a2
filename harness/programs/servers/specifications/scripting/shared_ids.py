"""Finds the calls of other keys that may have a part in a violation, because they share an id with the failing key."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from typing import Any

from harness.programs.servers.specifications.scripting.transcript import RecordedCall

DISTINCT_SHARE = 0.5
"""A field holds ids if more than this share of its values are distinct. Amounts and states repeat more often."""
Field = tuple[str, str]
"""An operation, and the name of a parameter or of a part of its result."""


def sharing_ids(calls: Sequence[RecordedCall], keys: Collection[str]) -> list[RecordedCall]:
    """The calls of other keys that have the same id in the same field as a call of these keys."""
    by_field: dict[Field, dict[str | int, list[RecordedCall]]] = defaultdict(lambda: defaultdict(list))
    for call in calls:
        for name, value in (*_scalars(call.arguments), *_scalars(call.result)):
            by_field[call.operation, name][value].append(call)
    sharing: set[RecordedCall] = set()
    for by_value in by_field.values():
        # A key may repeat its own id any number of times, so each key counts once for a value.
        uses = sum(len({call.key for call in group}) for group in by_value.values())
        holds_ids = len(by_value) > DISTINCT_SHARE * uses
        for group in by_value.values():
            if holds_ids and any(call.key in keys for call in group):
                sharing.update(group)
    return [call for call in calls if call in sharing and call.key not in keys]


def _scalars(value: Any, name: str = "") -> Iterator[tuple[str, str | int]]:
    """Each string and integer, with the name of the innermost field that holds it."""
    if type(value) in (str, int):
        yield name, value
    elif type(value) is dict:
        for field, item in value.items():
            yield from _scalars(item, field)
    elif type(value) is list:
        for item in value:
            yield from _scalars(item, name)
