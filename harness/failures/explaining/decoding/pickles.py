"""Reads the plain data in a pickle. Unlike ``pickle.loads``, it imports nothing and calls nothing.

A call that the pickle asks for appears as a ``Call``.
"""

import pickletools
from typing import Any

PROTOCOL = b"\x80"
STOP = b"."
_CONSTANTS = {"NONE": None, "NEWTRUE": True, "NEWFALSE": False}
_LITERALS = {
    *("INT", "LONG", "FLOAT", "STRING", "UNICODE"),
    *("BININT", "BININT1", "BININT2", "LONG1", "BINFLOAT"),
    *("BINUNICODE", "SHORT_BINUNICODE", "BINSTRING", "SHORT_BINSTRING", "BINBYTES", "SHORT_BINBYTES"),
}
_GATHERED = {"EMPTY_TUPLE": 0, "EMPTY_LIST": 0, "EMPTY_SET": 0, "TUPLE1": 1, "TUPLE2": 2, "TUPLE3": 3}
"""Opcode -> how many values it takes from the stack. They become a list."""
_MAX_REPEATED_ITEMS = 3
_REPEATED = "…"
"""In place of a second reference to a container. Following those could take exponential time."""


class Call(list[Any]):
    """The name of a class or function, its arguments, and the state of the new object."""


def read_pickle(data: bytes) -> Any:
    """Raises ValueError unless the data is one pickle.

    Protocols 0 and 1 have no header, so a lone number or constant does not count there: `N.` is more likely text.
    """
    if not data.endswith(STOP):
        raise ValueError("not a pickle")
    reader = _Reader()
    try:
        for opcode, argument, position in pickletools.genops(data):
            if opcode.name == "STOP" and position == len(data) - 1:
                (value,) = reader.stack
                if data.startswith(PROTOCOL) or isinstance(value, dict | list) or _is_multiline(data):
                    return value
                raise ValueError("not a pickle")
            reader.step(opcode.name, argument)
    except (LookupError, AttributeError, TypeError) as error:
        raise ValueError("a malformed pickle") from error
    raise ValueError("data after the pickle")


def _is_multiline(data: bytes) -> bool:
    """A string of protocol 0 is followed by its number in the memo."""
    return data.count(b"\n") > 1


def _call(name: Any, arguments: list[Any]) -> Call:
    """Protocols 0 and 1 create an object through a helper, whose first argument is the class."""
    if name != "_reconstructor" or len(arguments) != 3:
        return Call([name, *arguments])
    class_name, _base, content = arguments
    if isinstance(content, list):
        return Call([class_name, *content])
    return Call([class_name] if content is None else [class_name, content])


def _repeated(value: Any) -> Any:
    """What a second reference to the value shows. A short tuple of plain values, such as a ballot, is harmless."""
    if not isinstance(value, dict | list):
        return value
    is_short_tuple = type(value) is list and 0 < len(value) <= _MAX_REPEATED_ITEMS
    return tuple(value) if is_short_tuple and all(isinstance(item, int | str) for item in value) else _REPEATED


class _Reader:
    def __init__(self) -> None:
        self.stack: list[Any] = []
        self._marks: list[int] = []
        self._memo: dict[int, Any] = {}

    def step(self, opcode: str, argument: Any) -> None:
        if opcode in _CONSTANTS:
            self.stack.append(_CONSTANTS[opcode])
        elif opcode in _LITERALS:
            self.stack.append(argument)
        elif opcode == "GLOBAL":
            self.stack.append(argument.rpartition(" ")[2])
        elif opcode == "INST":
            self.stack.append(Call([argument.rpartition(" ")[2], *self._take_marked()]))
        elif opcode in _GATHERED:
            self.stack.append(self._take(_GATHERED[opcode]))
        elif opcode in ("PUT", "BINPUT", "LONG_BINPUT", "MEMOIZE"):
            value = self.stack[-1]
            index = len(self._memo) if argument is None else argument
            self._memo[index] = _repeated(value)
        elif opcode in ("GET", "BINGET", "LONG_BINGET"):
            self.stack.append(self._memo[argument])
        elif opcode == "MARK":
            self._marks.append(len(self.stack))
        elif opcode not in ("PROTO", "FRAME"):
            self._build(opcode)

    def _build(self, opcode: str) -> None:
        match opcode:
            case "EMPTY_DICT":
                self.stack.append({})
            case "DICT":
                items = self._take_marked()
                self.stack.append(dict(zip(items[::2], items[1::2], strict=True)))
            case "OBJ":
                self.stack.append(Call(self._take_marked()))
            case "TUPLE" | "LIST" | "FROZENSET":
                self.stack.append(self._take_marked())
            case "STACK_GLOBAL":
                _module, name = self._take(2)
                self.stack.append(name)
            case "REDUCE" | "NEWOBJ":
                name, arguments = self._take(2)
                self.stack.append(_call(name, arguments))
            case "BUILD":
                state = self.stack.pop()
                self.stack[-1].append(state)
            case "APPEND" | "APPENDS" | "ADDITEMS":
                items = self._take(1) if opcode == "APPEND" else self._take_marked()
                self.stack[-1].extend(items)
            case "SETITEM" | "SETITEMS":
                items = self._take(2) if opcode == "SETITEM" else self._take_marked()
                self.stack[-1].update(zip(items[::2], items[1::2], strict=True))
            case _:
                raise ValueError(f"the opcode {opcode} is not supported")

    def _take(self, count: int) -> list[Any]:
        return [self.stack.pop() for _ in range(count)][::-1]

    def _take_marked(self) -> list[Any]:
        return self._take(len(self.stack) - self._marks.pop())
