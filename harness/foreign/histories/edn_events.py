"""Convert one parsed EDN map (a *form*) into an event.

These dialects are understood::

    plain          {:type :ok, :f :read, :value 3, :process 0}
    key field      {:type :ok, :f :read, :key :x, :value 3, :process 0}
    key in value   {:type :ok, :f :cas, :value {:key :x, :expected 1, :new 2}, :process 0}
    transaction    {:type :ok, :value [[:append :x 1]], :process 0}        (:f is optional)
    nemesis        {:type :info, :f :start, :process :nemesis}

Two others are left to the general reader in ``records``, which infers what each field means::

    custom fields     {:type :ok, :f :read, :result 3, :process 0}         (raises NeedsGeneralReader)
    whole operation   {:f :read, :value 3, :start 10, :end 20}             (``is_event`` is false)
"""

import re
from collections.abc import Iterator
from typing import Any

from harness.checkers.linearizability.history import Truth
from harness.checkers.linearizability.models.fields import is_map
from harness.checkers.linearizability.registers import is_transaction
from harness.foreign.histories import edn
from harness.foreign.histories.events import NEMESIS, NEMESIS_NAMES, TYPES, Event, NeedsGeneralReader
from harness.foreign.histories.fields import ROLE_BY_NAME, is_context, normalize_name
from harness.foreign.histories.pairing import Block
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.unknown_fields import fills_empty_read

FIELDS = (":type", ":f", ":value", ":process", ":time", ":index")
"""The fields that are read from each event, besides the one that holds the key."""
_WHOLE_OPERATION_FIELDS = {":start", ":call", ":end", ":return"}
_REPLY_ROLES = ("result", "ok", "applied", "found", "seen")
"""The roles that hold an outcome. A *role* is what a field means, whatever its name; see ``fields.py``."""
_OTHER_FIELD = re.compile(
    rb":(?!(?:type|f|value|process|time|index|key|invoke|ok|read|write|cas|txn(?! +[\[(])|append|r|w)[ ,])"
    rb"[\w?./-]+[ \t]+(?:false|(?=(?P<nested>[\[(][^\[\]()\n]{0,80}[\[(])))?"
)
"""Any keyword but the usual ones. A following ``false`` is included, because it may report a failure.

The group ``nested`` matches if a vector of vectors follows, which may be a transaction.
"""


def is_event(form: dict[str, Any]) -> bool:
    """Whether a map has the field names of a Jepsen event. The values are not validated."""
    if ":type" in form:
        return str(form[":type"]).removeprefix(":").lower() in TYPES or ":f" in form
    if ":process" in form:
        return True
    return ":f" in form and _WHOLE_OPERATION_FIELDS.isdisjoint(form)


def to_event(form: dict[str, Any], line: int, place: int, key: str, task: ReadTask) -> Event | None:
    """The map as an event; None if it belongs to neither a client nor the nemesis.

    ``place``: the map's position in the file, for messages. ``key``: the keyword that holds the key.
    """
    process = form.get(":process")
    time = _integer_field(form, ":time")
    index = _integer_field(form, ":index")
    if not isinstance(process, int):
        if process is None and ":type" not in form:
            raise task.error(line, f"operation {place}: a map without :type and :process")
        process = normalize_process(process)
        if process == NEMESIS:
            return Event("info", NEMESIS, str(form.get(":f")), None, line, time, index=index)
        if process is None and ":f" not in form and not is_transaction(form.get(":value")):
            return None
    value = edn.freeze_map(form.get(":value"))
    f = form.get(":f") or (":txn" if is_transaction(value) else None)
    if f is None or ":type" not in form:
        missing = ":f" if ":type" in form else ":type"
        raise task.error(line, f"operation {place}: the map has no {missing}")
    type_ = str(form[":type"]).removeprefix(":").lower()
    if type_ not in TYPES:
        raise task.error(line, f"unknown type {form[':type']!r}; expected one of {', '.join(TYPES)}")
    if type_ == "ok":
        _check_other_fields(form, task)
    error = type_ == "fail" and form.get(":error") is not None
    if form.get(key) is None and not task.is_literal:
        event_key, value = _split_key_and_value(value)
    else:
        event_key = edn.freeze_map(form.get(key))
    return Event(type_, process, task.names[f], value, line, time, event_key, error=error, index=index)


def key_keyword(task: ReadTask) -> str:
    return f":{task.key_field or 'key'}"


def normalize_process(value: Any) -> Any:
    if value in NEMESIS_NAMES:
        return NEMESIS
    return int(value) if isinstance(value, str) and value.isdecimal() else value


def _split_key_and_value(value: Any) -> tuple[Any, Any]:
    """Return (key, value) for the "key in value" dialect, and (None, value) for any other value.

    ``{:key x, :value 1}`` gives (x, 1), ``{:key x, :expected 1, :new 2}`` gives (x, (1, 2)), and ``{:value 1}`` gives
    (None, 1).
    """
    if not is_map(value):
        return None, value
    parts = {ROLE_BY_NAME.get(normalize_name(name)): inner for name, inner in value if isinstance(name, str)}
    all_understood = len(parts) == len(value) and parts.keys() <= {"key", "value", "expected", "new"}
    is_wrapper = "key" in parts or parts.keys() == {"value"}
    if not (all_understood and is_wrapper):
        return None, value  # the map itself is the data
    if "expected" in parts:
        return parts.get("key"), (parts["expected"], parts.get("new", parts.get("value")))
    return parts.get("key"), parts.get("value", parts.get("new"))


def _integer_field(form: dict[str, Any], name: str) -> int | None:
    value = form.get(name)
    return value if type(value) is int else None


def _check_other_fields(form: dict[Any, Any], task: ReadTask) -> None:
    """Raise NeedsGeneralReader if a successful completion has a custom field that may hold a result or status.

    Jepsen's checkers would ignore such a field. If one map is not enough to decide, the field is added to
    ``task.skipped_fields``, for ``check_empty_reads``.
    """
    for name, value in form.items():
        if name in FIELDS or name == ":key":
            continue
        if fills_empty_read(value, form.get(":value")):
            raise NeedsGeneralReader
        if is_context(name):
            continue
        role = ROLE_BY_NAME.get(normalize_name(name))
        if value is Truth.FALSE or ":value" not in form or role in _REPLY_ROLES:
            raise NeedsGeneralReader
        if role in (None, "value") and name != key_keyword(task):
            task.skipped_fields.add(name)


def check_other_fields_in(chunk: bytes, task: ReadTask) -> None:
    """Like ``_check_other_fields``, for a chunk of text that the fast paths in ``edn_lines`` are about to read.

    One line is parsed for each unusual keyword. A later line with that keyword can differ in two ways: its value is
    ``false``, which counts as another keyword here, or it lacks ``:value``. The fast paths pass a line without
    ``:value`` to ``to_event``, which checks it. Every line that may hold a second transaction is parsed, because
    the two differ only where a read has found something.
    """
    tried = set()
    parsed_until = 0
    for keyword in _OTHER_FIELD.finditer(chunk):
        if keyword.start() < parsed_until:
            continue
        line_start = chunk.rfind(b"\n", 0, keyword.start()) + 1
        line_end = chunk.find(b"\n", keyword.end()) + 1 or len(chunk)
        line = chunk[line_start:line_end]
        if b":ok" in line and (keyword["nested"] or keyword[0] not in tried):
            tried.add(keyword[0])
            parsed_until = line_end
            for form in edn.maps_on_line(line.decode(errors="replace")) or ():
                _check_other_fields(form, task)


def check_empty_reads(blocks: Iterator[Block], task: ReadTask) -> Iterator[Block]:
    """Pass the blocks on. At their end, raise NeedsGeneralReader if reads may have their value in a skipped field.

    A client that returns ``(assoc op :val 3)`` leaves the ``:value nil`` of the invocation in place. Harmless fields
    are common too, so this applies only if no read has a value, or if the field is named like one.
    """
    reads = empty_reads = 0
    for block in blocks:
        if task.skipped_fields:
            values = [event.value for event in block.events if event.type == "ok" and event.f in ("read", "dequeue")]
            reads += len(values)
            empty_reads += sum(map(_is_empty, values))
        yield block
    named_like_value = any(ROLE_BY_NAME.get(normalize_name(name)) == "value" for name in task.skipped_fields)
    if empty_reads and (empty_reads == reads or named_like_value):
        raise NeedsGeneralReader


def _is_empty(value: Any) -> bool:
    """Whether the value is ``nil`` or ``[key nil]``."""
    return value is None or (isinstance(value, tuple) and len(value) == 2 and value[1] is None)
