"""A client's own mistake, such as a reused sequence number. The history shows it, and no node has taken a wrong step."""

from collections.abc import Iterator, Mapping
from typing import Any

from harness.paxos.explaining.account import Account
from harness.record.explanation import Event
from harness.record.results import Violation
from harness.record.rows import client_name
from reports.model import RunModel, run_time
from reports.pages.sections.operations import operation_text

_SEQ_REUSED = "client/seq-reused"
_ABOUT_REUSE = (
    "Nodes recognize a retry by its client and number, so they can take the second operation for a copy of the first.",
    "A client gets each number from ClientSession.next_seq (paxos_impl/client.py).",
)


def is_about_calls(violation: Violation) -> bool:
    return violation.rule in (_SEQ_REUSED, "record/history")


def recorded_calls(model: RunModel, violation: Violation) -> Account:
    """The invocations and completions of the violation's operations, up to the event that does not fit them."""
    time_ns = run_time(model, violation.time_ns)
    events = [event for call in violation.operations for event in _events_of(model, call) if event.time_ns <= time_ns]
    events.append(Event(time_ns, "", violation.sentence.removeprefix("history: "), "client", is_key=True))
    return Account(list(_ABOUT_REUSE) if violation.rule == _SEQ_REUSED else [], events)


def _events_of(model: RunModel, call: Mapping[str, Any]) -> Iterator[Event]:
    client = f"client {client_name(call['process'])}"
    operation = f"operation {call['seq']}"
    text = operation_text(call["f"], call["key"], call["value"], answered=False)
    yield Event(run_time(model, call["call_ns"]), "", f"{client} invokes `{text}` as {operation}", "client")
    if call["ret_ns"] is not None:
        yield Event(run_time(model, call["ret_ns"]), "", f"{client} completes {operation}: {call['type']}", "client")
