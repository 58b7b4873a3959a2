"""Strings and integers that notice when a specification looks at them.

Code that only stores such values, joins them, and compares them with each other for equality treats all of them alike.
"""

from collections.abc import Callable
from typing import Any

_HARMLESS = {
    *("__class__", "__doc__", "__getattribute__", "__setattr__", "__delattr__", "__new__", "__init__"),
    *("__init_subclass__", "__subclasshook__", "__reduce__", "__reduce_ex__", "__getnewargs__", "__getstate__"),
    *("__hash__", "__format__", "__str__", "__repr__"),
}


class Seal:
    def __init__(self) -> None:
        self.is_broken = False
        """Whether any code has looked at one of the values."""
        self._classes = {str: self._sealed_class(str, {"__add__"}), int: self._sealed_class(int, set())}

    def all(self, arguments: dict[str, str | int]) -> dict[str, Any]:
        return {name: self._classes[type(value)](value) for name, value in arguments.items()}

    def _sealed_class(self, base: type, allowed: set[str]) -> type:
        names = (name for name in dir(base) if name not in _HARMLESS | allowed and callable(getattr(base, name)))
        methods = {name: self._watched(getattr(base, name)) for name in names}
        return type(base.__name__, (base,), methods | {"__hash__": base.__hash__})

    def _watched(self, method: Any) -> Callable[..., Any]:
        is_equality = method.__name__ in ("__eq__", "__ne__")

        def watched(value: Any, *arguments: Any, **keywords: Any) -> Any:
            if not (is_equality and type(arguments[0]) is type(value)):
                self.is_broken = True
            return method(value, *arguments, **keywords)

        return watched
