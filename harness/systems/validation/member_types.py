"""Compares each attribute of a user's ``System`` or ``Consensus`` with its annotation."""

import math
import numbers
import os
import re
import typing
from collections.abc import Collection, Iterator, Mapping
from functools import cache
from types import NoneType, UnionType
from typing import Any, ClassVar

from harness.system_kind import base_class_of, prints_log
from harness.systems.loading.hooks import roles_of
from harness.systems.printed_log import LOG_MEMBERS
from harness.systems.system import System
from harness.text.abridging import shortened

_CHECKED_BY_HOOKS = ("cluster_sizes", "roles", "trusted", "image", "services", "workload", "consistency")
"""See ``member_checks.py``."""
_CHECKED_WITH_CONTENT = (
    *("quorum_sizes", "agreement", "never_decreases", "never_decreases_until_restart", "log_events", "undoes"),
    *("checkers", "settings", "storage_promises", "corruptions", "start_date", "restarts", "max_down"),
)
"""The checks of their contents give better advice."""
_MAY_BE_ONE_STRING = ("client_roles", "shared_directories", "excluded_faults", "actions")
_MAY_BE_NONE = ("bug_line", "version_command", "minimum_versions")
_MUST_BE_POSITIVE = ("nodes", "max_rate", "operation_timeout_s")
_MAX_SHOWN_CHARACTERS = 60
_WORDS = {bool: "True or False", int: "a whole number", float: "a number", str: "a string", NoneType: "None"}


@cache
def annotations_of(base: type[System]) -> dict[str, Any]:
    """The name of each attribute that a system file may set -> its type."""
    hints = {name: hint for name, hint in typing.get_type_hints(base).items() if name[0] != "_" and name != "chosen"}
    return {
        name: typing.get_args(hint)[0] if typing.get_origin(hint) is ClassVar else hint for name, hint in hints.items()
    }


def unusable_values(system: System) -> Iterator[str]:
    """Yield an error message for each attribute whose value the harness cannot use."""
    for name, value, hint in _attributes(system):
        if not _fits(value, hint) and not _is_short_form(name, value, hint):
            yield _mismatch(system, name, value, hint)
        elif hint in (int, float) and (wanted := _missed_range(name, value)):
            yield f"{name} must be {wanted}, not {value!r}"


def _attributes(system: System) -> Iterator[tuple[str, Any, Any]]:
    for name, hint in annotations_of(base_class_of(system)).items():
        is_replaced = name == "nodes" and roles_of(system)
        is_helper = name in LOG_MEMBERS and not prints_log(system)
        if name not in (*_CHECKED_BY_HOOKS, *_CHECKED_WITH_CONTENT) and not is_replaced and not is_helper:
            yield name, getattr(system, name), hint


def _fits(value: object, hint: Any) -> bool:
    """Any collection counts as a tuple, a path as a string in it, and a whole number as a float."""
    origin, parts = typing.get_origin(hint), typing.get_args(hint)
    if origin is UnionType:
        return any(_fits(value, part) for part in parts)
    if origin is dict:
        return isinstance(value, Mapping) and all(_fits(key, parts[0]) and _fits(value[key], parts[1]) for key in value)
    if origin is tuple:
        return _is_list(value) and all(isinstance(item, os.PathLike) or _fits(item, parts[0]) for item in value)
    if hint in (int, float):
        return isinstance(value, numbers.Integral if hint is int else numbers.Real) and not isinstance(value, bool)
    return isinstance(value, hint)


def _is_list(value: object) -> typing.TypeGuard[Collection[object]]:
    return isinstance(value, Collection) and not isinstance(value, str | bytes)


def _is_short_form(name: str, value: object, hint: Any) -> bool:
    """Whether it is one string for a tuple of them, a number of processors, a compiled pattern, or empty."""
    if isinstance(value, str) and name in _MAY_BE_ONE_STRING:
        return True
    if name == "processors" and isinstance(value, int):
        return True
    if name == "bug_line" and isinstance(value, re.Pattern):
        return isinstance(value.pattern, str)
    if value is None:
        return name in _MAY_BE_NONE
    return typing.get_origin(hint) in (tuple, dict) and _is_list(value) and not value


def _missed_range(name: str, value: float) -> str:
    if name in _MUST_BE_POSITIVE and not value > 0:
        return "above 0"
    if name == "recovery_s" and value < 0:
        return "0 or more"
    if math.isnan(value) or (math.isinf(value) and name != "max_rate"):
        return "a finite number"
    return ""


def _mismatch(system: System, name: str, value: object, hint: Any) -> str:
    shown = "a method" if callable(value) else shortened(repr(value), _MAX_SHOWN_CHARACTERS)
    return f"{name} must be {_in_words(hint)}, not {shown}{_advice(system, name, value, hint)}"


def _in_words(hint: Any) -> str:
    origin, parts = typing.get_origin(hint), typing.get_args(hint)
    if origin is UnionType:
        return " or ".join(map(_in_words, parts))
    if origin is dict:
        return f"a dict from strings to {'strings' if parts[1] is str else f'{parts[1].__name__}s'}"
    if origin is tuple:
        return f"a tuple of {'strings' if parts[0] is str else 'numbers'}"
    return _WORDS[hint]


def _advice(system: System, name: str, value: object, hint: Any) -> str:
    if isinstance(value, str) and tuple[str, ...] in (hint, *typing.get_args(hint)):
        return f"; write {tuple(value.split())!r}"
    if isinstance(value, str) and hint in (int, float) and value.replace(".", "", 1).isdigit():
        return f"; write {value} without quotes"
    default = getattr(base_class_of(system), name)
    return "; leave it out for the default" if default == math.inf else f"; the default is {default!r}"
