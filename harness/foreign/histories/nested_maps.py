"""Decide which nested maps of a record are structure, to be flattened, and which are data, to be kept whole::

    {"input": {"key": "x"}}                ->  {"input.key": "x"}
    {"op": {"Put": {"key": "x"}}}          ->  {"op": "Put", "args.key": "x"}
    {"result": {"ok": true, "value": 5}}   ->  {"result.ok": true, "result.value": 5}
    {"result": {"Ok": 5}}                  ->  {"result": 5}
    {"result": {"alice": 10, "bob": 20}}       is kept, in the history of a bank

A *path* is such a dotted name, and ``leaf`` its last part. A *reply* is a map under a name such as ``result`` or
``output``. The decision rests on the usual names of fields, which ``fields.ROLES`` lists.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from harness.foreign.histories.events import KNOWN_FUNCTIONS, FunctionNames
from harness.foreign.histories.fields import EVENT_TYPES, REPLIES, ROLES, leaf, normalize_name
from harness.foreign.histories.outcomes import is_flag, outcome_of

Record = Mapping[str, Any]
_REQUESTS = frozenset({"input", "request", "args", "arguments", "params", "parameters", "kwargs"})
_TAGGED_FUNCTION_FIELDS = frozenset({"input", "request", *ROLES["f"].split()}) - {"name", "verb", "type"}
"""Fields that may hold the function as the only key of a map."""


def _names_of(*roles: str) -> frozenset[str]:
    """The usual field names for these roles, without "from" and "to", which a bank transfer has as data."""
    return frozenset(name for role in roles for name in [role, *ROLES[role].split()]) - {"from", "to"}


_REQUEST_PARTS = _names_of("f", "key", "value", "expected", "new", "id")
_DATA = _names_of("key", "value", "expected", "new", "seen", "result") - _REQUESTS - REPLIES
_ERRORS = _names_of("error")
_STATUS = _names_of("ok", "applied", "found") | _ERRORS
_FUNCTION_FIELDS = _names_of("f")
_CONTENTS = frozenset({"value", "val", "v"})


class MapFlattener:
    def __init__(
        self, rows: Sequence[Record], names: FunctionNames, given: Iterable[str], keep_data: bool = False
    ) -> None:
        self.nested = rows
        self.names = names
        self.user_fields = {name for listed in given for name in listed.split("+")}
        """The fields that the user named."""
        self.forced_paths = {name[:at] for name in self.user_fields for at, letter in enumerate(name) if letter == "."}
        """The maps that must be flattened: ``a`` and ``a.b``, if the user named ``a.b.c``."""
        kept_whole = _data_fields(rows) if keep_data else []
        self.user_fields.update(kept_whole)
        if _values_are_requests(rows) and "value" not in kept_whole:
            self.forced_paths.add("value")
        self.written_shapes: set[frozenset[Any]] = set()
        """The sets of keys of the maps that are written as values."""
        self.has_writes = False
        """Whether any record is a write, an append or a compare-and-set."""

    def flatten(self) -> list[Record]:
        """Flatten in two passes, requests first: only what was written shows whether a map in a reply is data."""
        flat = [self._flatten_map(row, prefix="", replies=False) for row in self.nested]
        for row in flat:
            self._learn_from_write(row)
        return [self._flatten_map(row, prefix="", replies=True) for row in flat]

    def _learn_from_write(self, row: Record) -> None:
        words = [word for name, word in row.items() if isinstance(word, str) and leaf(name) in _FUNCTION_FIELDS]
        functions = {self.names[word] for word in words}
        if functions.isdisjoint({"write", "cas", "append"}):
            return
        self.has_writes = True
        if not _is_completion(row):
            maps = (value for name, value in row.items() if isinstance(value, Mapping) and leaf(name) in _DATA)
            self.written_shapes.update(map(frozenset, maps))

    def _flatten_map(self, record: Record, prefix: str, *, replies: bool) -> dict[str, Any]:
        """Flatten the map whose paths begin with ``prefix``. Without ``replies``, replies are left for later."""
        flat: dict[str, Any] = {}
        for name, value in record.items():
            path = prefix + str(name).removeprefix(":")
            is_named_as_whole = path in self.user_fields and path not in self.forced_paths
            if is_named_as_whole or not isinstance(value, Mapping):
                flat[path] = value
            elif _is_in_reply(path):
                flat |= self._flatten_reply(path, value) if replies else {path: value}
            elif replies and path == "value" and _is_completion(record) and self._is_envelope(path, value):
                flat |= self._flatten_reply("result", value)  # {"type": "ok", "value": {"status": 200, "value": 5}}
            else:
                flat |= self._flatten_request(path, value)
        return flat

    def _flatten_request(self, path: str, inner: Record) -> dict[str, Any]:
        """The fields that replace the map ``inner``, which is not part of a reply."""
        word = leaf(path)
        if word in _TAGGED_FUNCTION_FIELDS and len(inner) == 1:
            ((function, arguments),) = inner.items()
            if self.names[function] in KNOWN_FUNCTIONS:  # {"op": {"Put": {"key": "x"}}}
                function_field = "op" if word in _REQUESTS else path
                return {function_field: function, **self._flatten_map({"args": arguments}, prefix="", replies=False)}
        if _is_data(word, inner) and path not in self.forced_paths:
            return {path: inner}
        return self._flatten_map(inner, f"{path}.", replies=False)

    def _is_envelope(self, path: str, inner: Record) -> bool:
        """Whether a map in a reply is a wrapper, with fields such as status and value, rather than the value itself."""
        if path in self.forced_paths:
            return True
        is_tombstone = inner.keys() == {"tombstone"}  # what a delete leaves in a register
        if is_tombstone or frozenset(inner) in self.written_shapes:
            return False
        parts = {normalize_name(part) for part in inner}
        only_scalars_written = self.has_writes and not self.written_shapes  # so no read can return a map
        return bool(parts & (_STATUS | _CONTENTS)) or only_scalars_written

    def _flatten_reply(self, path: str, inner: Record) -> dict[str, Any]:
        """The fields that replace the map ``inner``, which is a reply or part of one."""
        if leaf(path) in _ERRORS and path not in self.forced_paths:
            return {path: inner or None}
        if not self._is_envelope(path, inner):
            return {path: inner}
        named_by_user = path in self.forced_paths or any(f"{path}.{tag}" in self.user_fields for tag in inner)
        if len(inner) == 1 and not named_by_user:
            ((tag, content),) = inner.items()
            variant = self._flatten_variant(path, str(tag), content)
            if variant is not None:
                return variant
        return self._flatten_map(inner, f"{path}.", replies=True)

    def _flatten_variant(self, path: str, tag: str, content: Any) -> dict[str, Any] | None:
        """Flatten the reply ``{tag: content}`` as a tagged union. None if the tag is an ordinary field."""
        word = normalize_name(tag)
        is_success_flag = tag == "ok" and is_flag(content)
        if word in ("ok", "some") and not is_success_flag:  # {"Ok": 5}
            return self._flatten_map({path: content}, prefix="", replies=True)
        if word in ("err", "error") and tag[0].isupper():  # {"Err": "timeout"}
            return {f"{path}.{tag}": content or tag}
        if word in _STATUS | _CONTENTS:
            return None
        looks_like_variant = content is None or (tag[:1].isupper() and isinstance(content, Mapping))
        names_failure = outcome_of(tag, self.names.own) not in (None, "ok")
        if names_failure or (looks_like_variant and word not in _DATA | REPLIES):  # {"NotLeader": {"hint": 2}}
            fields = content if isinstance(content, Mapping) else {}
            return {f"{path}.type": tag} | self._flatten_map(fields, f"{path}.", replies=True)
        return None


def _data_fields(rows: Sequence[Record]) -> list[str]:
    """The fields whose maps a literal reading keeps whole: arguments and results, unless they hold other roles."""
    parts: dict[str, set[str]] = {}
    for row in rows:
        for name, value in row.items():
            if isinstance(value, Mapping):
                parts.setdefault(str(name), set()).update(map(leaf, value))
    outer = {leaf(name) for row in rows for name in row}
    needed: set[str] = set()
    if outer.isdisjoint(_FUNCTION_FIELDS - _REQUESTS - {"type", "call"}):
        needed |= _FUNCTION_FIELDS
    if outer.isdisjoint(_names_of("time", "ret", "duration", "type") - REPLIES):
        needed |= _names_of("time", "ret")
    data = _names_of("result") if needed else _names_of("value", "result")
    return [name for name, inner in parts.items() if leaf(name) in data and inner.isdisjoint(needed)]


def _is_in_reply(path: str) -> bool:
    outermost, _, _ = path.partition(".")
    return normalize_name(outermost) in REPLIES


def _is_data(field: str, inner: Record) -> bool:
    """Whether a map outside a reply is one value. If the name of its field is ambiguous, its keys decide."""
    if field in ("input", "request"):
        return False
    keys = set(map(normalize_name, inner))
    if field in _REQUESTS:  # such as "args": a request if any key suggests one
        return keys.isdisjoint(_REQUEST_PARTS)
    if field in ("payload", "data"):  # a request only if all keys suggest one
        return not keys <= _REQUEST_PARTS
    return field in _DATA or field in _ERRORS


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


def _is_completion(row: Record) -> bool:
    for name, value in row.items():
        if leaf(name) in ("type", "event", "phase") and normalize_name(value) in EVENT_TYPES:
            return EVENT_TYPES[normalize_name(value)] != "invoke"
    return False
