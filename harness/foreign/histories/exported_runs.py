"""Read what ``torture check RUN --export`` wrote, and interpret it exactly as the run's checker did.

For other files, the reader must guess what each field means. An export is recognised by its 13-digit client numbers and
its exact set of fields. Its first event names the model; if it does not, the model is inferred.
"""

import re
from collections.abc import Collection, Sequence
from typing import Any, NamedTuple

import msgspec

from harness.checkers.calls import Call, pair
from harness.checkers.linearizability.history import UNKNOWN, History
from harness.checkers.linearizability.models import Model
from harness.checkers.linearizability.recorded import history_of
from harness.checkers.model import KNOWN
from harness.checkers.recorded.linearizable import histories_of
from harness.foreign.histories import edn
from harness.foreign.histories.native import NativeEvent
from harness.foreign.histories.text_file import Part
from harness.record.rows import CLIENT_SERIAL_BITS, FIRST_CLIENT_ADDRESS, Operation

PAXOS_MODEL = "multi-paxos"
"""The model name of a history of the built-in Paxos, whose operations belong to several models."""
_START = re.compile(
    rb'\{"type":"invoke","process":\d{13}'  # JSON lines
    rb'|\{:type :invoke, :f :\S+, :value \[".*, :process \d{13}'  # EDN
)


class _Exported(NativeEvent, forbid_unknown_fields=True):
    """An event that has no fields but those of an export."""


class Export(NamedTuple):
    parts: list[tuple[History, Model | None]]
    """The history and its model. A history of the built-in Paxos has one part for each model."""
    model: str | None
    level: str | None
    init: Any = None
    rows: Sequence[Operation] = ()
    """What was recorded, unless the system was the built-in Paxos."""


def read_export(part: Part) -> Export | None:
    """Parse an export. Returns None if the file is not one, or was edited and no longer has the exact export format."""
    if not _START.match(part.head):
        return None
    decode = msgspec.json.Decoder(_Exported).decode if part.head.startswith(b'{"') else _from_edn
    try:
        with part.open() as file:
            events = [decode(line) for line in file if line.strip()]
        rows = _rows(events)
    except msgspec.DecodeError, ValueError, TypeError, KeyError, AttributeError:
        return None
    calls, problems = pair(rows)
    if problems:
        return None
    first = events[0]
    if first.model == PAXOS_MODEL or (first.model is None and _looks_like_paxos(calls.values())):
        return Export(list(histories_of(calls.values())), model=None, level=None)
    history = history_of(rows)
    history.final_from = first.final_reads_ns
    return Export([(history, None)], first.model, first.level, first.init, rows)


def _looks_like_paxos(calls: Collection[Call]) -> bool:
    functions = {call.f for call in calls}
    if functions <= {"read", "write", "cas"}:
        # Other systems have these too, but their compare-and-set does not return its own arguments.
        return any(call.result == call.value for call in calls if call.f == "cas" and call.type == "ok")
    return functions <= {*KNOWN, "multi"}


def _from_edn(line: bytes) -> _Exported:
    fields: dict[str, Any] = {}
    for keyword, value in edn.read_value(line.decode()).items():
        name = keyword[1:].removeprefix("torture/").replace("-", "_")
        fields[name] = value
    fields["key"], fields["value"] = fields["value"]
    if fields.get("applied") is not None:  # a compare-and-set that found another value
        fields["type"] = ":ok"
        fields["applied"] = False
    named = {"type": fields["type"][1:], "f": fields["f"][1:], "time_ns": fields.pop("time")}
    return msgspec.convert(fields | named, _Exported)


def _rows(events: list[_Exported]) -> list[Operation]:
    rows = []
    seq: dict[int, int] = {}
    for event in events:
        process = event.process
        time_ns = event.time_ns
        if not isinstance(process, int) or process >> CLIENT_SERIAL_BITS < FIRST_CLIENT_ADDRESS or time_ns is None:
            raise ValueError("not an exported event")
        seq.setdefault(process, 0)
        if event.type == "invoke":
            seq[process] += 1
        seen = event.seen
        if seen is msgspec.UNSET:
            seen = UNKNOWN if event.applied is False else None
        rows.append(
            Operation(
                event.type,
                time_ns,
                process,
                seq[process],
                event.f,
                event.key,
                event.value,
                applied=event.applied,
                seen=seen,
            )
        )
    return rows
