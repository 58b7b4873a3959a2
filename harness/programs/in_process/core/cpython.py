"""The changes to CPython that Python code cannot make. A field is found by the value that it must hold now."""

import ctypes
import gc
import sys
from collections.abc import Callable
from typing import Any

_WORD = ctypes.sizeof(ctypes.c_void_p)
_INTERPRETER_BYTES = 1 << 15
"""The table of modules is within this many bytes of the start of ``PyInterpreterState``, which is far larger."""
_api = ctypes.PyDLL(None)
_api.PyInterpreterState_Get.restype = ctypes.c_void_p
_api.PyImport_GetModuleDict.restype = ctypes.c_void_p
_HashFunction = ctypes.PYFUNCTYPE(ctypes.c_ssize_t, ctypes.py_object)
_ADDRESS_HASH = ctypes.cast(_api.PyObject_GenericHash, ctypes.c_void_p).value
_WatchFunction = ctypes.PYFUNCTYPE(ctypes.c_int, ctypes.c_int, *[ctypes.c_void_p] * 3)
_KEY_DELETED = 2
"""The events up to this one concern a single key."""
address_of = id
"""The built-in function, which ``identities.py`` replaces."""


def _field(start: int, size: int, value: int | None) -> ctypes.c_void_p | None:
    fields = (ctypes.c_void_p.from_address(address) for address in range(start, start + size, _WORD))
    return next((field for field in fields if field.value == value), None)


def _hash_offset() -> int:
    field = _field(address_of(object), type.__basicsize__, _ADDRESS_HASH)
    if field is None:
        raise RuntimeError("this build of Python has another layout of classes")
    return ctypes.addressof(field) - address_of(object)


_HASH_OFFSET = _hash_offset()


def module_table() -> memoryview:
    """Its only item is the interpreter's pointer to ``sys.modules``, which C code such as pickle uses."""
    field = _field(_api.PyInterpreterState_Get(), _INTERPRETER_BYTES, address_of(sys.modules))
    if field is None:
        raise RuntimeError("this build of Python keeps its table of modules elsewhere")
    trial = dict(sys.modules)
    field.value = address_of(trial)
    is_used = _api.PyImport_GetModuleDict() == address_of(trial)
    field.value = address_of(sys.modules)
    if not is_used:
        raise RuntimeError("this build of Python keeps its table of modules elsewhere")
    return memoryview(field).cast("B").cast("Q")


class DefaultHash:
    """Replaces the hash of objects whose class has none of its own, which is otherwise their address."""

    def __init__(self, function: Callable[[object], int]) -> None:
        self._callback = _HashFunction(function)
        self._pointer = ctypes.cast(self._callback, ctypes.c_void_p).value

    def give_to_new_classes(self) -> None:
        """A new class takes its slot from the descriptor ``object.__hash__``."""
        descriptor = vars(object)["__hash__"]
        field = _field(address_of(descriptor), type(descriptor).__basicsize__, _ADDRESS_HASH)
        if field is None:
            raise RuntimeError("this build of Python has another layout of descriptors")
        field.value = self._pointer

    def give_to(self, class_: type) -> None:
        """For a class that exists. An instance that is in a set by then must keep its hash."""
        ctypes.c_void_p.from_address(address_of(class_) + _HASH_OFFSET).value = self._pointer


class DictionaryWatcher:
    """Before a key changes, it calls the function with the dictionary's address, the key, and any new value."""

    def __init__(self, function: Callable[..., None]) -> None:
        def report(event: int, address: int, key: int, value: int | None) -> int:
            if event <= _KEY_DELETED:
                function(address, *(ctypes.cast(one, ctypes.py_object).value for one in (key, value) if one))
            return 0

        self._callback = _WatchFunction(report)
        self._number = _api.PyDict_AddWatcher(self._callback)

    def watch(self, dictionary: dict[str, Any]) -> None:
        _api.PyDict_Watch(self._number, ctypes.py_object(dictionary))


def attributes_of(class_: type) -> dict[str, Any]:
    """The dictionary behind its read-only ``__dict__``."""
    attributes: dict[str, Any] = gc.get_referents(vars(class_))[0]
    return attributes


def set_class_attribute(class_: type, name: str, value: object) -> None:
    """It also works for a class that is written in C."""
    attributes_of(class_)[name] = value
    _api.PyType_Modified(ctypes.py_object(class_))
