"""The key-value store: the state machine the log is applied to. Deterministic: no time, no randomness, no hash order.

=======  ==============================================================================  ========================
f        effect                                                                          result
=======  ==============================================================================  ========================
read     none                                                                            the value (see below)
write    key = value                                                                     None
cas      key = value if it holds ``expected`` now                                        [swapped, value found]
delete   key = a tombstone that carries ``value`` as its identity                        None
append   value is added to the list of that key (lists are bounded: oldest dropped)      length of the list
multi    several of these on several keys at once (``multi_op.py``)                      [guard held, their results]
=======  ==============================================================================  ========================

A read returns None for a key never written, ``{"tombstone": id}`` for a deleted one, a list for a key appended to. So
the result of every read identifies the write that it saw.
"""

import reprlib
from collections import ChainMap
from collections.abc import MutableMapping
from typing import Any, cast

from paxos_impl.extensions.multi_op import MultiOps, problem_with_multi
from paxos_impl.messages import Command
from paxos_impl.state_machine import StateMachine

MAX_LIST = 1000
MAX_TEXT_BYTES = 65_536
"""The limit for a key, a value or an expected value, in UTF-8."""
_SURELY_SHORT = MAX_TEXT_BYTES // 4
"""So many characters are within the limit, because a character takes at most four bytes."""
FUNCTIONS = ("read", "write", "cas", "delete", "append", "multi")


def problem_with(command: Command) -> str | None:
    """Why the command is invalid, or None.

    Values must be strings: a mutable list would be shared by the store and the log.
    """
    f = command.f
    if f not in FUNCTIONS:
        return f"unknown function {reprlib.repr(f)}; this store knows {', '.join(FUNCTIONS)}"
    if type(command.key) is not str:
        return f"the key of a {f} is a string, not {reprlib.repr(command.key)}"
    if f == "multi":
        return problem_with_multi(command) or problem_with_length(command)
    if command.value is not None and type(command.value) is not str:
        return f"the value of a {f} is a string, not {reprlib.repr(command.value)}"
    if command.expected is not None and not is_readable(command.expected):
        return f"the expected value of a {f} is what a read may return, not {reprlib.repr(command.expected)}"
    return problem_with_length(command)


def is_readable(value: Any) -> bool:
    """Whether a read could return this value: a string, a list of strings or a tombstone.

    Numbers are harmless and match nothing. Deeper nesting could overflow another agent's decoder.
    """
    if isinstance(value, dict):
        return value.keys() == {"tombstone"} and isinstance(value["tombstone"], str | None)
    if isinstance(value, list | tuple):
        return len(value) <= MAX_LIST and all(isinstance(one, str | None) for one in value)
    return isinstance(value, str | int | float | None)


def problem_with_length(command: Command) -> str | None:
    """Why the command is too long, or None."""
    for name, text in (("key", command.key), ("value", command.value), ("expected value", command.expected)):
        if text is None or (type(text) is str and len(text) <= _SURELY_SHORT):
            continue
        length = length_of(text)
        if length > MAX_TEXT_BYTES:
            return f"the {name} of this {command.f} has {length} bytes; at most {MAX_TEXT_BYTES}"
    return None


def length_of(value: Any) -> int:
    """The total size of the value's strings, in UTF-8."""
    if isinstance(value, str):
        return len(value.encode("utf-8", "surrogatepass"))
    if isinstance(value, dict):
        value = value.values()
    elif not isinstance(value, list | tuple):
        return 0
    return sum(length_of(one) for one in value)


class KeyValueStore(MultiOps, StateMachine):
    """A state machine whose keys and values are strings of up to 65,536 bytes.

    Its commands are ``("read", key)``, ``("write", key, value)``, ``("cas", key, expected, value)``,
    ``("append", key, value)``, ``("delete", key)`` and ``("multi", guard, then, otherwise)``. In a cluster, a key that is
    missing or deleted reads as None, and an ``append`` to a list of 1,000 values fails.
    """

    def __init__(self) -> None:
        self.data: MutableMapping[str, Any] = {}

    def apply(self, operation: str, *args: Any) -> Any:
        """A client of the library sends an operation and its arguments. They are checked like any other command."""
        if operation == "write" and len(args) == 2:  # the usual case, without building and checking a Command
            key, value = args
            if type(key) is str and type(value) is str and len(key) + len(value) <= _SURELY_SHORT:
                return self.write(key, value)
        match operation, args:
            case ("read" | "delete", (key,)):
                command = Command(0, 0, 0, operation, key)
            case ("write" | "append", (key, value)):
                command = Command(0, 0, 0, operation, key, value)
            case ("cas", (key, expected, value)):
                command = Command(0, 0, 0, operation, key, value, expected)
            case ("multi", (guard, then, otherwise)):
                command = Command(0, 0, 0, operation, "", [then, otherwise], guard)
            case _:
                raise ValueError(f"no such command with {len(args)} arguments; this store knows {', '.join(FUNCTIONS)}")
        if problem := problem_with(command):
            raise ValueError(problem)
        return self.execute(command)

    def execute(self, command: Command) -> Any:
        if command.f not in FUNCTIONS:
            raise ValueError(problem_with(command))
        if command.f == "multi":
            return self.multi(command.expected, command.value)
        return self.operate(command.f, command.key, command.value, command.expected)

    def operate(self, f: str, key: str, value: Any, expected: Any = None) -> Any:
        if f == "read":
            return self.read(key)
        if f == "write":
            return self.write(key, value)
        if f == "cas":
            return self.compare_and_set(key, expected, value)
        if f == "delete":
            return self.delete(key, value)
        if f == "append":
            return self.append(key, value)
        return self.add(key, value)

    def read(self, key: str) -> Any:
        """Returns a copy, because an answer must not change when the store does."""
        found = self.data.get(key)
        return list(found) if isinstance(found, list) else found

    def write(self, key: str, value: Any) -> None:
        """Replaces any value or tombstone.

        A list is copied, so that a later append cannot change the command in the log.
        """
        self.data[key] = list(value) if isinstance(value, list) else value

    def compare_and_set(self, key: str, expected: Any, value: Any) -> list[Any]:
        """Changes the key only if it holds ``expected``. Returns whether it did, and the value found."""
        found = self.read(key)
        if self.matches(found, expected):
            self.write(key, value)
            return [True, found]
        return [False, found]

    def delete(self, key: str, identity: Any) -> None:
        """Leaves a tombstone, which distinguishes a deleted key from one that was never written."""
        self.data[key] = {"tombstone": identity}

    def matches(self, found: Any, expected: Any) -> bool:
        """Compare-and-set compares the whole value; ``None`` expects a key never written."""
        return bool(found == expected)

    def append(self, key: str, value: Any) -> int:
        """Adds to the end. A list is bounded: its oldest value is removed. Returns the length."""
        items = self.data.get(key)
        items = [*items[1 - MAX_LIST :], value] if isinstance(items, list) else [value]
        self.data[key] = items  # a new list: a snapshot in progress may hold the old one
        return len(items)

    def snapshot(self) -> dict[str, Any]:
        """The whole state, in order of key, so that equal states have equal snapshots."""
        return dict(sorted(self.data.items()))

    def freeze(self) -> dict[str, Any]:
        """The current entries, for incremental reading.

        Writes are kept separate until ``thaw``, because copying a million keys takes 80 ms. The entries are copied only
        if the store is already frozen.
        """
        if isinstance(self.data, ChainMap):
            written, before = self.data.maps
            entries = {**before, **written}
        else:
            entries = cast("dict[str, Any]", self.data)
        self.data = ChainMap({}, entries)
        return entries

    def thaw(self) -> None:
        """Merge the writes made since ``freeze``."""
        if isinstance(self.data, ChainMap):
            written, self.data = self.data.maps
            self.data.update(written)

    def restore(self, snapshot: dict[str, Any]) -> None:
        """Replace the whole state."""
        self.data = dict(snapshot)
