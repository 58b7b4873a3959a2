"""Aims a fault at one call.

A *step* is something that a node does outside its memory, written as a site: ``file:write wal/#.log``. A *way* is one thing
that can go wrong there. A step and a way make a *cell*, which is an ordinary fault with a trigger.

The backend reports which ways fit each call, so a caller need not know what kind of step it has.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple, Protocol, runtime_checkable

from msgspec.structs import replace

from nemesis.backend_interface import Evidence, Parameter
from nemesis.faults import Fault, fault_params
from nemesis.triggers import event_of, ordinal
from nemesis.triggers.call_marks import Mark
from nemesis.triggers.disk_risks import risk_of
from nemesis.triggers.file_phases import split_anchor
from nemesis.triggers.sites import BEFORE, BEFORE_DIVISIBLE, BEFORE_GROWING, FILE, REQUEST, moment_of, step_of

CALL = "call"
"""In the evidence of a fault that began at a step: the call, as ``StepHost.call_at`` describes it."""
AFTER = ""


class Way(NamedTuple):
    kind: str
    params: dict[str, Parameter]
    about: str
    moment: str = AFTER
    """The words before the step in the trigger."""


FILE_WAYS = {
    "power-lost": Way("power", {"unsynced": "lost"}, "a power cut that loses all unsynced data"),
    "power-torn": Way("power", {"unsynced": "torn"}, "a power cut that tears a write"),
    "enospc-onward": Way("disk_full", {}, "ENOSPC from this call on", BEFORE_GROWING),
    "eio-once": Way("io_error", {"operations": 1}, "EIO for this call only", BEFORE),
    "kill": Way("kill", {}, "a kill"),
    "enospc-once": Way("disk_full", {"calls": "this"}, "ENOSPC for this call only", BEFORE_GROWING),
    "eio-onward": Way("io_error", {}, "EIO from this call on", BEFORE),
    "short-write": Way("disk_full", {"calls": "short"}, "a short write", BEFORE_DIVISIBLE),
    "power-garbled": Way("power", {"unsynced": "garbled"}, "a power cut that garbles a write"),
    "power-reordered": Way("power", {"unsynced": "reordered"}, "a power cut that reorders writes"),
    "power-scattered": Way("power", {"unsynced": "scattered"}, "a power cut that keeps random sectors"),
}
"""In the order in which to try them."""
BRIEF_HOLD = "brief-hold"
LONG_HOLD = "long-hold"
KILL_BEFORE = "kill-before"
KILL_AFTER = "kill-after"
SIGTERM = "sigterm"
FREEZE = "freeze"
BRIEF_HOLD_NS = 300_000_000
REQUEST_WAYS = {
    "lost-request": Way("reset", {}, "the connection breaks before the request arrives", BEFORE),
    "lost-reply": Way("reset", {}, "the connection breaks after the service has acted"),
    KILL_BEFORE: Way("kill", {}, "the sender is killed before the request", BEFORE),
    KILL_AFTER: Way("kill", {}, "the sender is killed after the service has acted"),
    SIGTERM: Way("terminate", {}, "the sender is asked to shut down after the service has acted"),
    BRIEF_HOLD: Way("hold", {}, "the request waits while rivals work on the same key", BEFORE),
    LONG_HOLD: Way("hold", {}, "the same, for longer than the application's timeouts", BEFORE),
    FREEZE: Way("pause", {}, "the whole sender stops for that long, just before the request", BEFORE),
}
WAYS = FILE_WAYS | REQUEST_WAYS
_ONCE = {"eio-onward": "eio-once", "enospc-onward": "enospc-once"}
_ONE_CALL = {*_ONCE.values(), "short-write"}


class Cell(NamedTuple):
    step: str
    way: str


class StepSighting(NamedTuple):
    node: int
    step: str
    times: int
    ways: dict[str, int]
    """Way -> how many of these calls it could have hit."""
    marks: Mapping[str, Mark] = {}


@runtime_checkable
class StepHost(Protocol):
    def steps_seen(self) -> list[StepSighting]:
        """Return the steps since the previous call, each node's in order. The first call starts counting."""

    def call_at(self, node: int, event: str) -> Evidence:
        """Describe the call that has just caused this event. Empty if there is none."""

    def previous_step(self, node: int) -> tuple[str, int]:
        """The step on the node's disk before its latest one, and the size of that call."""


def aimed(step: str, way: str, who: str = "", nth: int = 1, **fields: Any) -> Fault:
    """The fault that hits the ``nth`` call of the step that the way fits. ``who`` is as in a trigger."""
    words = (ordinal(nth) if nth > 1 else "", who, _event(step, WAYS[way]))
    trigger = " ".join(word for word in words if word)
    return Fault(WAYS[way].kind, **{"target": "it", "trigger": trigger, "params": dict(WAYS[way].params), **fields})


def _event(step: str, way: Way) -> str:
    tears = way.kind == "power" and way.params["unsynced"] != "lost"
    if tears and step.startswith(f"{FILE}sync "):  # afterwards, the file has nothing left to tear
        return BEFORE + step
    return way.moment + step


def cell_of(fault: Fault) -> Cell | None:
    """The cell of a fault that is aimed at one call."""
    event = event_of(fault.trigger)
    step = step_of(event)
    if step.startswith(REQUEST) and (not fault.after_ns or fault.kind == WAYS[SIGTERM].kind):
        return _request_cell(fault, event)
    if fault.after_ns or not step.startswith(FILE) or risk_of(step) or split_anchor(step)[1]:
        return None
    for name, way in FILE_WAYS.items():
        is_too_late = way.moment != AFTER and event == step
        if way.kind != fault.kind or is_too_late:
            continue
        if fault_params(fault) == fault_params(Fault(way.kind, params=way.params)):
            return Cell(step, name)
    return None


def _request_cell(fault: Fault, event: str) -> Cell | None:
    ways = [name for name, way in REQUEST_WAYS.items() if (way.kind, way.moment) == (fault.kind, moment_of(event))]
    if LONG_HOLD in ways and fault.duration_ns > BRIEF_HOLD_NS:
        return Cell(step_of(event), LONG_HOLD)
    return Cell(step_of(event), ways[0]) if ways else None


def is_failed_call(fault: Fault) -> bool:
    """Whether the fault is an error that begins with the call at its trigger."""
    cell = cell_of(fault)
    return cell is not None and cell.way in FILE_WAYS and WAYS[cell.way].moment != AFTER


def fails_one_call(fault: Fault) -> bool:
    """Whether the fault is an error of one call, which then names the faulty error handling."""
    cell = cell_of(fault)
    return cell is not None and cell.way in _ONE_CALL


def only_first_call(fault: Fault) -> Fault | None:
    """For an error from some call on: the same error for that call alone."""
    cell = cell_of(fault)
    if cell is None or cell.way not in _ONCE:
        return None
    return replace(fault, params=dict(WAYS[_ONCE[cell.way]].params))
