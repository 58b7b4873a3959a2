"""Flatten nested records, so that every field has a name: ``{"result": {"error": "timeout"}}`` gets ``result.error``.

Nothing is dropped. A map is left unflattened only if it is a value, such as a written document or a bank's balances.
Tagged unions (``{"Put": {…}}``, ``{"Ok": 1}``), argument lists and the steps of transactions are unpacked too.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from harness.histories.events import KNOWN_FUNCTIONS, FunctionNames, strip_invisible
from harness.histories.fields import EVENT_TYPES, REPLIES, ROLES, leaf, normalize_name
from harness.histories.outcomes import is_flag, outcome_of

Record = Mapping[str, Any]

_REQUESTS = frozenset({"input", "request", "args", "arguments", "params", "parameters", "kwargs"})
_TAGGED_FUNCTION_FIELDS = frozenset({"input", "request", *ROLES["f"].split()}) - {"name", "verb", "type"}
"""Fields that may hold the function as the only key of a map."""
_ARGUMENT_LISTS = frozenset(["args", "arguments", "params", "parameters"])


def _names_of(*roles: str) -> frozenset[str]:
    return frozenset(name for role in roles for name in [role, *ROLES[role].split()]) - {"from", "to"}


_REQUEST_PARTS = _names_of("f", "key", "value", "expected", "new", "id")
_DATA = _names_of("key", "value", "expected", "new", "seen", "result") - _REQUESTS - REPLIES
_ERRORS = _names_of("error")
_STATUS = _names_of("ok", "applied", "found") | _ERRORS
_FUNCTION_FIELDS = _names_of("f")
_CONTENTS = frozenset({"value", "val", "v"})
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
    flat = _Flattener(rows, names, given).rows()
    if any(name.startswith("value.") and leaf(name) in ("key", "k") for name in map(str, _field_names(flat))):
        note("the field 'value' is read as a key and its value")
    for name in dict.fromkeys(name for row in flat[:100] for name in row if isinstance(row[name], list)):
        flat = _unpack_steps(flat, name)
    if any(_is_transfer(row) for row in flat):
        flat = [_combine_transfer(row) for row in flat]
    for name in _field_names(flat):
        if leaf(name) in _ARGUMENT_LISTS:
            flat = _unpack_arguments(flat, name, names)
    return flat


def _field_names(rows: Sequence[Record]) -> list[str]:
    """The fields of the first hundred records, in order of appearance."""
    return list(dict.fromkeys(name for row in rows[:100] for name in row))


def _is_tagged_event(row: Record) -> bool:
    """Whether it is ``{"Invoke": {…}}``, as Rust writes an event."""
    if len(row) != 1:
        return False
    ((tag, content),) = row.items()
    return normalize_name(tag) in EVENT_TYPES and isinstance(content, Mapping)


def is_flat(rows: Iterable[Record]) -> bool:
    for row in rows:
        for name, value in row.items():
            if isinstance(value, Mapping):
                return False
            if isinstance(value, list):
                holds_records = value and isinstance(value[0], Mapping)
                if holds_records or normalize_name(name) in _ARGUMENT_LISTS:
                    return False
    return True


def _values_are_requests(rows: Sequence[Record]) -> bool:
    """Whether the field ``value`` always holds a map such as ``{"key": "x", "value": 1}``."""
    has_key = False
    for row in rows:
        value = row.get("value")
        if value is None:
            continue
        if not isinstance(value, Mapping):
            return False
        parts = set(map(normalize_name, value))
        if not parts <= _REQUEST_PARTS:
            return False
        if parts & {"key", "k"}:
            has_key = True
    return has_key


class _Flattener:
    def __init__(self, rows: Sequence[Record], names: FunctionNames, given: Iterable[str]) -> None:
        self.nested = rows
        self.names = names
        self.given = {name for listed in given for name in listed.split("+")}
        """The fields that the user named."""
        self.paths = {name[:at] for name in self.given for at, letter in enumerate(name) if letter == "."}
        """The maps that must be flattened: ``a`` and ``a.b``, if the user named ``a.b.c``."""
        if _values_are_requests(rows):
            self.paths.add("value")
        self.documents: set[frozenset[Any]] = set()
        """The sets of keys of the maps that are written as values."""
        self.registers = False
        """Whether any record is a write, an append or a compare-and-set."""

    def rows(self) -> list[Record]:
        """Flatten the records, requests first: a map in a reply that has the same keys as a written map is a value."""
        flat = [self.flatten(row, "", replies=False) for row in self.nested]
        for row in flat:
            words = [word for name, word in row.items() if isinstance(word, str) and leaf(name) in _FUNCTION_FIELDS]
            if {self.names[word] for word in words} & {"write", "cas", "append"}:
                self.registers = True
                maps = (value for name, value in row.items() if isinstance(value, Mapping) and leaf(name) in _DATA)
                if not _is_completion(row):
                    self.documents.update(map(frozenset, maps))
        return [self.flatten(row, "", replies=True) for row in flat]

    def flatten(self, record: Record, prefix: str, *, replies: bool) -> dict[str, Any]:
        flat: dict[str, Any] = {}
        for name, value in record.items():
            path = prefix + str(name).removeprefix(":")
            if not isinstance(value, Mapping) or (path in self.given and path not in self.paths):
                flat[path] = value
            elif normalize_name(path.partition(".")[0]) in REPLIES:
                flat |= self.reply(path, value) if replies else {path: value}
            elif replies and path == "value" and _is_completion(record) and self.is_envelope(path, value):
                flat |= self.reply("result", value)
            else:
                flat |= self.request(path, value)
        return flat

    def request(self, path: str, inner: Record) -> dict[str, Any]:
        word = leaf(path)
        parts = {normalize_name(part) for part in inner}
        function: Any = next(iter(inner), None)
        if word in _TAGGED_FUNCTION_FIELDS and len(inner) == 1 and self.names[function] in KNOWN_FUNCTIONS:
            arguments = self.flatten({"args": inner[function]}, "", replies=False)
            function_field = "op" if word in _REQUESTS else path
            return {function_field: function} | arguments
        if word in _REQUESTS:
            is_data = word not in ("input", "request") and parts.isdisjoint(_REQUEST_PARTS)
        else:
            wraps_request = word in ("payload", "data") and parts <= _REQUEST_PARTS
            is_data = word in _DATA and not wraps_request
        if (is_data or word in _ERRORS) and path not in self.paths:
            return {path: inner}
        return self.flatten(inner, f"{path}.", replies=False)

    def is_envelope(self, path: str, inner: Record) -> bool:
        """Whether a map in a reply is a wrapper, with fields such as status and value, rather than the value itself."""
        if path in self.paths:
            return True
        if frozenset(inner) in self.documents or inner.keys() == {"tombstone"}:  # what a delete leaves in a register
            return False
        parts = {normalize_name(part) for part in inner}
        return bool(parts & (_STATUS | _CONTENTS)) or (self.registers and not self.documents)

    def reply(self, path: str, inner: Record) -> dict[str, Any]:
        if leaf(path) in _ERRORS and path not in self.paths:
            return {path: inner or None}
        if not self.is_envelope(path, inner):
            return {path: inner}
        named_by_user = path in self.paths or any(f"{path}.{tag}" in self.given for tag in inner)
        if len(inner) == 1 and not named_by_user:
            ((tag, content),) = inner.items()
            variant = self.variant(path, str(tag), content)
            if variant is not None:
                return variant
        return self.flatten(inner, f"{path}.", replies=True)

    def variant(self, path: str, tag: str, content: Any) -> dict[str, Any] | None:
        """Flatten the reply ``{tag: content}`` as a tagged union. None if the tag is an ordinary field."""
        word = normalize_name(tag)
        is_success_flag = tag == "ok" and is_flag(content)
        if word in ("ok", "some") and not is_success_flag:  # {"Ok": 5}
            return self.flatten({path: content}, "", replies=True)
        if word in ("err", "error") and tag[0].isupper():  # {"Err": "timeout"}
            return {f"{path}.{tag}": content or tag}
        if word in _STATUS | _CONTENTS:
            return None
        looks_like_variant = content is None or (tag[:1].isupper() and isinstance(content, Mapping))
        names_failure = outcome_of(tag, self.names.own) not in (None, "ok")
        if names_failure or (looks_like_variant and word not in _DATA | REPLIES):  # {"NotLeader": {"hint": 2}}
            fields = content if isinstance(content, Mapping) else {}
            return {f"{path}.type": tag} | self.flatten(fields, f"{path}.", replies=True)
        return None


def _is_completion(row: Record) -> bool:
    for name, value in row.items():
        if leaf(name) in ("type", "event", "phase") and normalize_name(value) in EVENT_TYPES:
            return EVENT_TYPES[normalize_name(value)] != "invoke"
    return False


def _unpack_steps(rows: list[Record], name: str) -> list[Record]:
    """Steps that are maps, such as ``{"op": "w", "key": 1, "value": 5}``, become ``[w 1 5]``."""
    sample = (step for row in rows[:100] if isinstance(row.get(name), list) for step in row[name])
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
    function = next(iter(step), None)
    if len(step) == 1 and canonical[function] in KNOWN_FUNCTIONS and isinstance(step[function], Mapping):
        step = {"f": function, **step[function]}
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
    return next((name for name in row if leaf(name) in names or leaf(name).removesuffix("account") in names), None)


def _is_transfer(row: Record) -> bool:
    named = any(isinstance(value, str) and normalize_name(value).startswith("transfer") for value in row.values())
    return named and all(_field_named(row, names) for names in _TRANSFER_FIELDS.values())


def _combine_transfer(row: Record) -> Record:
    parts = [_field_named(row, names) for names in _TRANSFER_FIELDS.values()]
    flat = {name: value for name, value in row.items() if name not in parts}
    if _is_transfer(row):
        flat["value"] = {word: row[part] for word, part in zip(_TRANSFER_FIELDS, parts, strict=True) if part}
    return flat


def _unpack_arguments(rows: list[Record], name: str, names: FunctionNames) -> list[Record]:
    """Replace the argument list in field ``name`` by ``key`` and ``value``.
    One surplus first argument is taken as the key."""
    fields = {leaf(field): field for field in rows[0]}
    function = next((fields[word] for word in ROLES["f"].split() if word in fields), None)
    if function is None or not all(isinstance(row.get(name), (list, type(None))) for row in rows):
        return rows
    calls = [(names[strip_invisible(row.get(function))], row[name]) for row in rows if row.get(name) is not None]
    if any(f not in _ARGUMENT_COUNT for f, _ in calls):
        return rows
    extra_counts = {len(given) - _ARGUMENT_COUNT[f] for f, given in calls}
    if extra_counts not in ({0}, {1}):
        return rows
    flat: list[Record] = []
    for row in rows:
        given = list(row.get(name) or ())
        rest = {field: value for field, value in row.items() if field != name}
        if extra_counts == {1} and given:
            rest["key"] = given.pop(0)
        rest["value"] = given[0] if len(given) == 1 else given or None
        flat.append(rest)
    return flat
