"""messages.html: a space-time diagram of a Maelstrom run's messages.

The page draws only those near the selected message.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.host.files import write_atomically
from harness.record.agent_events import agent_events
from harness.record.results import Results
from harness.record.rows import NO_NODE, RecordedRun
from harness.stored.plans import load_plan
from harness.workloads.specified.calls import is_call, show_call, show_result
from nemesis.plan import members
from reports.pages.templating import asset, json_for_page
from reports.wording import shown

HERE = Path(__file__).parent
MAX_MESSAGES = 20_000
"""The most messages on the page. If there are more, those around the violation are kept, or else the first."""
CLIENTS = "clients"
_CLIENT_LANE = 0
_FIRST_NODE_LANE = 1


class _Message(NamedTuple):
    """The page's script gets these fields as an array. Times count from the start of the run."""

    sent_us: int
    arrived_us: int
    source_lane: int
    target_lane: int
    label: str
    lost: int = 0
    """1 if it was lost."""


def write_messages_page(directory: Path, results: Results) -> Path:
    case = Case(RecordedRun(directory), load_plan(directory / "plan.json"))
    times_ns = [violation.time_ns for check in results.checks for violation in check.violations if violation.time_ns]
    data = page_data(case, min(times_ns) // 1000 if times_ns else None)
    page = (HERE / "templates" / "messages.html").read_text().replace("/*CSS*/", asset("report.css"), 1)
    path = directory / "messages.html"
    write_atomically(path, page.replace("/*DATA*/", json_for_page(data), 1).encode())
    return path


def page_data(case: Case, broken_us: int | None) -> dict[str, Any]:
    """The page's data. ``broken_us``: the time of the first violation, if there is one."""
    lanes = [CLIENTS, *(name for name, _ in members(case.plan.cluster))]
    messages = sorted([*_between_nodes(case, lanes), *_client_messages(case)])
    first = 0
    if broken_us is not None:
        before = sum(message.sent_us < broken_us for message in messages)
        first = max(0, min(before - MAX_MESSAGES // 2, len(messages) - MAX_MESSAGES))
    kept = [list(message) for message in messages[first : first + MAX_MESSAGES]]
    edges = {"begin": "begins", "end": "ends"}
    faults = [
        [_elapsed_us(case, row.time_ns), f"{row.kind} {edges[row.edge]}"]
        for row in case.faults
        if row.is_planned and row.edge in edges
    ]
    left_out = len(messages) - len(kept)
    return {"lanes": lanes, "messages": kept, "faults": faults, "broken_us": broken_us, "left_out": left_out}


def _elapsed_us(case: Case, time_ns: int) -> int:
    return (time_ns - case.started_ns) // 1000


def _between_nodes(case: Case, lanes: list[str]) -> Iterator[_Message]:
    lane_of = {name: lane for lane, name in enumerate(lanes)}
    for rows in agent_events(case.run, "trace").values():
        for row in rows.of_kinds("message"):
            if isinstance(row.extra, dict):
                message = row.extra
                yield _Message(
                    sent_us=_elapsed_us(case, message["sent_ns"]),
                    arrived_us=_elapsed_us(case, row.time_ns),
                    source_lane=lane_of[message["source"]],
                    target_lane=lane_of[message["target"]],
                    label=shown(message["name"]),
                    lost=int(message["fate"] == "lost"),
                )


def _labels(call: Call) -> tuple[str, str]:
    """The labels of the request and of its answer."""
    if is_call(call.f):
        return show_call(call.f, call.value), show_result(call.result)
    value = "" if call.value is None else f" {shown(call.value)}"
    return f"{call.f}{value}", f"{call.f}_ok"


def _client_messages(case: Case) -> Iterator[_Message]:
    """Requests and their answers. The server is known only for requests that succeeded."""
    for call in case.calls:
        if call.type == "ok" and call.ret_ns is not None and call.node != NO_NODE:
            asked = _elapsed_us(case, call.call_ns)
            answered = _elapsed_us(case, call.ret_ns)
            request, reply = _labels(call)
            node_lane = _FIRST_NODE_LANE + call.node
            # Only the client's times are recorded, so these messages are drawn without a delay.
            yield _Message(asked, asked, _CLIENT_LANE, node_lane, label=request[:60])
            yield _Message(answered, answered, node_lane, _CLIENT_LANE, label=reply[:60])
