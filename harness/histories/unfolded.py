"""Records that hold what was asked in a record of its own: ``"args": {"key": "x", "value": 1}``, ``"args": ["x", 1]``,
``"op": {"Put": {…}}``, or an answer such as ``{"Ok": 1}``. They are laid out flat, so that their fields can be told by name.

What stands in ``value`` may as well be the value itself (a document that was written). It is taken apart only if it holds
nothing but the names of a key, a value and the like, and a note tells it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from harness.histories.events import KNOWN_FUNCTIONS, FunctionNames, tidy
from harness.histories.fields import EVENT_TYPES, ROLES, plain

Record = Mapping[str, Any]

_QUESTIONS = frozenset({"input", "request", "args", "arguments", "params", "parameters", "payload", "kwargs"})
_FUNCTIONS = frozenset({"input", "request", *ROLES["f"].split()}) - {"name", "verb", "type"}
"""Fields that may hold the function as the only name of a map."""
_LISTS = frozenset(["args", "arguments", "params", "parameters"])
_ANSWERS = frozenset(["output", "response", "result", "reply", "resp", "answer"])
_PARTS = frozenset(
    name for role in ("f", "key", "value", "expected", "new", "id") for name in [role, *ROLES[role].split()]
) - {"from", "to"}
_CONTENTS = frozenset(["value", "val", "v", "result", "ok", "some", "found"])
"""How the only field of an answer may be called."""
_BESIDE = frozenset(["ok", "success", "error", "err", "seen", "applied"])
"""What may stand in an answer beside its value."""
_ENDS = (("from", "source", "src", "sender", "debit"), ("to", "target", "dest", "destination", "receiver", "credit"))
_ASKED = {"read": 0, "delete": 0, "dequeue": 0, "write": 1, "append": 1, "add": 1, "enqueue": 1, "cas": 2}
"""How many arguments functions take, besides the key."""


def unfolded(rows: Sequence[Record], names: FunctionNames, note: Callable[[str], None]) -> list[Record]:
    """The same records, laid out flat. Records that are flat stay as they are."""
    if all(map(_is_enumerated, rows)):
        rows = [{"type": name, **inner} for row in rows for name, inner in row.items()]
    flat = [_answered(_asked(row)) for row in rows]
    for name in dict.fromkeys(name for row in flat[:100] for name in row if isinstance(row[name], list)):
        flat = _transactions(flat, name)
    if any("value" in row and isinstance(row["value"], Mapping) for row in flat):
        flat = _values(flat, note)
    if any(_transfers(row) for row in flat):
        flat = [_transfer(row) for row in flat]
    for name in dict.fromkeys(name for row in flat[:100] for name in row if plain(name) in _LISTS):
        flat = _arguments(flat, name, names)
    return flat


def _is_enumerated(row: Record) -> bool:
    """Whether it is ``{"Invoke": {…}}``, as Rust writes an event."""
    return len(row) == 1 and all(
        plain(name) in EVENT_TYPES and isinstance(inner, Mapping) for name, inner in row.items()
    )


def is_flat(rows: Iterable[Record]) -> bool:
    """Whether nothing in these records could be laid out."""
    return not any(
        isinstance(value, Mapping)
        or (isinstance(value, list) and (plain(name) in _LISTS or (value and isinstance(value[0], Mapping))))
        for row in rows
        for name, value in row.items()
    )


def _asked(row: Record) -> Record:
    for name, inner in row.items():
        if not isinstance(inner, Mapping):
            continue
        word = plain(name)
        if word in _FUNCTIONS and len(inner) == 1 and _is_function(function := next(iter(inner))):
            return _asked({**row, name: function, "args": inner[function]})
        if word in _QUESTIONS or word in _FUNCTIONS:
            if word not in ("input", "request") and not {plain(part) for part in inner} <= _PARTS:
                continue  # of a transfer, or what else a function takes
            flat = {**row, **{part: value for part, value in inner.items() if part == name or part not in row}}
            if name not in inner:
                del flat[name]
            return flat
    return row


def _is_function(word: Any) -> bool:
    return FunctionNames()[word] in KNOWN_FUNCTIONS


def _answered(row: Record) -> Record:
    name = next((name for name in row if plain(name) in _ANSWERS and isinstance(row[name], Mapping)), None)
    if name is None:
        return row
    found: Record = row[name]
    words = {plain(part): part for part in found}
    flat = dict(row)
    if len(found) == 1 and words.keys() <= {"err", "error"}:
        flat[name] = None
        return {**flat, **found}
    content = next((words[word] for word in words if word in _CONTENTS - {"ok"}), words.get("ok"))
    if content is None or not words.keys() <= _CONTENTS | _BESIDE | _PARTS:
        return row
    flat[name] = found[content]
    return {**{part: value for part, value in found.items() if plain(part) in _BESIDE and part != content}, **flat}


def _values(rows: list[Record], note: Callable[[str], None]) -> list[Record]:
    """Take ``value`` apart if it is always a map of a key, a value and the like, also where a read is asked for."""
    held = [row["value"] for row in rows if row.get("value") is not None]
    if not all(isinstance(value, Mapping) and {plain(part) for part in value} <= _PARTS for value in held):
        return rows
    if not any({plain(part) for part in value} & {"key", "k"} for value in held):
        return rows
    note("what stands in 'value' is read as a key and its value")
    return [
        {**{name: value for name, value in row.items() if name != "value"}, **row["value"]} if row.get("value") else row
        for row in rows
    ]


def _transactions(rows: list[Record], name: str) -> list[Record]:
    """Steps that are maps, such as ``{"op": "w", "key": 1, "value": 5}``, become ``[w 1 5]``."""
    if not any(
        isinstance(step, Mapping) for row in rows[:100] if isinstance(row.get(name), list) for step in row[name]
    ):
        return rows
    flat: list[Record] = []
    for row in rows:
        if not isinstance(row.get(name), (list, type(None))):
            return rows
        steps = [_step(step) for step in row.get(name) or ()]
        if None in steps:
            return rows
        flat.append({**row, name: steps} if name in row else row)
    return flat


def _step(step: Any) -> list[Any] | None:
    """``[f key value]``; None: it is no step."""
    if not isinstance(step, Mapping):
        return None
    if len(step) == 1 and _is_function(function := next(iter(step))) and isinstance(step[function], Mapping):
        step = {"f": function, **step[function]}
    words = {plain(name): name for name in step}
    found = []
    for more, role in (("t type", "f"), ("x", "key"), ("version result", "value")):
        at = next((words[word] for word in [role, *ROLES[role].split(), *more.split()] if word in words), None)
        if at is None and role != "value":
            return None
        found.append(None if at is None else step[at])
    function = FunctionNames()[found[0]]
    return [function, *found[1:]] if function in _STEPS else None


_STEPS = ("read", "write", "append")


def _end(row: Record, names: tuple[str, ...]) -> str | None:
    return next((name for name in row if plain(name) in names or plain(name).removesuffix("account") in names), None)


def _transfers(row: Record) -> bool:
    return any(isinstance(value, str) and plain(value).startswith("transfer") for value in row.values()) and all(
        _end(row, names) for names in (*_ENDS, ("amount",))
    )


def _transfer(row: Record) -> Record:
    """``from``, ``to`` and ``amount`` are one value, that of a transfer."""
    parts = [_end(row, names) for names in (*_ENDS, ("amount",))]
    flat = {name: value for name, value in row.items() if name not in parts}
    if _transfers(row):
        flat["value"] = {word: row[part] for word, part in zip(("from", "to", "amount"), parts, strict=True) if part}
    return flat


def _arguments(rows: list[Record], name: str, names: FunctionNames) -> list[Record]:
    """Arguments in a list: the key first, if no other field holds it, then what the function takes."""
    fields = {plain(field): field for field in rows[0]}
    function = next((fields[word] for word in ROLES["f"].split() if word in fields), None)
    if function is None or not all(isinstance(row.get(name), (list, type(None))) for row in rows):
        return rows
    more = set()
    for row in rows:
        takes = _ASKED.get(names[tidy(row.get(function))])
        if takes is None:
            return rows
        if row.get(name) is not None:
            more.add(len(row[name]) - takes)
    if not more <= {0, 1} or len(more) != 1:
        return rows
    keyed = more == {1}
    flat: list[Record] = []
    for row in rows:
        given = list(row.get(name) or ())
        rest = {field: value for field, value in row.items() if field != name}
        if keyed and given:
            rest["key"] = given.pop(0)
        rest["value"] = given[0] if len(given) == 1 else given or None
        flat.append(rest)
    return flat
