"""The events of clients, nodes and the nemesis, merged into one timeline."""

from collections.abc import Callable, Iterator
from typing import Any, Literal

import msgspec

from harness.record.agent_events import agent_events
from harness.record.log_lines import LogLine, Logs
from harness.record.rows import AgentEvent, FaultEvent, Operation, RecordedRun, client_name
from harness.workloads.specified.calls import is_call, show_call, show_result

FAULTS = "faults"
"""The source of fault events."""


class Event(msgspec.Struct, frozen=True):
    time_ns: int
    """The timestamp as recorded (monotonic or virtual clock), not relative to the start of the run."""
    who: str
    """A node (``r0``), a client (``client 3``), or ``faults``."""
    what: str
    row: Operation | FaultEvent | AgentEvent | LogLine
    slot: int | None = None


Formatter = Callable[[Any], str]


def merged(run: RecordedRun, say_value: Formatter, say_chosen: Formatter) -> list[Event]:
    """All events in the order of time. The two functions format a client's value and a slot's value."""
    events = [*_client_events(run, say_value), *_fault_events(run), *_node_events(run, say_chosen), *_log_events(run)]
    return sorted(events, key=lambda event: event.time_ns)


def _client_events(run: RecordedRun, format_value: Formatter) -> Iterator[Event]:
    calls: dict[tuple[int, int], str] = {}  # only an invocation has the arguments
    for row in run.history():
        if is_call(row.f) and row.type == "invoke":
            calls[row.process, row.seq] = show_call(row.f, row.value)
        call = calls.get((row.process, row.seq), row.f) if is_call(row.f) else ""
        yield Event(row.time_ns, f"client {client_name(row.process)}", _operation_text(row, call, format_value), row)


def _operation_text(row: Operation, call: str, format_value: Formatter) -> str:
    """``call``: the call with its arguments, if a specification has defined it."""
    text = call or f"{row.f} {row.key}".strip()
    if row.type not in ("invoke", "ok"):
        outcome = "failed, did not happen" if row.type == "fail" else "unknown, may have happened"
        return f"{outcome}: {text} ({row.error})" if row.error else f"{outcome}: {text}"
    if call:
        return f"invokes: {call}" if row.type == "invoke" else f"ok: {call} {show_result(row.value)}"
    is_read_result = row.type == "ok" and row.f == "read"
    if row.value is not None or is_read_result:
        text += f" {format_value(row.value)}"
    if row.type == "invoke":
        return f"invokes: {text}"
    if row.applied is not None:
        text += f", applied: {row.applied}"
    return f"ok: {text}"


def _fault_events(run: RecordedRun) -> Iterator[Event]:
    for row in run.faults():
        number = f" (fault {row.fault})" if row.is_planned else ""
        edge = {"begin": "begins", "end": "ends", "note": "noted"}[row.edge]
        yield Event(row.time_ns, FAULTS, f"{row.kind} {edge}: {', '.join(row.targets) or 'the cluster'}{number}", row)


def load_began_ns(run: RecordedRun) -> int | None:
    """The recorded timestamp at which the load began (time 0 of the run), or None if the record lacks it."""
    for row in run.faults():
        if not row.is_planned and row.kind == "load":
            return int(row.evidence["began_ns"])
    return None


def _log_events(run: RecordedRun) -> Iterator[Event]:
    began_ns = load_began_ns(run)
    if began_ns is not None:
        for line in Logs(run.directory, began_ns).lines:
            yield Event(line.time_ns, line.source, f"logs: {line.text}", line)


def _node_events(run: RecordedRun, format_slot: Formatter) -> Iterator[Event]:
    parts: tuple[Literal["decided", "trace"], ...] = ("decided", "trace")
    for part in parts:
        for (name, _), rows in agent_events(run, part).items():
            for row in rows:
                yield Event(row.time_ns, name, step_text(row, format_slot), row, row.slot or None)


def step_text(row: AgentEvent, format_slot: Formatter) -> str:
    is_message = row.kind == "message" and isinstance(row.extra, dict)
    text = "{name} {source} → {target} {fate}:".format_map(row.extra) if is_message else row.kind
    if row.ballot is not None:
        round_, node = row.ballot
        text += f" ballot {round_}.{node}"
    if row.slot:
        text += f" slot {row.slot}"
    if row.value is not None:
        text += f": {format_slot(row.value)}"
    elif row.extra is not None and not is_message:
        text += f"  {row.extra}"
    return text
