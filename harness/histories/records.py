"""Records with names of fields, as JSON, CSV or EDN hold them: events, or whole operations with their call and return."""

from __future__ import annotations

import itertools
import math
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from harness.checkers.linearizability.history import NEVER, UNKNOWN
from harness.histories.events import NEMESIS, NO_CLIENTS, Event, FormatError, frozen, is_transaction
from harness.histories.fields import EVENT_TYPES, Fields, note_unused, plain, told_fields
from harness.histories.pairing import Block
from harness.histories.task import Task
from harness.histories.times import ambiguous_comma, date_scale, scale_of, to_ns
from harness.histories.unfolded import is_flat, unfolded

Row = tuple[Mapping[str, Any], int]
"""A record, and its line."""
LOOK_AT = 5000
"""Records that tell what the fields mean."""
YES = frozenset({"true", "yes", "ok", "success", "succeeded", "successful", "1", "done", "completed", "applied"})
NO = frozenset({"false", "no", "0"})
NOTHING = frozenset({"", "null", "nil", "none", "nan", "undefined", "-", "n/a"})
ENDLESS = frozenset({"inf", "+inf", "infinity", "never"})
"""How a time is written that never came."""
MISSING = frozenset({"notfound", "keynotfound", "nosuchkey", "nokey", "missing", "notexists", "doesnotexist"})
"""Outcomes of operations that ran and found no such key."""
_HTTP = re.compile(r"[1-5]\d\d")
EXAMPLE = "--fields client=WHO,op=WHAT,value=…,start=…,end=…"


def blocks(rows: Iterable[Row], task: Task) -> Iterator[Block]:
    """The events of records; of a whole operation its invocation and its completion stand one behind the other."""
    kept = list(rows)
    if not kept:
        return
    if not is_flat(row for row, _ in kept[:LOOK_AT]):
        flat = unfolded([row for row, _ in kept], task.names, task.note)
        kept = [(row, line) for row, (_, line) in zip(flat, kept, strict=True)]
    fields = fields_of(
        [row for row, _ in (kept if len(kept) <= LOOK_AT else kept[:LOOK_AT] + kept[-100:])], task, kept[0][1]
    )
    _name_numbers(kept, fields, task)
    _expect_answers(kept, fields, task)
    reader = _Reader(fields, task)
    events = reader.operations(kept) if fields.whole_operations else reader.events(kept)
    while some := list(itertools.islice(events, 10_000)):
        yield Block(some)


_NUMBERED = {0: "read", 1: "write", 2: "append"}
"""What Porcupine's example and the labs of MIT 6.5840 mean by the numbers of their functions."""


def _name_numbers(rows: list[Row], fields: Fields, task: Task) -> None:
    """Name functions that are 0, 1 and 2, if 0 asks with no value and answers with one, as it does there."""
    name = fields.names.get("f")
    if name is None or not fields.whole_operations or not {"key", "value", "result"} <= fields.names.keys():
        return
    numbers = {str(row.get(name)) for row, _ in rows}
    spelled = {number: _NUMBERED.get(int(number)) for number in numbers if str(number).isdecimal()}
    if not numbers or len(spelled) < len(numbers) or None in spelled.values() or task.names.own.keys() & numbers:
        return
    reads = [row for row, _ in rows if str(row.get(name)) == "0"]
    if reads and all(row.get(fields.names["value"]) in (None, "") for row in reads):
        for number, function in _NUMBERED.items():
            task.names[number] = task.names[str(number)] = function
        task.note(
            "functions 0, 1 and 2 are read as get, put and append, as in Porcupine's example (--names 0=… names another)"
        )


def _expect_answers(rows: list[Row], fields: Fields, task: Task) -> None:
    """Ask for the field of the answers, if no read has one by those that are known, and another field is filled in for reads
    alone."""
    function, value, result = (fields.names.get(role) for role in ("f", "value", "result"))
    if function is None or "type" in fields.names:
        return
    reads = [(row, line) for row, line in rows if row.get(function) is not None and task.names[row[function]] == "read"]
    others = [row for row, _ in rows if row.get(function) is not None and task.names[row[function]] != "read"]
    if (
        not reads
        or not others
        or any(row.get(name) not in (None, "") for row, _ in reads for name in (value, result) if name)
    ):
        return
    known = set(fields.names.values())
    for name in dict.fromkeys(name for row, _ in reads for name in row if name not in known):
        answered = next((line for row, line in reads if row.get(name) not in (None, "")), None)
        if answered is not None and all(row.get(name) in (None, "") for row in others):
            what = f"no read has an answer; is it in {name!r}? Say it: --fields result={name}"
            raise FormatError(task.path, answered, what)


def fields_of(rows: list[Mapping[str, Any]], task: Task, line: int) -> Fields:
    """What the fields mean. Raises FormatError if that cannot be told."""
    given = dict(task.fields)
    if task.key_field:
        given["key"] = task.key_field
    try:
        fields = told_fields(rows, given)
    except ValueError as error:
        raise FormatError(task.path, line, str(error)) from None
    _expect_types(fields, rows, task, line)
    _expect_moment(fields, task, line)
    has = ", ".join(dict.fromkeys(str(name) for row in rows for name in row))
    if "f" not in fields.names and not _transactions(rows, fields):
        raise FormatError(
            task.path, line, f"no field tells the function (read, write, …); there are {has}; name it: {EXAMPLE}"
        )
    if not fields.whole_operations and "type" not in fields.names:
        what = (
            "call"
            if "ret" in fields.names
            else "return"
            if "call" in fields.names
            else "type (invoke, ok, …), or call and return"
        )
        raise FormatError(
            task.path, line, f"no field tells the {what} of an operation; there are {has}; name it: {EXAMPLE}"
        )
    note_unused(fields, rows, task.note)
    return fields


def _expect_types(fields: Fields, rows: list[Mapping[str, Any]], task: Task, line: int) -> None:
    """Name the value that keeps a field from being the type of events, rather than say that there is none."""
    if "type" in fields.names or fields.whole_operations:
        return
    for name in dict.fromkeys(name for row in rows for name in row if plain(name) in ("type", "event", "eventtype")):
        told = [row.get(name) for row in rows]
        known = [value for value in told if plain(value) in EVENT_TYPES]
        if known:
            odd = next((value for value in told if value not in known), None)
            if odd is None:
                raise FormatError(task.path, line, f"no operation begins: {name!r} is never invoke, call or start")
            what = f"unknown type {odd!r} in the field {name!r}; expected one of invoke, ok, fail, info"
            raise FormatError(task.path, line + told.index(odd), what)


def _expect_moment(fields: Fields, task: Task, line: int) -> None:
    """One time and a duration do not say whether the operation began or ended then."""
    if {"time", "duration"} <= fields.names.keys() and not fields.names.keys() & {"type", "call", "ret"}:
        name = fields.names["time"]
        what = f"did the operation begin or end at {name!r}? Say it: --fields start={name}, or --fields end={name}"
        raise FormatError(task.path, line, what)


def _transactions(rows: list[Mapping[str, Any]], fields: Fields) -> bool:
    name = fields.names.get("value", "")
    return any(is_transaction(frozen(row.get(name))) and row.get(name) for row in rows)


class _Reader:
    def __init__(self, fields: Fields, task: Task) -> None:
        self.fields, self.task = fields, task
        self.nobody = "process" not in fields.names

    def get(self, row: Mapping[str, Any], role: str) -> Any:
        """None also for what a table writes for nothing."""
        name = self.fields.names.get(role)
        return None if name is None else row.get(name)

    def process(self, row: Mapping[str, Any]) -> Any:
        value = self.get(row, "process")
        if value is None and self.nobody:
            value = self.get(row, "id")
        if isinstance(value, str):
            value = value.strip()
            if value.lower() in NO_CLIENTS:
                return NEMESIS
            return int(value) if value.isdecimal() else value or None
        return int(value) if isinstance(value, float) and value.is_integer() else frozen(value)

    def function(self, row: Mapping[str, Any], value: Any) -> str:
        f = self.get(row, "f")
        if f is None or f == "":
            return "txn" if value and is_transaction(value) else ""
        return self.task.names[f]

    def asked(self, row: Mapping[str, Any], f: str) -> Any:
        value = frozen(self.get(row, "value"))
        new = frozen(self.get(row, "new")) if value is None or f == "cas" else None
        if f == "cas" and not isinstance(value, tuple):
            return (frozen(self.get(row, "expected")), value if new is None else new)
        return value if new is None else new

    # -- one record an operation

    def operations(self, rows: list[Row]) -> Iterator[Event]:
        self.task.clock = "time"
        for place, ((row, line), (call, ret)) in enumerate(zip(rows, self.intervals(rows), strict=True)):
            value = frozen(self.get(row, "value"))
            f = self.function(row, value)
            if not f:
                raise FormatError(self.task.path, line, "the record names no function")
            process = self.process(row)
            if process == NEMESIS:
                yield Event("info", NEMESIS, f"start-{f}", None, line, call)
                yield Event("info", NEMESIS, f"stop-{f}", None, line, call if ret is None else ret)
                continue
            process = place if process is None else process
            key = frozen(self.get(row, "key"))
            asked = self.asked(row, f)
            type_, answer, applied, seen = self.outcome(row, f, asked, line)
            yield Event(
                "invoke", process, f, None if f == "read" and not isinstance(asked, tuple) else asked, line, call, key
            )
            if ret is None:
                type_, ret = "info", call
            elif ret < call:
                raise FormatError(self.task.path, line, f"the operation returns ({ret}) before it is called ({call})")
            yield Event(type_, process, f, answer, line, ret, key, applied, seen)

    def intervals(self, rows: list[Row]) -> Iterator[tuple[int, int | None]]:
        """Call and return of each operation, in one unit."""
        units = self.fields.units
        calls, rets, lengths = (self.column(rows, role) for role in ("call", "ret", "duration"))
        moments = [time for times in (calls, rets) for time in times or () if time is not None]
        unit = units.get("call") or units.get("ret")
        scale = scale_of(moments, unit)
        if calls is None or rets is None:
            scale, length_scale = self.units_of_length(moments, lengths or [], unit, scale, rows[0][1])
        self.task.in_ns = unit is not None or scale > 1 or not all(isinstance(time, int) for time in moments)
        for at, (_, line) in enumerate(rows):
            call = None if calls is None or calls[at] is None else self.time(calls[at], scale, line)
            ret = None if rets is None or rets[at] is None else self.time(rets[at], scale, line)
            if lengths is not None and (calls is None or rets is None) and lengths[at] is not None:
                length = self.time(lengths[at], length_scale, line)
                call, ret = (call, call + length) if call is not None else (None if ret is None else ret - length, ret)
            if call is None:
                raise FormatError(self.task.path, line, "the operation has no time of its call")
            never = ret is None or ret >= NEVER or ret in (-scale, -1) or (ret == 0 and call > 0)
            yield call, None if never else ret

    def column(self, rows: list[Row], role: str) -> list[Any] | None:
        if role not in self.fields.names:
            return None
        values = [_nothing(self.get(row, role)) for row, _ in rows]
        values = [None if isinstance(value, str) and value.strip().lower() in ENDLESS else value for value in values]
        doubtful = ambiguous_comma(values)
        if doubtful is not None:
            what = f"{doubtful!r} may be {doubtful.replace(',', '.')} or {doubtful.replace(',', '')}; write it without a comma"
            raise FormatError(self.task.path, rows[values.index(doubtful)][1], what)
        return values

    def units_of_length(
        self, moments: list[Any], lengths: list[Any], unit: int | None, scale: int, line: int
    ) -> tuple[int, int]:
        """What a plain number counts as a moment, and as a duration: they are added up."""
        known = self.fields.units.get("duration")
        if known is None:
            return scale, scale if scale > 1 else scale_of([time for time in lengths if time is not None])
        if unit is None:
            unit = date_scale(moments) or (scale if scale > 1 else None)
        if unit is None and all(isinstance(time, int) for time in moments):
            role = "call" if "call" in self.fields.names else "ret"
            name, spelled = self.fields.names[role], "start" if role == "call" else "end"
            what = f"in which unit is {name!r}? Say it: --fields {spelled}_ms={name} (or s, us, ns)"
            raise FormatError(self.task.path, line, what)
        return unit or scale, known

    def time(self, value: Any, scale: int, line: int) -> int:
        try:
            return to_ns(value, scale)
        except ValueError as error:
            raise FormatError(self.task.path, line, str(error)) from None

    def outcome(self, row: Mapping[str, Any], f: str, asked: Any, line: int) -> tuple[str, Any, bool | None, Any]:
        """The completion: its type, its value, and of a compare-and-set whether it took place and what it found."""
        told = self.get(row, "result")
        has_result = "result" in self.fields.names and told is not None
        answer = (
            frozen(told)
            if has_result or ("result" in self.fields.names and f != "write")
            else frozen(self.get(row, "value"))
        )
        seen = UNKNOWN if self.get(row, "seen") is None else frozen(self.get(row, "seen"))
        applied = _truth(self.get(row, "applied"))
        type_ = self.success(row, f, line)
        if f == "cas":
            if applied is None and has_result:
                applied = _truth(told)
            if type_ == "differed":
                type_, applied = "ok", False
            return type_, asked, applied, seen
        if f in ("write", "add", "enqueue", "append", "delete"):
            length = told if f == "append" and isinstance(told, int) and not isinstance(told, bool) else UNKNOWN
            return type_, asked, None, length
        return type_, answer, None, UNKNOWN

    def success(self, row: Mapping[str, Any], f: str, line: int) -> str:
        """Whether the operation succeeded; ``differed`` is a compare-and-set that found another value."""
        ok, error = _nothing(self.get(row, "ok")), _nothing(self.get(row, "error"))
        if ok is None and "type" in self.fields.names:
            ok = _nothing(self.get(row, "type"))
        word = plain(ok) if ok is not None else ""
        if word in YES or (ok is None and error in (None, False, 0)):
            return "ok"
        if _HTTP.fullmatch(word):
            return self.http(int(word), f)
        if word in MISSING and f in ("read", "delete", "cas"):
            return "differed" if f == "cas" else "ok"
        known = EVENT_TYPES.get(word)
        if known in ("fail", "info", "ok"):
            return str(known)
        if word in NO and self.task.fails == "differed" and f == "cas":
            return "differed"
        if word in NO and self.task.fails == "did-not-happen":
            return "fail"
        if ok is not None and word not in NO and error is None:
            raise FormatError(
                self.task.path, line, f"{ok!r} does not say whether the operation succeeded; expected ok, fail or info"
            )
        self.task.note(
            "an operation that did not succeed counts as one that may have happened (--fails did-not-happen: it did not)"
        )
        return "info"

    def http(self, status: int, f: str) -> str:
        """An answer by HTTP: what failed may have happened, but a read that is answered by 404 found nothing."""
        if status < 300 or (status == 404 and f == "read"):
            return "ok"
        self.task.note("an operation that HTTP answered with an error counts as one that may have happened")
        return "info"

    # -- one record an event

    def events(self, rows: list[Row]) -> Iterator[Event]:
        times = self.column(rows, "time") or [None] * len(rows)
        scale = scale_of((time for time in times if time is not None), self.fields.units.get("time"))
        if self.fields.names.get("time") == "time_ns":
            self.task.clock = "time"
        self.task.in_ns = "time" in self.fields.units or scale > 1 or not all(isinstance(time, int) for time in times)
        last: dict[Any, str] = {}
        for (row, line), time in zip(rows, times, strict=True):
            process = self.process(row)
            told = self.get(row, "type")
            type_ = EVENT_TYPES.get(plain(told)) if told is not None else None
            value = frozen(self.get(row, "value"))
            f = self.function(row, value) or last.get(process, "")
            if process is None and not f and type_ in ("info", None):
                continue  # a mark between phases
            if type_ is None:
                raise FormatError(
                    self.task.path, line, f"unknown type {told!r}; expected one of invoke, ok, fail, info"
                )
            if not f:
                raise FormatError(self.task.path, line, "the event names no function")
            last[process] = f
            at = None if time is None else self.time(time, scale, line)
            index = self.get(row, "index")
            if isinstance(index, str) and index.strip().isdecimal():
                index = int(index)
            applied, seen, error = None, UNKNOWN, False
            if type_ == "invoke":
                value = self.asked(row, f)
            else:
                if _nothing(self.get(row, "result")) is not None:
                    value = frozen(self.get(row, "result"))
                applied = _truth(self.get(row, "applied"))
                if f == "cas" and applied is None:
                    applied = _truth(value)
                    value = None if applied is not None else value
                if self.get(row, "seen") is not None:
                    seen = frozen(self.get(row, "seen"))
                error = _nothing(self.get(row, "error")) not in (None, False)
            yield Event(
                type_,
                process,
                f,
                value,
                line,
                at,
                frozen(self.get(row, "key")),
                applied,
                seen,
                error,
                index if type(index) is int else None,
            )


def _nothing(value: Any) -> Any:
    """None for what a table writes where there is nothing, and for the NaN and Infinity of an operation that never ended."""
    if isinstance(value, float) and not math.isfinite(value):
        return None
    return None if isinstance(value, str) and value.strip().lower() in NOTHING else value


def _truth(value: Any) -> bool | None:
    """``true``, ``"yes"`` and ``"applied"`` are true; None: it says neither."""
    if isinstance(value, bool) or value is None:
        return value
    word = plain(value)
    return (True if word in YES else False if word in NO else None) if type(value) is not int else None
