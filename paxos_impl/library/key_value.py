"""Hides from users what ``KeyValueStore`` does for the checkers: its tombstones, and dropping a full list's oldest value."""

from collections.abc import Mapping
from typing import Any

from paxos_impl.extensions.multi_op import problem_with_multi
from paxos_impl.messages import Command
from paxos_impl.state.kv import MAX_LIST, KeyValueStore

ADAPTED = frozenset({"read", "cas", "append", "multi"})


def apply_adapted(store: KeyValueStore, operation: str, args: list[Any]) -> Any:
    """Like ``store.apply``, but a deleted key is like one that was never written, and a full list refuses more."""
    match operation, args:
        case "read", [str() as key] if _is_tombstone(store.data.get(key)):
            return _visible(store.apply(operation, key))
        case "cas", [str() as key, expected, value] if _is_tombstone(store.data.get(key)):
            swapped, found = store.apply(operation, key, _as_stored(store.data, key, expected), value)
            return [swapped, _visible(found)]
        case "append", [str() as key, value]:
            _check_room(store.data, [[operation, key, value]])
        case "multi", [guard, then, otherwise]:
            if problem_with_multi(Command(0, 0, 0, operation, "", [then, otherwise], guard)) is None:
                return _multi(store, guard, then, otherwise)
    return store.apply(operation, *args)


def _multi(store: KeyValueStore, guard: list[Any], then: list[Any], otherwise: list[Any]) -> list[Any]:
    held = store.guard_holds([[test, key, _as_stored(store.data, key, operand)] for test, key, operand in guard])
    _check_room(store.data, then if held else otherwise)
    if held != store.guard_holds(guard):  # a tombstone would make the store choose the wrong list
        then, otherwise = otherwise, then
    _, results = store.apply("multi", guard, then, otherwise)
    return [held, [_visible(result) for result in results]]


def _check_room(data: Mapping[str, Any], operations: list[Any]) -> None:
    lengths: dict[str, int] = {}
    for operation, key, _ in operations:
        if operation == "append":
            items = data.get(key)
            stored_length = len(items) if isinstance(items, list) else 0
            lengths[key] = lengths.get(key, stored_length) + 1
            if lengths[key] > MAX_LIST:
                raise ValueError(f"a list holds at most {MAX_LIST:,} values, so nothing was appended to {key!r}")
        elif operation != "read":
            lengths[key] = 0


def _is_tombstone(value: Any) -> bool:
    return type(value) is dict and value.keys() == {"tombstone"}


def _visible(value: Any) -> Any:
    return None if _is_tombstone(value) else value


def _as_stored(data: Mapping[str, Any], key: str, expected: Any) -> Any:
    found = data.get(key)
    return found if expected is None and _is_tombstone(found) else expected
