"""Turn records with named fields (JSON, CSV or EDN) into events. A record is an event or a whole operation."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from harness.checkers.linearizability.history import NEVER, UNKNOWN
from harness.checkers.linearizability.registers import is_transaction
from harness.histories.events import NEMESIS, NEMESIS_NAMES, Event, frozen
from harness.histories.fields import EVENT_TYPES, Fields, infer_fields, normalize_name, note_unused
from harness.histories.flatten import flatten_records, is_flat
from harness.histories.outcomes import Outcome, is_flag, none_if_blank
from harness.histories.pairing import Block, in_blocks
from harness.histories.replies import RETURN_STATUS, Reply, ReplyParser
from harness.histories.task import ReadTask
from harness.histories.times import ambiguous_comma, date_scale, ns_per_unit
from harness.histories.unknown_fields import WRITES, Success, reject_ambiguous_fields

Row = tuple[Mapping[str, Any], int]
SAMPLE_RECORDS = 5000
"""The roles of fields are inferred from this many records, and from every later one that has a new field."""
INFINITY_WORDS = frozenset({"inf", "+inf", "infinity", "never"})
"""Ways to write the end of an operation that never ended."""
EXAMPLE = "--fields client=WHO,op=WHAT,value=…,start=…,end=…"


def blocks(rows: Iterable[Row], task: ReadTask) -> Iterator[Block]:
    """The events of the records. Raises FormatError, also if a field of unknown meaning could change the verdict."""
    kept = list(rows)
    if not kept:
        return
    if not is_flat(row for row, _ in kept):
        flat = flatten_records([row for row, _ in kept], task.names, task.note, task.given_fields.values())
        kept = [(row, line) for row, (_, line) in zip(flat, kept, strict=True)]
    sample = _sample(kept)
    fields = require_fields(sample, task, kept[0][1])
    _decode_function_codes(kept, fields, task)
    reader = _Reader(fields, task, kept)
    events = list(reader.operations(kept) if fields.whole_operations else reader.events(kept))
    reject_ambiguous_fields(reader.successes, fields.unknown(sample), fields, task)
    yield from in_blocks(events)


def _sample(rows: list[Row]) -> list[Mapping[str, Any]]:
    sample = []
    filled: set[str] = set()
    for at, (row, _) in enumerate(rows):
        new = [name for name in row.keys() - filled if row[name] not in (None, "")]
        if new or at < SAMPLE_RECORDS or at >= len(rows) - 100:
            filled.update(new)
            sample.append(row)
    return sample


_FUNCTION_CODES = {0: "read", 1: "write", 2: "append"}
"""Function numbers in Porcupine's example and the MIT 6.5840 labs."""


def _decode_function_codes(rows: list[Row], fields: Fields, task: ReadTask) -> None:
    """Translate numeric functions with ``_FUNCTION_CODES``,
    provided that function 0 looks like a read (it has no value)."""
    name = fields.names.get("f")
    if name is None or not fields.whole_operations or not {"key", "value", "result"} <= fields.names.keys():
        return
    numbers = {str(row.get(name)) for row, _ in rows}
    if not numbers <= set(map(str, _FUNCTION_CODES)) or task.names.own.keys() & numbers:
        return
    reads = [row for row, _ in rows if str(row.get(name)) == "0"]
    if reads and all(row.get(fields.names["value"]) in (None, "") for row in reads):
        for number, function in _FUNCTION_CODES.items():
            task.names[number] = task.names[str(number)] = function
        task.note(
            "functions 0, 1 and 2 are read as get, put and append, as in Porcupine's example (override with --names)"
        )


def require_fields(rows: list[Mapping[str, Any]], task: ReadTask, line: int) -> Fields:
    """The roles of the fields. Raises FormatError if they cannot be inferred."""
    try:
        fields = infer_fields(rows, task.given_fields)
    except ValueError as error:
        raise task.error(line, str(error)) from None
    _expect_types(fields, rows, task, line)
    _expect_start_or_end(fields, task, line)
    available = ", ".join(dict.fromkeys(str(name) for row in rows for name in row))
    missing = ""
    if "f" not in fields.names and not _has_transactions(rows, fields):
        missing = "function (read, write, …)"
    elif not fields.whole_operations and "type" not in fields.names:
        if "ret" in fields.names:
            missing = "call of an operation"
        elif "call" in fields.names:
            missing = "return of an operation"
        else:
            missing = "type (invoke, ok, …), or call and return of an operation"
    if missing:
        raise task.error(line, f"no field holds the {missing}; the fields are {available}; specify it: {EXAMPLE}")
    note_unused(fields, rows, task.note)
    return fields


def _expect_types(fields: Fields, rows: list[Mapping[str, Any]], task: ReadTask, line: int) -> None:
    """If the type field was not recognised because of one bad value, report that value rather than a missing field."""
    if "type" in fields.names or fields.whole_operations:
        return
    for name in dict.fromkeys(name for row in rows for name in row):
        if normalize_name(name) not in ("type", "event", "eventtype"):
            continue
        types = [row.get(name) for row in rows]
        known = [value for value in types if normalize_name(value) in EVENT_TYPES]
        if not known:
            continue
        unknown = next((value for value in types if value not in known), None)
        if unknown is not None:
            what = f"unknown type {unknown!r} in the field {name!r}; expected one of invoke, ok, fail, info"
            raise task.error(line + types.index(unknown), what)
        raise task.error(line, f"the history has no invocations: the field {name!r} is never invoke, call or start")


def _present(column: list[Any] | None) -> list[Any]:
    return [value for value in column or () if value is not None]


def _none_if_infinite(value: Any) -> Any:
    is_infinite = isinstance(value, str) and value.strip().lower() in INFINITY_WORDS
    return None if is_infinite else value


def _means_no_return(ret: int, call: int, scale: int) -> bool:
    """Tools write a huge time, -1 or 0 for an operation that never returned."""
    return ret >= NEVER or ret in (-scale, -1) or (ret == 0 and call > 0)


def _expect_start_or_end(fields: Fields, task: ReadTask, line: int) -> None:
    """Raise FormatError if records have a duration and one timestamp, which could be either the start or the end."""
    if {"time", "duration"} <= fields.names.keys() and not fields.names.keys() & {"type", "call", "ret"}:
        name = fields.names["time"]
        what = f"did the operation begin or end at {name!r}? Specify --fields start={name}, or --fields end={name}"
        raise task.error(line, what)


def _has_transactions(rows: list[Mapping[str, Any]], fields: Fields) -> bool:
    name = fields.names.get("value", "")
    return any(is_transaction(frozen(row.get(name))) and row.get(name) for row in rows)


_STATED: dict[str, Outcome] = {"fail": "fail", "info": "info"}


class _Reader:
    """Turns records into events, given the roles of their fields, and collects the successful operations."""

    def __init__(self, fields: Fields, task: ReadTask, rows: list[Row]) -> None:
        self.fields = fields
        self.task = task
        self.get = fields.get
        self.no_process_field = "process" not in fields.names
        self.successes: list[Success] = []
        functions = [(row, self.function(row, None)) for row, _ in rows]
        written = {self.argument(row, f) for row, f in functions if f in WRITES and not self.completes(row)}
        written |= {self.argument(row, f)[-1] for row, f in functions if f == "cas" and self.argument(row, f)}
        returned = (self.get(row, "result") for row, f in functions if f == "write")
        self.replies = ReplyParser(fields, task, written - {None}, returned)
        results = (frozen(self.get(row, "result")) for row, f in functions if f == "read")
        self.reads_have_results = any(self.replies.is_value(result) for result in results)

    def completes(self, row: Mapping[str, Any]) -> bool:
        return not self.fields.whole_operations and EVENT_TYPES.get(normalize_name(self.get(row, "type"))) != "invoke"

    def answer(self, row: Mapping[str, Any], f: str, reply: Reply) -> Any:
        """The operation's result: the completion's result field, or else its value field."""
        if reply.answer is UNKNOWN:
            return None
        if reply.answer is not None or (f == "read" and self.reads_have_results and self.fields.whole_operations):
            return reply.answer
        if self.fields.whole_operations and f not in ("read", "txn") and "result" in self.fields.names:
            return None
        return frozen(self.get(row, "value"))

    def process(self, row: Mapping[str, Any]) -> Any:
        value = self.get(row, "process")
        if value is None and self.no_process_field:
            value = self.get(row, "id")
        if isinstance(value, str):
            value = value.strip()
            if value.lower() in NEMESIS_NAMES:
                return NEMESIS
            return int(value) if value.isdecimal() else value or None
        return int(value) if isinstance(value, float) and value.is_integer() else frozen(value)

    def function(self, row: Mapping[str, Any], value: Any) -> str:
        f = self.get(row, "f")
        if f is None or f == "":
            return "txn" if value and is_transaction(value) else ""
        return self.task.names[f]

    def argument(self, row: Mapping[str, Any], f: str) -> Any:
        value = frozen(self.get(row, "value"))
        new = frozen(self.get(row, "new")) if value is None or f == "cas" else None
        if f == "cas" and (not isinstance(value, tuple) or self.get(row, "expected") is not None):
            return (frozen(self.get(row, "expected")), value if new is None else new)
        return value if new is None else new

    # -- records that hold a whole operation

    def operations(self, rows: list[Row]) -> Iterator[Event]:
        self.task.clock = "time"
        for position, ((row, line), (call, ret)) in enumerate(zip(rows, self.intervals(rows), strict=True)):
            f = self.function(row, frozen(self.get(row, "value")))
            if not f:
                raise self.task.error(line, "the record names no function")
            process = self.process(row)
            if process == NEMESIS:
                yield Event("info", NEMESIS, f"start-{f}", None, line, call)
                yield Event("info", NEMESIS, f"stop-{f}", None, line, call if ret is None else ret)
                continue
            process = position if process is None else process
            key = frozen(self.get(row, "key"))
            argument = self.argument(row, f)
            if f == "cas" and not argument:
                raise self.task.error(line, "a cas needs the value [expected new]")
            stated = EVENT_TYPES.get(normalize_name(self.get(row, "type")), "ok")
            reply = self.replies.parse(row, f, argument, line, "info" if ret is None else _STATED.get(stated, "ok"))
            type_, _, applied, seen = reply
            answer = argument if f in RETURN_STATUS else self.answer(row, f, reply)
            if type_ == "ok" and ret is not None:
                self.successes.append(Success(f, argument, answer, {}, row, line))
            has_argument = f != "read" or isinstance(argument, tuple)
            yield Event("invoke", process, f, argument if has_argument else None, line, call, key)
            if ret is None:
                type_ = "info"
                ret = call
            elif ret < call:
                raise self.task.error(line, f"the operation returns ({ret}) before it is called ({call})")
            yield Event(type_, process, f, answer, line, ret, key, applied, seen)

    def intervals(self, rows: list[Row]) -> Iterator[tuple[int, int | None]]:
        """Call and return of each operation, in one unit."""
        units = self.fields.units
        calls = self.column(rows, "call")
        rets = self.column(rows, "ret")
        durations = self.column(rows, "duration")
        timestamps = _present(calls) + _present(rets)
        unit = units.get("call") or units.get("ret")
        scale = ns_per_unit(timestamps, unit)
        if calls is None or rets is None:
            _, first_line = rows[0]
            scale, duration_scale = self.duration_units(timestamps, durations or [], unit, scale, first_line)
        are_integers = all(isinstance(time, int) for time in timestamps)
        self.task.in_ns = unit is not None or scale > 1 or not are_integers
        time_ns = self.task.time_ns
        for at, (_, line) in enumerate(rows):
            call = None if calls is None or calls[at] is None else time_ns(calls[at], scale, line)
            ret = None if rets is None or rets[at] is None else time_ns(rets[at], scale, line)
            if durations is not None and (calls is None or rets is None) and durations[at] is not None:
                duration = time_ns(durations[at], duration_scale, line)
                if call is not None:
                    ret = call + duration
                elif ret is not None:
                    call = ret - duration
            if call is None:
                raise self.task.error(line, "the operation has no start time")
            if ret is not None and _means_no_return(ret, call, scale):
                ret = None
            yield call, ret

    def column(self, rows: list[Row], role: str) -> list[Any] | None:
        if role not in self.fields.names:
            return None
        values = [_none_if_infinite(none_if_blank(self.get(row, role))) for row, _ in rows]
        doubtful = ambiguous_comma(values)
        if doubtful is not None:
            as_decimal = doubtful.replace(",", ".")
            as_thousands = doubtful.replace(",", "")
            what = f"{doubtful!r} may be {as_decimal} or {as_thousands}; write it without a comma"
            raise self.task.error(rows[values.index(doubtful)][1], what)
        return values

    def duration_units(
        self, times: list[Any], durations: list[Any], unit: int | None, scale: int, line: int
    ) -> tuple[int, int]:
        """Return the nanoseconds per unit for timestamps and for durations,
        so that a duration can be added to a timestamp."""
        known = self.fields.units.get("duration")
        if known is None:
            duration_scale = scale if scale > 1 else ns_per_unit(_present(durations))
            return scale, duration_scale
        if unit is None:
            unit = date_scale(times) or (scale if scale > 1 else None)
        if unit is None and all(isinstance(time, int) for time in times):
            role = "call" if "call" in self.fields.names else "ret"
            name = self.fields.names[role]
            option = "start" if role == "call" else "end"
            raise self.task.error(
                line, f"in which unit is {name!r}? Specify --fields {option}_ms={name} (or s, us, ns)"
            )
        return unit or scale, known

    # -- records that hold one event

    def events(self, rows: list[Row]) -> Iterator[Event]:
        times = self.column(rows, "time") or [None] * len(rows)
        scale = ns_per_unit(_present(times), self.fields.units.get("time"))
        if self.fields.names.get("time") == "time_ns":
            self.task.clock = "time"
        are_integers = all(isinstance(time, int) for time in times)
        self.task.in_ns = "time" in self.fields.units or scale > 1 or not are_integers
        last: dict[Any, str] = {}
        invoked: dict[Any, tuple[Mapping[str, Any], Any]] = {}
        for (row, line), time in zip(rows, times, strict=True):
            process = self.process(row)
            type_name = self.get(row, "type")
            type_ = EVENT_TYPES.get(normalize_name(type_name)) if type_name is not None else None
            value = frozen(self.get(row, "value"))
            f = self.function(row, value) or last.get(process, "")
            if process is None and not f and type_ in ("info", None):
                continue  # a phase marker
            if type_ is None:
                raise self.task.error(line, f"unknown type {type_name!r}; expected one of invoke, ok, fail, info")
            if not f:
                raise self.task.error(line, "the event names no function")
            last[process] = f
            at = None if time is None else self.task.time_ns(time, scale, line)
            index = self.get(row, "index")
            if isinstance(index, str) and index.strip().isdecimal():
                index = int(index)
            applied = None
            seen = UNKNOWN
            error = bool(none_if_blank(self.get(row, "error")))
            if type_ == "invoke":
                value = self.argument(row, f)
                invoked[process] = row, value
            elif process != NEMESIS:
                type_, value, applied, seen = self.completion(row, f, type_, line, *invoked.get(process, ({}, None)))
            key = frozen(self.get(row, "key"))
            index = index if type(index) is int else None
            yield Event(type_, process, f, value, line, at, key, applied, seen, error, index)

    def completion(
        self, row: Mapping[str, Any], f: str, type_: str, line: int, invocation: Mapping[str, Any], argument: Any
    ) -> Reply:
        value = frozen(self.get(row, "value"))
        if f == "cas" and not isinstance(argument, tuple):
            argument = self.argument(row, f)
        if type_ != "ok":  # the event's type decides, unless a failed compare-and-set says that it ran
            seen = self.get(row, "seen")
            applied = self.get(row, "applied")
            differed = type_ == "fail" and f == "cas" and is_flag(applied) and not self.get(row, "error")
            seen = UNKNOWN if seen is None else frozen(seen)
            return Reply("ok", value, False, seen) if differed else Reply(type_, value, None, seen)
        in_value = value is not None and argument != value and self.get(row, "result") is None
        in_value = in_value and (argument is not None or f not in WRITES)
        if in_value and (f in RETURN_STATUS or self.replies.status_in(value, f)):
            name = next(name for name in self.fields.all("value") if row.get(name) is not None)
            reply = self.replies.parse(row, f, argument, line, name=name)
            answer = None
        else:
            reply = self.replies.parse(row, f, argument, line)
            answer = self.answer(row, f, reply)
        if reply.type == "ok":
            self.successes.append(Success(f, value if argument is None else argument, answer, invocation, row, line))
        return reply._replace(answer=answer)
