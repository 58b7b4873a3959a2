"""Arguments and results as plans and records hold them: None, booleans, numbers, strings, lists and dicts.

An argument must come back exactly, so ``encode`` tags every other type: ``{"<decimal>": "1.50"}``. A result is only
compared, so ``plain`` reduces it to what a JSON interface would return.
"""

import dataclasses
import importlib
import math
import sys
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Set, ValuesView
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from functools import lru_cache, reduce
from typing import Any
from uuid import UUID

import msgspec

from harness.host.trust import admit
from harness.systems.own_code.introspection import signature
from harness.workloads.specified.declarations import ANY

RAISED = "<raised>"
"""``{RAISED: class name}`` is the result of an operation that ended with an expected error."""
INTEGERS = range(-(2**63), 2**63)
"""What a record can hold as a number."""
SEQUENCES = (list, tuple, deque, range, ValuesView)

_AS_TEXT: dict[str, tuple[type, Callable[[Any], str], Callable[[str], Any]]] = {
    "<int>": (int, str, int),
    "<float>": (float, repr, float),
    "<bytes>": (bytes, bytes.hex, bytes.fromhex),
    "<decimal>": (Decimal, str, Decimal),
    "<fraction>": (Fraction, str, Fraction),
    "<uuid>": (UUID, str, UUID),
    "<datetime>": (datetime, datetime.isoformat, datetime.fromisoformat),
    "<date>": (date, date.isoformat, date.fromisoformat),
    "<time>": (time, time.isoformat, time.fromisoformat),
    "<timedelta>": (
        timedelta,
        lambda span: str(span // timedelta(microseconds=1)),
        lambda text: timedelta(microseconds=int(text)),
    ),
}
_signature = lru_cache(signature)
_COLLECTIONS: dict[str, type] = {"<tuple>": tuple, "<set>": set, "<frozenset>": frozenset}


def _is_simple(value: Any) -> bool:
    type_ = type(value)
    if type_ is int:
        return value in INTEGERS
    if type_ is float:
        return math.isfinite(value)
    return value is None or type_ in (str, bool)


def _fields(value: Any) -> dict[str, Any] | None:
    """The fields of a dataclass, a named tuple, a msgspec struct or a Pydantic model. None for any other value."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if hasattr(type(value), "__attrs_attrs__"):
        return {field.name: getattr(value, field.name) for field in value.__attrs_attrs__}
    for attribute in ("_fields", "__struct_fields__", "model_fields"):
        names = getattr(type(value), attribute, None)
        if names is not None:
            return {name: getattr(value, name) for name in names}
    return None


def init_arguments(class_: Any, fields: dict[str, Any]) -> dict[str, Any]:
    """The fields that the class's constructor takes."""
    if hasattr(class_, "__attrs_attrs__"):
        return {field.alias: fields[field.name] for field in class_.__attrs_attrs__ if field.init}
    if not dataclasses.is_dataclass(class_) and not issubclass(class_, msgspec.Struct):
        return fields
    parameters = _signature(class_).parameters
    return {name: value for name, value in fields.items() if name in parameters}


def encode(value: Any) -> Any:
    """Raises TypeError for a value that could not be restored."""
    type_ = type(value)
    if _is_simple(value):
        return value
    if type_ is list:
        return [encode(item) for item in value]
    if type_ is dict and all(type(key) is str and not key.startswith("<") for key in value):
        return {key: encode(item) for key, item in value.items()}
    if type_ is dict:
        return {"<dict>": [[encode(key), encode(item)] for key, item in value.items()]}
    for tag, (tagged_type, to_text, _) in _AS_TEXT.items():
        if type_ is tagged_type:
            return {tag: to_text(value)}
    for tag, collection in _COLLECTIONS.items():
        if type_ is collection:
            items = [encode(item) for item in value]
            return {tag: items if type_ is tuple else sorted(items, key=repr)}
    if isinstance(value, Enum):
        return {"<enum>": [_class_name(type_), value.name]}
    fields = _fields(value)
    if fields is None:
        raise TypeError(f"a plan cannot store a value of the type {type_.__name__}")
    return {"<object>": [_class_name(type_), encode(fields)]}


def _class_name(class_: type) -> str:
    """``module:Class``. The module of a user's file is named after its content, so it is left out."""
    module = "" if class_.__module__.startswith("_own_") else class_.__module__
    return f"{module}:{class_.__qualname__}"


def _find_class(name: str, owner: type) -> Any:
    """The name may come from somebody else's history, so it must lead to an enumeration or to a class of data."""
    module_name, _, path = name.partition(":")
    if module_name and module_name not in sys.modules:
        admit(f"the module {module_name!r}", "module", module_name)
    module = importlib.import_module(module_name) if module_name else sys.modules[owner.__module__]
    class_: Any = reduce(getattr, path.split("."), module)
    if not isinstance(class_, type) or not (issubclass(class_, Enum) or _holds_data(class_)):
        raise TypeError(f"{name} is neither an enumeration nor a class of data")
    return class_


def _holds_data(class_: type) -> bool:
    """Whether ``_fields`` can read its instances."""
    attributes = ("__dataclass_fields__", "__attrs_attrs__", "_fields", "__struct_fields__", "model_fields")
    return any(hasattr(class_, attribute) for attribute in attributes)


def decode(value: Any, owner: type) -> Any:
    """A new copy of the value that was encoded. ``owner``: the specification, whose file may define its class.

    A history does not keep the order of a dict, so the client and the specification both get its keys sorted.
    """
    if type(value) is list:
        return [decode(item, owner) for item in value]
    if type(value) is not dict:
        return value
    content: Any
    tag, content = next(iter(value.items()), ("", ""))
    if tag in _AS_TEXT:
        _, _, from_text = _AS_TEXT[tag]
        return from_text(content)
    if tag in _COLLECTIONS:
        return _COLLECTIONS[tag](decode(content, owner))
    if tag == "<dict>":
        return dict(decode(content, owner))
    if tag == "<enum>":
        class_name, member = content
        return _find_class(class_name, owner)[member]
    if tag == "<object>":
        class_name, fields = content
        class_ = _find_class(class_name, owner)
        return class_(**init_arguments(class_, decode(fields, owner)))
    return {key: decode(value[key], owner) for key in sorted(value)}


def as_annotated(value: Any, annotation: Any) -> Any:
    """Convert an earlier result, which is plain, to the type of the parameter that takes it, if that is possible."""
    if annotation is None or type(value) is annotation:
        return value
    try:
        return msgspec.convert(value, annotation, strict=False)
    except msgspec.ValidationError, TypeError:
        return value


def plain(value: Any, decimal: Callable[[Decimal], Any] = str) -> Any:
    """Raises TypeError for an object that has no plain form. ``decimal`` converts each ``Decimal``."""
    if _is_simple(value) or value is ANY:
        return value
    if isinstance(value, Enum):
        return plain(value.value)
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value).decode("utf-8", "backslashreplace")
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, Decimal):
        return decimal(value)
    if isinstance(value, int | float | str | Fraction | UUID):
        return _plain_scalar(value)
    if isinstance(value, Mapping):
        return {plain_key(key): plain(item, decimal) for key, item in value.items()}
    if isinstance(value, Set):
        return sorted((plain(item, decimal) for item in value), key=repr)
    if isinstance(value, (*SEQUENCES, Iterator)):
        return [plain(item, decimal) for item in value]
    return plain(fields_of(value), decimal)


def _plain_scalar(value: Any) -> Any:
    for base in (int, float):
        if isinstance(value, base) and _is_simple(base(value)):
            return base(value)
    return str(value)


def plain_key(key: Any) -> str:
    """JSON has only strings as keys."""
    return key if type(key) is str else str(plain(key))


def fields_of(value: Any) -> dict[str, Any]:
    """The public attributes of an object. Raises TypeError if it has none."""
    fields = _fields(value)
    if fields is None:
        fields = {name: item for name, item in getattr(value, "__dict__", {}).items() if not name.startswith("_")}
    if not fields or callable(value):
        raise TypeError(f"a value of the type {type(value).__name__} cannot be compared")
    return fields


def raised(error_name: str) -> dict[str, str]:
    return {RAISED: error_name}


def error_of(result: Any) -> str:
    """The class name of the expected error that this result stands for, or ""."""
    return str(result.get(RAISED, "")) if type(result) is dict else ""


def atoms(value: Any) -> Iterator[str | int]:
    """The strings and integers in a plain or encoded value, including the keys of dicts."""
    if type(value) in (str, int):
        yield value
    elif type(value) is list:
        for item in value:
            yield from atoms(item)
    elif type(value) is dict:
        for key, item in value.items():
            yield key
            yield from atoms(item)
