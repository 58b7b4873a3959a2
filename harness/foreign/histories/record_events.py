"""Turn flat records into events, once the role of each field is known (see ``fields``).

A file has one of two shapes. Each record is a whole operation, and becomes two events::

    {"client": 1, "op": "get", "result": 5, "start": 10, "end": 12}

or each record is one event::

    {"client": 1, "op": "get", "event": "call"}
    {"client": 1, "op": "get", "event": "return", "result": 5}

``fields.get(row, ROLE)`` looks a value up by its role, whatever the file calls it. ``f`` is the operation's function,
and ``frozen`` makes a value hashable, so that lists become tuples. ``replies`` decides each outcome.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN
from harness.checkers.linearizability.registers import is_transaction
from harness.foreign.histories.events import NEMESIS, NEMESIS_NAMES, Event, frozen
from harness.foreign.histories.fields import EVENT_TYPES, Fields, normalize_name
from harness.foreign.histories.numerals import integer_or_text
from harness.foreign.histories.outcomes import Outcome, is_flag, none_if_blank
from harness.foreign.histories.record_times import Interval, RecordTimes, Row
from harness.foreign.histories.replies import Reply, ReplyParser
from harness.foreign.histories.result_values import ResultValues
from harness.foreign.histories.status_fields import STATUS_FUNCTIONS, Record
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.unknown_fields import WRITES, Success

_OUTCOME_OF_TYPE: dict[str, Outcome] = {"fail": "fail", "info": "info"}


class _Invocation(NamedTuple):
    record: Record
    argument: Any


_NO_INVOCATION = _Invocation(record={}, argument=None)


class RecordReader:
    """Turns records into events, given the roles of their fields, and collects the successful operations."""

    def __init__(self, fields: Fields, task: ReadTask, rows: list[Row]) -> None:
        self.fields = fields
        self.task = task
        self.rows = rows
        self.times = RecordTimes(rows, fields, task)
        self.successes: list[Success] = []
        """Filled by ``read``, for the check of ``unknown_fields``."""
        # Whether a result such as "ok" or 200 is a value or a status depends on what the whole file writes.
        by_function: dict[str, list[Record]] = defaultdict(list)
        for row, line in rows:
            f = self._function(row, value=None)
            by_function[f].append(row)
            if f == "cas":
                self._expect_one_new_value(row, line)
        write_results = (fields.get(row, "result") for row in by_function["write"])
        self.results = ResultValues(fields, task.names.own, self._written_values(by_function), write_results)
        self.replies = ReplyParser(fields, task, self.results)
        read_results = (frozen(fields.get(row, "result")) for row in by_function["read"])
        self.reads_have_results = any(map(self.results.is_value, read_results))
        """Whether reads put their value into the result field. An empty one then means that the key had no value."""

    def read(self) -> list[Event]:
        """All events. Call it once. It also records in the task which clock orders them. Raises FormatError."""
        if self.fields.whole_operations or self.fields.names.get("time") == "time_ns":
            self.task.clock = "time"
        return list(self._from_operations() if self.fields.whole_operations else self._from_events())

    def _written_values(self, by_function: Mapping[str, list[Record]]) -> set[Any]:
        written = {self._argument(row, f) for f in WRITES for row in by_function[f] if not self._is_completion(row)}
        for row in by_function["cas"]:
            expected_and_new = self._argument(row, "cas")
            if expected_and_new:
                written.add(expected_and_new[-1])
        return written - {None}

    def _is_completion(self, row: Record) -> bool:
        return (
            not self.fields.whole_operations
            and EVENT_TYPES.get(normalize_name(self.fields.get(row, "type"))) != "invoke"
        )

    def _answer(self, row: Record, f: str, reply: Reply) -> Any:
        """The operation's result: the completion's result field, or else its value field."""
        if reply.answer is UNKNOWN:
            return None  # the reply says that the key does not exist
        if reply.answer is not None:
            return reply.answer
        if self.fields.whole_operations:
            # The result field is empty. The value field must not replace it if it holds the argument.
            if f == "read" and self.reads_have_results:
                return None
            if f not in ("read", "txn") and "result" in self.fields.names:
                return None
        return frozen(self.fields.get(row, "value"))

    def _process(self, row: Record) -> Any:
        value = self.fields.get(row, "process")
        if value is None and "process" not in self.fields.names:
            value = self.fields.get(row, "id")
        if isinstance(value, str):
            value = value.strip()
            if value.lower() in NEMESIS_NAMES:
                return NEMESIS
            return integer_or_text(value) if value else None
        return int(value) if isinstance(value, float) and value.is_integer() else frozen(value)

    def _function(self, row: Record, value: Any) -> str:
        """The canonical name, or "" if there is none. A transaction is also recognised by its ``value``."""
        f = self.fields.get(row, "f")
        if f is None or f == "":
            return "txn" if value and is_transaction(value) else ""
        return self.task.names[f]

    def _argument(self, row: Record, f: str) -> Any:
        """The value to write. For a compare-and-set it is (expected, new), which may come from one field or two."""
        value = frozen(self.fields.get(row, "value"))
        if f != "cas":
            return frozen(self.fields.get(row, "new")) if value is None else value
        new = frozen(self.fields.get(row, "new"))
        expected = frozen(self.fields.get(row, "expected"))
        if isinstance(value, tuple) and expected is None:  # one field holds both
            return new if isinstance(new, tuple) else value
        return expected, value if new is None else new

    def _expect_one_new_value(self, cas: Record, line: int) -> None:
        """Raise FormatError if a request has both ``[expected new]`` and a field with another new value."""
        new = frozen(self.fields.get(cas, "new"))
        if new is None or isinstance(new, tuple) or self._is_completion(cas):
            return
        expected_and_new = self._argument(cas, "cas")
        if expected_and_new[-1:] != (new,):
            name = self.fields.names["new"]
            what = f"the field {name!r} contradicts the value [expected new] of this cas"
            raise self.task.error(line, f"{what}; if it is irrelevant: --fields ignore={name}")

    # -- records that hold a whole operation

    def _from_operations(self) -> Iterator[Event]:
        for position, interval in enumerate(self.times.read_intervals()):
            row, line = self.rows[position]
            f = self._function(row, frozen(self.fields.get(row, "value")))
            if not f:
                raise self.task.error(line, "the record names no function")
            process = self._process(row)
            if process is None:
                process = position  # a client of its own
            if process == NEMESIS:
                end = interval.call if interval.ret is None else interval.ret
                yield Event("info", NEMESIS, f"start-{f}", value=None, line=line, time=interval.call)
                yield Event("info", NEMESIS, f"stop-{f}", value=None, line=line, time=end)
            else:
                yield from self._split_operation(row, line, process, f, interval)

    def _split_operation(self, row: Record, line: int, process: Any, f: str, interval: Interval) -> Iterator[Event]:
        """Yield the invocation and the completion."""
        call, ret = interval
        key = frozen(self.fields.get(row, "key"))
        argument = self._argument(row, f)
        if f == "cas" and not argument:
            raise self.task.error(line, "a cas needs the value [expected new]")
        type_ = EVENT_TYPES.get(normalize_name(self.fields.get(row, "type")), "ok")
        stated: Outcome = "info" if ret is None else _OUTCOME_OF_TYPE.get(type_, "ok")
        reply = self.replies.parse(row, f, argument, line, stated)
        answer = argument if f in STATUS_FUNCTIONS else self._answer(row, f, reply)
        if ret is None:
            reply = reply._replace(type="info")
            ret = call
        elif ret < call:
            raise self.task.error(line, f"the operation returns ({ret}) before it is called ({call})")
        if reply.type == "ok":
            self.successes.append(Success(f, argument, answer, invocation={}, completion=row, line=line))
        has_argument = f != "read" or isinstance(argument, tuple)  # such as [key nil]
        yield Event("invoke", process, f, argument if has_argument else None, line, call, key)
        yield Event(reply.type, process, f, answer, line, ret, key, reply.applied, reply.seen)

    # -- records that hold one event

    def _from_events(self) -> Iterator[Event]:
        times, scale = self.times.read_event_times()
        last_function: dict[Any, str] = {}  # by process, because a completion need not repeat it
        invocations: dict[Any, _Invocation] = {}
        for (row, line), time in zip(self.rows, times, strict=True):
            process = self._process(row)
            type_name = self.fields.get(row, "type")
            type_ = EVENT_TYPES.get(normalize_name(type_name)) if type_name is not None else None
            value = frozen(self.fields.get(row, "value"))
            f = self._function(row, value) or last_function.get(process, "")
            if process is None and not f and type_ in ("info", None):
                continue  # a phase marker
            if type_ is None:
                raise self.task.error(line, f"unknown type {type_name!r}; expected one of invoke, ok, fail, info")
            if not f:
                raise self.task.error(line, "the event names no function")
            last_function[process] = f
            event = Event(
                type_,
                process,
                f,
                value,
                line,
                time=None if time is None else self.task.time_ns(time, scale, line),
                key=frozen(self.fields.get(row, "key")),
                error=bool(none_if_blank(self.fields.get(row, "error"))),
                index=_as_index(self.fields.get(row, "index")),
            )
            if type_ == "invoke":
                event.value = self._argument(row, f)
                invocations[process] = _Invocation(row, event.value)
            elif process != NEMESIS:
                self._fill_in_reply(event, row, invocations.get(process, _NO_INVOCATION))
            yield event

    def _fill_in_reply(self, completion: Event, row: Record, invocation: _Invocation) -> None:
        """Replace the completion's type and value, which are as written, by what the whole record means."""
        if completion.type == "ok":
            reply = self._read_return(row, completion, invocation)
        else:
            reply = self._read_failure(row, completion)
        completion.type = reply.type
        completion.value = reply.answer
        completion.applied = reply.applied
        completion.seen = reply.seen

    def _read_failure(self, row: Record, event: Event) -> Reply:
        """A ``fail`` or ``info`` event. Its type holds, unless a failed compare-and-set says that it ran."""
        seen = self.fields.get(row, "seen")
        seen = UNKNOWN if seen is None else frozen(seen)
        ran = is_flag(self.fields.get(row, "applied")) and not self.fields.get(row, "error")
        if event.type == "fail" and event.f == "cas" and ran:
            return Reply("ok", event.value, applied=False, seen=seen)
        return Reply(event.type, event.value, seen=seen)

    def _read_return(self, row: Record, event: Event, invocation: _Invocation) -> Reply:
        """An event of type ``ok``. That may only mean that the call returned, so the other fields decide."""
        f = event.f
        argument = invocation.argument
        if f == "cas" and not isinstance(argument, tuple):
            argument = self._argument(row, f)
        if self._value_is_status(row, f, argument, event.value):
            value_field = next(name for name in self.fields.all("value") if row.get(name) is not None)
            reply = self.replies.parse(row, f, argument, event.line, result_field=value_field)
            answer = None
        else:
            reply = self.replies.parse(row, f, argument, event.line)
            answer = self._answer(row, f, reply)
        if reply.type == "ok":
            known_argument = event.value if argument is None else argument
            self.successes.append(Success(f, known_argument, answer, invocation.record, row, event.line))
        return reply._replace(answer=answer)

    def _value_is_status(self, row: Record, f: str, argument: Any, value: Any) -> bool:
        """Whether a completion reports its status in the value field, as in ``"value": "timeout"``."""
        if value is None or value == argument or self.fields.get(row, "result") is not None:
            return False
        if argument is None and f in WRITES:
            return False  # only the completion says what was written
        return f in STATUS_FUNCTIONS or self.results.status_in(value, f) is not None


def _as_index(value: Any) -> int | None:
    if isinstance(value, str) and value.strip().isdecimal():
        return int(value)
    return value if type(value) is int else None
