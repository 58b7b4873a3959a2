"""The clients' data in a snapshot, and in which of it two snapshots differ."""

from collections.abc import Iterator
from itertools import takewhile
from typing import Any, NamedTuple

from harness.failures.explaining.decoding.framing import decode
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.snapshots import Snapshot

MAX_DEPTH = 6
MAX_ITEMS = 4
QUOTED_CHARACTERS = 90


class Difference(NamedTuple):
    own: str
    other: str
    """What each snapshot has there, as text. One of them may be "nothing"."""
    words: set[str]
    """The clients' keys and values in ``own``."""


def record_of(scene: Scene, snapshot: Snapshot, key: str) -> str:
    """What the snapshot has for a key, as text. Empty if it cannot be decoded."""
    records = _records(scene, snapshot).values()
    own = next((record for record in records if key in _words(scene, record)), None)
    if own is None:
        return f"nothing for {key}" if records else ""
    return _quoted(scene, own)


def first_difference(scene: Scene, own: Snapshot, other: Snapshot) -> Difference | None:
    """None if they have the same data, or cannot be decoded."""
    sides = [_records(scene, snapshot) for snapshot in (own, other)]
    if not all(sides):
        return None
    own_only = [record for text, record in sides[0].items() if text not in sides[1]]
    other_only = [record for text, record in sides[1].items() if text not in sides[0]]
    if not own_only and not other_only:
        return None
    if not own_only:
        return Difference("nothing", _quoted(scene, other_only[0]), set())
    words = _words(scene, own_only[0])
    counterpart = next((record for record in other_only if words & _words(scene, record)), None)
    if counterpart is None:
        return Difference(_quoted(scene, own_only[0]), "nothing", words)
    return Difference(_quoted(scene, own_only[0], counterpart), _quoted(scene, counterpart, own_only[0]), words)


def _records(scene: Scene, snapshot: Snapshot) -> dict[str, Any]:
    """By their text. A node's own fields, such as a ballot, have no key or value of a client and are left out."""
    if scene.evidence.mask.data(snapshot.content) != snapshot.content:
        return {}
    records = (record for value in decode(snapshot.body) or () for record in _split(value, MAX_DEPTH))
    return {repr(record): record for record in records if _words(scene, record)}


def _split(value: Any, depth: int) -> Iterator[Any]:
    """Each field of a map with its path, and each row of a table."""
    if isinstance(value, dict) and depth:
        for name, field in value.items():
            yield from ({name: part} for part in _split(field, depth - 1))
    elif isinstance(value, list) and value and depth and all(isinstance(item, list | dict) for item in value):
        yield from value
    else:
        yield value


def _words(scene: Scene, record: Any) -> set[str]:
    return scene.subject.load_words_in(repr(record))


def _innermost(record: Any) -> tuple[Any, Any]:
    """The last name of a record's path, and its value."""
    name = None
    while isinstance(record, dict) and len(record) == 1:
        ((name, record),) = record.items()
    return name, record


def _quoted(scene: Scene, record: Any, other: Any = None) -> str:
    """A long list is quoted from where it differs from that of the ``other`` record."""
    name, value = _innermost(record)
    _, other_value = _innermost(other)
    if isinstance(value, list) and len(value) > MAX_ITEMS:
        pairs = zip(value, other_value if isinstance(other_value, list) else (), strict=False)
        equal = len(list(takewhile(lambda pair: pair[0] == pair[1], pairs)))
        first = min(equal, len(value) - MAX_ITEMS) if other is not None else len(value) - MAX_ITEMS
        before = ["…"] if first else []
        after = ["…"] if first + MAX_ITEMS < len(value) else []
        value = [*before, *value[first : first + MAX_ITEMS], *after]
    return f"`{scene.payloads.render([value if name is None else {name: value}], QUOTED_CHARACTERS)}`"
