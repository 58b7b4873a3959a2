"""Finds the first difference between a live object and its restored copy, and describes it."""

import reprlib
from collections import defaultdict, deque
from collections.abc import Iterator
from typing import Any

from paxos_impl.library.safety.shapes import Shape, attributes_of, content_of, is_mutable, shape_of

_SIMPLE = frozenset({str, int, bytes, bool, type(None)})
_MISSING = sentinel("_MISSING")
_STEPS_SHOWN = 12

Path = tuple[Any, str, Any]
"""(the parent's path or None, a format, its argument). It becomes text only if a difference is found."""
Pair = tuple[Path, Any, Any]


class _Different(Exception):
    def __init__(self, path: Path, how: str) -> None:
        super().__init__(f"{_format(path)} {how}")


class Comparison:
    """Compares types, values, the order of dictionaries, and which mutable objects are shared."""

    def __init__(self, live: object, restored: object, name: str | None = None) -> None:
        self._live = live
        self._restored = restored
        self._root: Path = (None, "{}", type(live).__name__ if name is None else name)
        self._attribute = ""
        self._copies = {id(live): (self._root, live, restored)}
        """A live object's id -> where it was first seen. The entry keeps both objects alive, so no id is reused."""
        self._originals = {id(restored): self._root}
        self.met_opaque = False
        self.reordered: dict[str, str] = {}
        """An attribute -> the first of its dictionaries that has another order."""

    def difference_in(self, attribute: str) -> str:
        """Returns "" if the attribute is the same in both objects, apart from what is ``reordered``."""
        self._attribute = attribute
        pending = [iter([_attribute_pair(self._root, attribute, self._live, self._restored)])]
        try:
            while pending:
                for path, live, restored in pending[-1]:
                    kind = type(live)
                    if kind not in _SIMPLE or kind is not type(restored) or live != restored:
                        pending.append(self._compare(path, live, restored))
                        break
                else:
                    pending.pop()
        except _Different as difference:
            return str(difference)
        return ""

    def _compare(self, path: Path, live: Any, restored: Any) -> Iterator[Pair]:
        """Compare two values themselves, and yield the pairs inside them."""
        shape = shape_of(live.__class__)
        if shape is Shape.OPAQUE or live is restored:
            self.met_opaque |= shape is not Shape.VALUE
            return
        if type(live) is not type(restored):
            raise _changed(path, live, restored)
        if shape is Shape.VALUE:
            if content_of(live) != content_of(restored):
                raise _changed(path, live, restored)
        elif is_mutable(live.__class__) and self._was_seen(path, live, restored):
            return
        elif shape is Shape.OBJECT:
            for name in attributes_of(live):
                yield _attribute_pair(path, name, live, restored)
        else:
            yield from self._compare_containers(path, shape, live, restored)

    def _compare_containers(self, path: Path, shape: Shape, live: Any, restored: Any) -> Iterator[Pair]:
        if len(live) != len(restored):
            raise _Different(path, f"has {len(live)} items, but is restored with {len(restored)}: {_show(live)}")
        if isinstance(live, deque):
            yield _attribute_pair(path, "maxlen", live, restored)
        if isinstance(live, defaultdict) and live.default_factory and not restored.default_factory:
            raise _Different(path, "is restored without its default_factory")
        for name in attributes_of(live) if hasattr(live, "__dict__") else ():  # those of a subclass
            yield _attribute_pair(path, name, live, restored)
        if shape is Shape.SEQUENCE:
            for index, (item, copy) in enumerate(zip(live, restored, strict=True)):
                yield (path, "[{}]", index), item, copy
        elif shape is Shape.SET:
            yield from _member_pairs(path, live, restored)
        else:
            yield from self._entry_pairs(path, live, restored)

    def _entry_pairs(self, path: Path, live: Any, restored: Any) -> Iterator[Pair]:
        key_path = (path, " has a key that", None)
        for (key, item), (copied_key, copy) in zip(live.items(), restored.items(), strict=True):
            if key == copied_key or key not in restored:
                yield key_path, key, copied_key
                yield (path, "[{!r:.60}]", key), item, copy
            else:
                if self._attribute not in self.reordered:
                    order = f"{_show(copied_key)} before {_show(key)}"
                    self.reordered[self._attribute] = f"{_format(path)} is restored in another order: {order}"
                yield (path, "[{!r:.60}]", key), item, restored[key]

    def _was_seen(self, path: Path, live: Any, restored: Any) -> bool:
        if id(live) in self._copies:
            first_path, _, copy = self._copies[id(live)]
            if copy is not restored:
                raise _Different(path, f"is the same object as {_format(first_path)}, but is restored as a copy")
            return True
        if id(restored) in self._originals:
            raise _Different(path, f"is restored as the same object as {_format(self._originals[id(restored)])}")
        self._copies[id(live)] = (path, live, restored)
        self._originals[id(restored)] = path
        return False


def _attribute_pair(path: Path, name: str, live: object, restored: object) -> Pair:
    return (path, ".{}", name), getattr(live, name), getattr(restored, name, _MISSING)


def _member_pairs(path: Path, live: Any, restored: Any) -> Iterator[Pair]:
    copies = {member: member for member in restored}
    stranger = next(iter(restored - live), _MISSING)
    for member in live:
        kind: Any = type(member)
        has_only_identity = kind.__eq__ is object.__eq__  # so its copy cannot be found
        if stranger is _MISSING or not has_only_identity or kind is not type(stranger):
            yield (path, " has a member that", None), member, copies.get(member, stranger)


def _changed(path: Path, live: Any, restored: Any) -> _Different:
    if restored is _MISSING:
        return _Different(path, f"is {_show(live)}, but is not restored")
    return _Different(path, f"is {_show(live)}, but is restored as {_show(restored)}")


def _show(value: Any) -> str:
    return f"{reprlib.repr(value)} ({type(value).__name__})"


def _format(path: Path | None) -> str:
    steps = []
    while path is not None:
        path, template, argument = path
        steps.append(template.format(argument))
    steps.reverse()
    if len(steps) > _STEPS_SHOWN:
        steps[_STEPS_SHOWN - 1 : -1] = ["…"]
    return "".join(steps).removeprefix(".")
