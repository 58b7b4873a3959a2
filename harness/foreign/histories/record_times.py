"""Read the times of records. The unit is inferred from a whole column, because one number does not reveal it."""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import NEVER
from harness.foreign.histories.fields import Fields
from harness.foreign.histories.outcomes import none_if_blank
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.times import ambiguous_comma, date_scale, ns_per_unit

Row = tuple[Mapping[str, Any], int]
"""A record, and its line in the file."""
INFINITY_WORDS = frozenset({"inf", "+inf", "infinity", "never"})
"""Ways to write the end of an operation that never ended."""


class Interval(NamedTuple):
    call: int
    ret: int | None
    """None if the operation never returned."""


class RecordTimes:
    """The time columns of one file. A *scale* is the number of nanoseconds per unit, or 1 if the unit is unknown."""

    def __init__(self, rows: list[Row], fields: Fields, task: ReadTask) -> None:
        self.rows = rows
        self.lines = [line for _, line in rows]
        self.fields = fields
        self.task = task

    def read_event_times(self) -> tuple[list[Any], int]:
        """The time of each event as it is written, and their scale. Sets ``task.in_ns``."""
        times = self._column("time")
        unit = self.fields.units.get("time")
        scale = ns_per_unit(_present(times), unit)
        self.task.in_ns = _is_unit_known(times, unit, scale)
        return times, scale

    def read_intervals(self) -> Iterator[Interval]:
        """The interval of each operation, from any two of call, return and duration. Sets ``task.in_ns``."""
        calls = self._column("call")
        rets = self._column("ret")
        durations = self._column("duration")
        timestamps = _present(calls) + _present(rets)
        unit = self.fields.units.get("call") or self.fields.units.get("ret")
        scale = duration_scale = ns_per_unit(timestamps, unit)
        needs_durations = not {"call", "ret"} <= self.fields.names.keys()
        if needs_durations:
            scale, duration_scale = self._compatible_scales(timestamps, durations, unit, scale)
        self.task.in_ns = _is_unit_known(timestamps, unit, scale)
        time_ns = self.task.time_ns
        for line, raw_call, raw_ret, raw_duration in zip(self.lines, calls, rets, durations, strict=True):
            call = None if raw_call is None else time_ns(raw_call, scale, line)
            ret = None if raw_ret is None else time_ns(raw_ret, scale, line)
            if needs_durations and raw_duration is not None:
                duration = time_ns(raw_duration, duration_scale, line)
                if call is not None:
                    ret = call + duration
                elif ret is not None:
                    call = ret - duration
            if call is None:
                raise self.task.error(line, "the operation has no start time")
            if ret is not None and _means_no_return(ret, call, scale):
                ret = None
            yield Interval(call, ret)

    def _column(self, role: str) -> list[Any]:
        """Each record's value for this role (see ``fields``), or None if it has none."""
        if role not in self.fields.names:
            return [None] * len(self.rows)
        values = [_none_if_infinite(none_if_blank(self.fields.get(row, role))) for row, _ in self.rows]
        doubtful = ambiguous_comma(values)
        if doubtful is not None:
            as_decimal = doubtful.replace(",", ".")
            as_thousands = doubtful.replace(",", "")
            what = f"{doubtful!r} may be {as_decimal} or {as_thousands}; write it without a comma"
            raise self.task.error(self.lines[values.index(doubtful)], what)
        return values

    def _compatible_scales(
        self, timestamps: list[Any], durations: list[Any], unit: int | None, scale: int
    ) -> tuple[int, int]:
        """Return scales for the timestamps and for the durations, such that one can be added to the other.

        ``unit`` is the timestamps' scale if the name of their field states it, and ``scale`` the best guess so far.
        """
        duration_unit = self.fields.units.get("duration")
        if duration_unit is None:
            duration_scale = scale if scale > 1 else ns_per_unit(_present(durations))
            return scale, duration_scale
        # The durations become nanoseconds, so the timestamps cannot stay in an unknown unit.
        unit = unit or date_scale(timestamps)
        if not _is_unit_known(timestamps, unit, scale):
            role = "call" if "call" in self.fields.names else "ret"
            name = self.fields.names[role]
            option = "start" if role == "call" else "end"
            what = f"in which unit is {name!r}? Specify --fields {option}_ms={name} (or s, us, ns)"
            raise self.task.error(self.lines[0], what)
        return unit or scale, duration_unit


def _is_unit_known(times: list[Any], unit: int | None, scale: int) -> bool:
    """Only bare integers leave the unit open. A date or ``3ms`` carries its own."""
    return unit is not None or scale > 1 or not all(isinstance(time, int) for time in times)


def _present(column: list[Any]) -> list[Any]:
    return [value for value in column if value is not None]


def _none_if_infinite(value: Any) -> Any:
    is_infinite = isinstance(value, str) and value.strip().lower() in INFINITY_WORDS
    return None if is_infinite else value


def _means_no_return(ret: int, call: int, scale: int) -> bool:
    """Tools write a huge time, -1 or 0 for an operation that never returned."""
    return ret >= NEVER or ret in (-scale, -1) or (ret == 0 and call > 0)
