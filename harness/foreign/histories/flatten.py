"""Flatten nested records, so that every field has a name: ``{"result": {"error": "timeout"}}`` gets ``result.error``.

Nothing is dropped. A map is left unflattened only if it is a value, such as a written document or a bank's balances;
``nested_maps`` decides that. This module then converts three notations to the usual ones::

    steps       {"ops": [{"op": "w", "key": 1, "value": 5}]}        ->  {"ops": [["write", 1, 5]]}
    transfers   {"op": "transfer", "src": 1, "to": 2, "amount": 5}  ->  {"op": "transfer", "value": {"from": 1, …}}
    arguments   {"op": "put", "args": ["x", 5]}                     ->  {"op": "put", "key": "x", "value": 5}

Steps and arguments are converted in all records or, if one does not fit, in none. ``leaf`` is the last part of a
dotted name, and ``names[word]`` is the canonical name of a function.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from harness.foreign.histories.events import KNOWN_FUNCTIONS, FunctionNames, LiteralNames, strip_invisible
from harness.foreign.histories.fields import EVENT_TYPES, ROLES, leaf, normalize_name
from harness.foreign.histories.nested_maps import MapFlattener, Record

_ARGUMENT_LISTS = frozenset(["args", "arguments", "params", "parameters"])
_SAMPLE_RECORDS = 100
"""The notation is inferred from this many records."""
_TRANSFER_FIELDS = {
    "from": ("from", "source", "src", "sender", "debit"),
    "to": ("to", "target", "dest", "destination", "receiver", "credit"),
    "amount": ("amount",),
}
_ARGUMENT_COUNT = {"read": 0, "delete": 0, "dequeue": 0, "write": 1, "append": 1, "add": 1, "enqueue": 1, "cas": 2}
"""How many arguments functions take, besides the key."""


def flatten_records(
    rows: Sequence[Record], names: FunctionNames, note: Callable[[str], None], given: Iterable[str] = ()
) -> list[Record]:
    """Flatten the records. The fields in ``given`` were named by the user, and are not flattened."""
    if all(map(_is_tagged_event, rows)):
        rows = [{"type": name, **inner} for row in rows for name, inner in row.items()]
    is_literal = isinstance(names, LiteralNames)
    if is_literal:
        names = FunctionNames(names.own)  # known functions still reveal the structure of a record
    flat = MapFlattener(rows, names, given, keep_data=is_literal).flatten()
    if any(name.startswith("value.") and leaf(name) in ("key", "k") for name in map(str, _field_names(flat))):
        note("the field 'value' is read as a key and its value")
    list_fields = [name for row in flat[:_SAMPLE_RECORDS] for name in row if isinstance(row[name], list)]
    if not is_literal:
        for name in dict.fromkeys(list_fields):
            flat = _unpack_steps(flat, name)
    if any(_is_transfer(row) for row in flat):
        flat = [_combine_transfer(row) for row in flat]
    for name in _field_names(flat):
        if leaf(name) in _ARGUMENT_LISTS:
            flat = _unpack_arguments(flat, name, names)
    return flat


def _field_names(rows: Sequence[Record]) -> list[str]:
    """The fields of the first records, in order of appearance."""
    return list(dict.fromkeys(name for row in rows[:_SAMPLE_RECORDS] for name in row))


def _is_tagged_event(row: Record) -> bool:
    """Whether it is ``{"Invoke": {…}}``, as Rust writes an event."""
    if len(row) != 1:
        return False
    ((tag, content),) = row.items()
    return normalize_name(tag) in EVENT_TYPES and isinstance(content, Mapping)


def is_flat(rows: Iterable[Record]) -> bool:
    """Whether the records have no nested maps and no argument lists."""
    for row in rows:
        for name, value in row.items():
            if isinstance(value, Mapping):
                return False
            if isinstance(value, list):
                holds_records = value and isinstance(value[0], Mapping)
                if holds_records or normalize_name(name) in _ARGUMENT_LISTS:
                    return False
    return True


def _unpack_steps(rows: list[Record], name: str) -> list[Record]:
    """Steps that are maps, such as ``{"op": "w", "key": 1, "value": 5}``, become ``[w 1 5]``."""
    sample = (step for row in rows[:_SAMPLE_RECORDS] if isinstance(row.get(name), list) for step in row[name])
    if not any(isinstance(step, Mapping) for step in sample):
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
    """Convert a map to ``[f key value]``. Returns None if it is not a transaction step."""
    if not isinstance(step, Mapping):
        return None
    canonical = FunctionNames()
    if len(step) == 1:
        ((tag, content),) = step.items()
        if canonical[tag] in KNOWN_FUNCTIONS and isinstance(content, Mapping):  # {"Read": {"key": 1}}
            step = {"f": tag, **content}
    words = {normalize_name(name): name for name in step}

    def field_for(role: str, *extra_spellings: str) -> Any:
        spellings = [role, *ROLES[role].split(), *extra_spellings]
        return next((words[word] for word in spellings if word in words), None)

    f_field = field_for("f", "t", "type")
    key_field = field_for("key", "x")
    value_field = field_for("value", "version", "result")
    if f_field is None or key_field is None:
        return None
    function = canonical[step[f_field]]
    if function not in ("read", "write", "append"):
        return None
    value = None if value_field is None else step[value_field]
    return [function, step[key_field], value]


def _field_named(row: Record, names: tuple[str, ...]) -> str | None:
    """The first field with one of these names. ``from_account`` counts as ``from``."""
    return next((name for name in row if leaf(name) in names or leaf(name).removesuffix("account") in names), None)


def _is_transfer(row: Record) -> bool:
    named = any(isinstance(value, str) and normalize_name(value).startswith("transfer") for value in row.values())
    return named and all(_field_named(row, names) for names in _TRANSFER_FIELDS.values())


def _combine_transfer(row: Record) -> Record:
    """Replace the fields for source, target and amount by one value, ``{"from": …, "to": …, "amount": …}``."""
    parts = [_field_named(row, names) for names in _TRANSFER_FIELDS.values()]
    flat = {name: value for name, value in row.items() if name not in parts}
    if _is_transfer(row):
        flat["value"] = {word: row[part] for word, part in zip(_TRANSFER_FIELDS, parts, strict=True) if part}
    return flat


def _unpack_arguments(rows: list[Record], name: str, names: FunctionNames) -> list[Record]:
    """Replace the argument list in field ``name`` by ``key`` and ``value``.

    One surplus first argument is taken as the key.
    """
    fields = {leaf(field): field for field in rows[0]}
    function_field = next((fields[word] for word in ROLES["f"].split() if word in fields), None)
    if function_field is None or not all(isinstance(row.get(name), (list, type(None))) for row in rows):
        return rows
    calls = [(names[strip_invisible(row.get(function_field))], row[name]) for row in rows if row.get(name) is not None]
    if any(f not in _ARGUMENT_COUNT for f, _ in calls):
        return rows
    extra_counts = {len(arguments) - _ARGUMENT_COUNT[f] for f, arguments in calls}
    all_have_keys = extra_counts == {1}
    none_has_key = extra_counts == {0}
    if not (all_have_keys or none_has_key):
        return rows
    flat: list[Record] = []
    for row in rows:
        arguments = list(row.get(name) or ())
        rest = {field: value for field, value in row.items() if field != name}
        if all_have_keys and arguments:
            rest["key"] = arguments.pop(0)
        rest["value"] = arguments[0] if len(arguments) == 1 else arguments or None
        flat.append(rest)
    return flat
