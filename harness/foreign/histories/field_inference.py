"""Decide which field of a file has which role. ``fields`` lists the roles and their usual names.

The user's ``--fields`` come first. Each other field gets the first role that its name suggests, that is still open,
and that its values fit. For example, ``type`` is the event type if it holds "invoke", but the function if it holds
"put".
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from harness.checkers.linearizability.history import Truth
from harness.foreign.histories.fields import (
    AMBIGUOUS_TIME_NAMES,
    EVENT_TYPES,
    IGNORE,
    REPLIES,
    ROLE_BY_NAME,
    ROLES,
    ROLES_IN_REPLY,
    TIMES,
    Fields,
    leaf,
    normalize_name,
    without_unit,
)
from harness.foreign.histories.times import is_time

_SHARED_ROLES = ("result", "ok", "error", "applied")
"""Roles that several fields can share."""
_FLAGS = frozenset({"ok", "success", "succeeded", "successful", "completedok"})
"""Field names for which 1 clearly means success and 0 failure."""


def infer_fields(rows: Sequence[Mapping[str, Any]], given: Mapping[str, str] | None = None) -> Fields:
    """The roles of the fields of these records, from their names and contents.

    ``given``: role -> name, from ``--fields``. Raises ValueError for a role or a field that does not exist.
    """
    columns = list(dict.fromkeys(name for row in rows for name in row))
    fields = _explicit_fields(columns, given or {})
    explicit_roles = set(fields.names)
    explicit_statuses = {name for role in ("ok", "applied", "seen") for name in fields.all(role)}
    taken = fields.assigned()
    for role, column in _candidates(columns):
        is_first = role not in fields.names
        # A field that holds a status for writes may still hold the value for reads.
        may_also_hold_value = is_first and role in ("result", "value") and column in explicit_statuses
        is_column_free = column not in taken or may_also_hold_value
        is_role_open = is_first or _may_share(role, column, explicit_roles)
        if is_column_free and is_role_open and _fits(role, column, rows):
            taken.add(column)
            fields.assign(role, column)
            _, unit = without_unit(column)
            if role in TIMES and unit is not None:
                fields.units[role] = unit
    _reassign_redundant_return(fields)
    return fields


def _may_share(role: str, column: str, explicit_roles: set[str]) -> bool:
    """Whether the column may get a role that another field already has."""
    if role == "result" and role in explicit_roles:
        return False
    is_nested = "." in str(column)  # each function may have its own: put.key, get.key
    return role in _SHARED_ROLES or (is_nested and role in ("value", "key"))


def _reassign_redundant_return(fields: Fields) -> None:
    """If start and duration already give the end time, a number called ``return`` is rather the result."""
    names = fields.names
    is_redundant = {"call", "ret", "duration"} <= names.keys()
    if is_redundant and "result" not in names and normalize_name(names["ret"]) in AMBIGUOUS_TIME_NAMES:
        names["result"] = names.pop("ret")
        fields.units.pop("ret", None)


def _explicit_fields(columns: list[str], given: Mapping[str, str]) -> Fields:
    """The roles that the user gave, such as ``{"start_ms": "t0", "ignore": "host+debug"}``."""
    fields = Fields(names={}, units={})
    for role_name, listed in given.items():
        role_word, role_unit = without_unit(role_name)
        role = IGNORE if role_name == IGNORE else ROLE_BY_NAME.get(role_word)
        if role is None:
            raise ValueError(
                f"--fields {role_name}={listed}: no such role; the roles are {', '.join([*ROLES, IGNORE])}"
            )
        wanted = [listed] if listed in columns else listed.split("+")
        for column in wanted:
            matches = [name for name in columns if normalize_name(name) == normalize_name(column)][:1]
            if role == IGNORE:
                matches += [name for name in columns if str(name).startswith(f"{column}.")]
            if not matches:
                available = ", ".join(map(str, columns[:40]))
                raise ValueError(f"--fields {role_name}={column}: no such field; the fields are {available}")
            if role == IGNORE:
                fields.more.setdefault(IGNORE, []).extend(matches)
            else:
                fields.assign(role, matches[0])
            _, column_unit = without_unit(matches[0])
            unit = role_unit or column_unit
            if unit is not None:
                fields.units[role] = unit
    return fields


def _candidates(columns: list[str]) -> Iterator[tuple[str, str]]:
    """(role, field) for every name that suggests a role: whole names first, then the last parts of nested ones."""
    whole: dict[str, list[str]] = {}
    in_reply: dict[str, list[str]] = {}
    elsewhere: dict[str, list[str]] = {}
    for name in columns:
        stem, _ = without_unit(name)
        for word in dict.fromkeys((stem, normalize_name(name))):
            whole.setdefault(word, []).append(name)
        outer, dot, _ = str(name).partition(".")
        if dot:
            nested = in_reply if normalize_name(outer) in REPLIES else elsewhere
            nested.setdefault(leaf(name), []).append(name)
    for named, roles in ((whole, ROLES), (in_reply, ROLES_IN_REPLY), (elsewhere, ROLES)):
        for role, spellings in roles.items():
            for spelling in spellings.split():
                yield from ((role, name) for name in named.get(spelling, ()))


def _fits(role: str, column: str, rows: Sequence[Mapping[str, Any]]) -> bool:
    """Whether a column's content fits the role that its name suggests."""
    values = [row[column] for row in rows if row.get(column) not in (None, "")]
    if role == "type":
        words = {normalize_name(value) for value in values}
        return words <= EVENT_TYPES.keys() and any(EVENT_TYPES[word] == "invoke" for word in words)
    if role == "f":
        if normalize_name(column) == "call" and any(map(is_time, values[:100])):
            return False
        return bool(values) and all(isinstance(value, (str, int)) for value in values)
    if role in ("call", "ret", "time"):
        if normalize_name(column) in AMBIGUOUS_TIME_NAMES:
            empty = not values and normalize_name(column) not in ("return", "ret")
            return not empty and all(is_time(value) for value in values[:100])
        return not any(isinstance(value, (bool, Mapping, list, tuple)) for value in values)
    if role in ("found", "seen"):
        are_flags = all(isinstance(value, (bool, Truth)) for value in values)
        if role == "found":
            return are_flags
        return not values or not are_flags
    if role == "ok":
        if leaf(column) not in _FLAGS and any(str(value) in ("0", "1") for value in values):
            return False  # a status of 0 means success to some programs and failure to others
        return not any(isinstance(value, (Mapping, list, tuple)) for value in values)
    return True
