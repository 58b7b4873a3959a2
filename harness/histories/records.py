"""Turn records with named fields (JSON, CSV or EDN) into events. A record is an event or a whole operation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from harness.checkers.linearizability.history import NEVER, UNKNOWN
from harness.histories.certainty import WRITES, Success, expect_certain
from harness.histories.events import NEMESIS, NO_CLIENTS, Event, FormatError, frozen, is_transaction
from harness.histories.fields import EVENT_TYPES, Fields, note_unused, plain, told_fields
from harness.histories.outcomes import Outcome, is_flag, present
from harness.histories.pairing import Block
from harness.histories.replies import NO_ANSWER, Replies, Reply
from harness.histories.task import Task
from harness.histories.times import ambiguous_comma, date_scale, scale_of, to_ns
from harness.histories.unfolded import is_flat, unfolded

Row = tuple[Mapping[str, Any], int]
LOOK_AT = 5000
"""The roles of fields are inferred from this many records, and from every later one that has a new field."""
ENDLESS = frozenset({"inf", "+inf", "infinity", "never"})
"""Ways to write the end of an operation that never ended."""
EXAMPLE = "--fields client=WHO,op=WHAT,value=…,start=…,end=…"


def blocks(rows: Iterable[Row], task: Task) -> Iterator[Block]:
    """The events of the records. Raises FormatError, also if a field of unknown meaning could change the verdict."""
    kept = list(rows)
    if not kept:
        return
    if not is_flat(row for row, _ in kept):
        given = [*task.fields.values(), *filter(None, [task.key_field])]
        flat = unfolded([row for row, _ in kept], task.names, task.note, given)
        kept = [(row, line) for row, (_, line) in zip(flat, kept, strict=True)]
    sample = _sample(kept)
    fields = fields_of(sample, task, kept[0][1])
    _name_numbers(kept, fields, task)
    reader = _Reader(fields, task, kept)
    events = list(reader.operations(kept) if fields.whole_operations else reader.events(kept))
    expect_certain(reader.successes, fields.unknown(sample), fields, task)
    for start in range(0, len(events), 10_000):
        yield Block(events[start : start + 10_000])


def _sample(rows: list[Row]) -> list[Mapping[str, Any]]:
    sample = []
    filled: set[str] = set()
    for at, (row, _) in enumerate(rows):
        new = [name for name in row.keys() - filled if row[name] not in (None, "")]
        if new or at < LOOK_AT or at >= len(rows) - 100:
            filled.update(new)
            sample.append(row)
    return sample


_NUMBERED = {0: "read", 1: "write", 2: "append"}
"""Function numbers in Porcupine's example and the MIT 6.5840 labs."""


def _name_numbers(rows: list[Row], fields: Fields, task: Task) -> None:
    """Apply ``_NUMBERED`` if function 0 takes no value and returns one."""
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
            "functions 0, 1 and 2 are read as get, put and append, as in Porcupine's example (override with --names)"
        )


def fields_of(rows: list[Mapping[str, Any]], task: Task, line: int) -> Fields:
    """The roles of the fields. Raises FormatError if they cannot be inferred."""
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
            task.path,
            line,
            f"no field holds the function (read, write, …); the fields are {has}; specify it: {EXAMPLE}",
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
            task.path, line, f"no field holds the {what} of an operation; the fields are {has}; specify it: {EXAMPLE}"
        )
    note_unused(fields, rows, task.note)
    return fields


def _expect_types(fields: Fields, rows: list[Mapping[str, Any]], task: Task, line: int) -> None:
    """If a bad value disqualifies the type field, report that value rather than a missing field."""
    if "type" in fields.names or fields.whole_operations:
        return
    for name in dict.fromkeys(name for row in rows for name in row if plain(name) in ("type", "event", "eventtype")):
        told = [row.get(name) for row in rows]
        known = [value for value in told if plain(value) in EVENT_TYPES]
        if known:
            odd = next((value for value in told if value not in known), None)
            if odd is None:
                raise FormatError(
                    task.path,
                    line,
                    f"the history has no invocations: the field {name!r} is never invoke, call or start",
                )
            what = f"unknown type {odd!r} in the field {name!r}; expected one of invoke, ok, fail, info"
            raise FormatError(task.path, line + told.index(odd), what)


def _expect_moment(fields: Fields, task: Task, line: int) -> None:
    """One time and a duration do not say whether the operation began or ended then."""
    if {"time", "duration"} <= fields.names.keys() and not fields.names.keys() & {"type", "call", "ret"}:
        name = fields.names["time"]
        what = f"did the operation begin or end at {name!r}? Specify --fields start={name}, or --fields end={name}"
        raise FormatError(task.path, line, what)


def _transactions(rows: list[Mapping[str, Any]], fields: Fields) -> bool:
    name = fields.names.get("value", "")
    return any(is_transaction(frozen(row.get(name))) and row.get(name) for row in rows)


_STATED: dict[str, Outcome] = {"fail": "fail", "info": "info"}


class _Reader:
    def __init__(self, fields: Fields, task: Task, rows: list[Row]) -> None:
        self.fields, self.task = fields, task
        self.get = fields.get
        self.nobody = "process" not in fields.names
        self.successes: list[Success] = []
        functions = [(row, self.function(row, None)) for row, _ in rows]
        written = {self.asked(row, f) for row, f in functions if f in WRITES and not self.completes(row)}
        written |= {self.asked(row, f)[-1] for row, f in functions if f == "cas" and self.asked(row, f)}
        returned = (self.get(row, "result") for row, f in functions if f == "write")
        self.replies = Replies(fields, task, written - {None}, returned)
        results = (frozen(self.get(row, "result")) for row, f in functions if f == "read")
        self.reads_have_results = any(self.replies.is_value(one) for one in results)

    def completes(self, row: Mapping[str, Any]) -> bool:
        return not self.fields.whole_operations and EVENT_TYPES.get(plain(self.get(row, "type"))) != "invoke"

    def answer(self, row: Mapping[str, Any], f: str, reply: Reply) -> Any:
        """The result, or else the value, of a completion."""
        if reply.answer is UNKNOWN:
            return None
        if reply.answer is not None or (f == "read" and self.reads_have_results and self.fields.whole_operations):
            return reply.answer
        if self.fields.whole_operations and f not in ("read", "txn") and "result" in self.fields.names:
            return None
        return frozen(self.get(row, "value"))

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
        if f == "cas" and (not isinstance(value, tuple) or self.get(row, "expected") is not None):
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
            if f == "cas" and not asked:
                raise FormatError(self.task.path, line, "a cas needs the value [expected new]")
            stated = EVENT_TYPES.get(plain(self.get(row, "type")), "ok")
            reply = self.replies.of(row, f, asked, line, "info" if ret is None else _STATED.get(stated, "ok"))
            type_, _, applied, seen = reply
            answer = asked if f in NO_ANSWER else self.answer(row, f, reply)
            if type_ == "ok" and ret is not None:
                self.successes.append(Success(f, asked, answer, {}, row, line))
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
                raise FormatError(self.task.path, line, "the operation has no start time")
            never = ret is None or ret >= NEVER or ret in (-scale, -1) or (ret == 0 and call > 0)
            yield call, None if never else ret

    def column(self, rows: list[Row], role: str) -> list[Any] | None:
        if role not in self.fields.names:
            return None
        values = [present(self.get(row, role)) for row, _ in rows]
        values = [None if isinstance(value, str) and value.strip().lower() in ENDLESS else value for value in values]
        doubtful = ambiguous_comma(values)
        if doubtful is not None:
            what = f"{doubtful!r} may be {doubtful.replace(',', '.')} or {doubtful.replace(',', '')}; write it without a comma"
            raise FormatError(self.task.path, rows[values.index(doubtful)][1], what)
        return values

    def units_of_length(
        self, moments: list[Any], lengths: list[Any], unit: int | None, scale: int, line: int
    ) -> tuple[int, int]:
        """Nanoseconds per unit of a timestamp and of a duration, which are added together."""
        known = self.fields.units.get("duration")
        if known is None:
            return scale, scale if scale > 1 else scale_of([time for time in lengths if time is not None])
        if unit is None:
            unit = date_scale(moments) or (scale if scale > 1 else None)
        if unit is None and all(isinstance(time, int) for time in moments):
            role = "call" if "call" in self.fields.names else "ret"
            name, spelled = self.fields.names[role], "start" if role == "call" else "end"
            what = f"in which unit is {name!r}? Specify --fields {spelled}_ms={name} (or s, us, ns)"
            raise FormatError(self.task.path, line, what)
        return unit or scale, known

    def time(self, value: Any, scale: int, line: int) -> int:
        try:
            return to_ns(value, scale)
        except ValueError as error:
            raise FormatError(self.task.path, line, str(error)) from None

    # -- one record an event

    def events(self, rows: list[Row]) -> Iterator[Event]:
        times = self.column(rows, "time") or [None] * len(rows)
        scale = scale_of((time for time in times if time is not None), self.fields.units.get("time"))
        if self.fields.names.get("time") == "time_ns":
            self.task.clock = "time"
        self.task.in_ns = "time" in self.fields.units or scale > 1 or not all(isinstance(time, int) for time in times)
        last: dict[Any, str] = {}
        invoked: dict[Any, tuple[Mapping[str, Any], Any]] = {}
        for (row, line), time in zip(rows, times, strict=True):
            process = self.process(row)
            told = self.get(row, "type")
            type_ = EVENT_TYPES.get(plain(told)) if told is not None else None
            value = frozen(self.get(row, "value"))
            f = self.function(row, value) or last.get(process, "")
            if process is None and not f and type_ in ("info", None):
                continue  # a phase marker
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
            applied, seen, error = None, UNKNOWN, bool(present(self.get(row, "error")))
            if type_ == "invoke":
                value = self.asked(row, f)
                invoked[process] = row, value
            elif process != NEMESIS:
                type_, value, applied, seen = self.completion(row, f, type_, line, *invoked.get(process, ({}, None)))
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

    def completion(
        self, row: Mapping[str, Any], f: str, type_: str, line: int, invocation: Mapping[str, Any], asked: Any
    ) -> Reply:
        value = frozen(self.get(row, "value"))
        if f == "cas" and not isinstance(asked, tuple):
            asked = self.asked(row, f)
        if type_ != "ok":  # the type of the event settles it, unless a failed compare-and-set says that it ran
            seen, applied = self.get(row, "seen"), self.get(row, "applied")
            differed = type_ == "fail" and f == "cas" and is_flag(applied) and not self.get(row, "error")
            return Reply(
                "ok" if differed else type_,
                value,
                False if differed else None,
                UNKNOWN if seen is None else frozen(seen),
            )
        in_value = value is not None and asked != value and self.get(row, "result") is None
        if in_value and (f in NO_ANSWER or self.replies.status_in(value, f)) and (asked is not None or f not in WRITES):
            name = next(name for name in self.fields.all("value") if row.get(name) is not None)
            reply, answer = self.replies.of(row, f, asked, line, name=name), None
        else:
            reply = self.replies.of(row, f, asked, line)
            answer = self.answer(row, f, reply)
        if reply.type == "ok":
            self.successes.append(Success(f, value if asked is None else asked, answer, invocation, row, line))
        return reply._replace(answer=answer)
