"""The faults that a profile can hold, and the cells that the user's options select."""

import math
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from harness.errors import UserError
from harness.record.profile import Cell
from nemesis.faults import KINDS, Parameter
from nemesis.plan import MILLISECOND
from nemesis.plan.durations import parse_duration
from nemesis.suggest import did_you_mean

LEADER = "leader"
FOLLOWER = "follower"
ALL = "all"
ALL_AND_KILL = "all+kill"
"""All nodes have the fault, and the leader is killed: the others must elect one despite it."""
ANY_NODE = "node"
"""A random node. It takes the place of the leader and the follower if the leader is not known."""
ONE_NODE = (LEADER, FOLLOWER)
PLACES = (*ONE_NODE, ALL, ALL_AND_KILL)
DELAYS_NS = (30 * MILLISECOND, 120 * MILLISECOND, 400 * MILLISECOND)


class Strengths(NamedTuple):
    parameter: str
    unit: str
    usual: tuple[float, ...]
    """From the mildest to the strongest."""


class LastingFault(NamedTuple):
    kind: str
    params: Mapping[str, Parameter] = {}
    strengths: Strengths | None = None
    places: tuple[str, ...] = ONE_NODE
    by_default: bool = True

    @property
    def possible_places(self) -> tuple[str, ...]:
        return (*self.places, ANY_NODE) if LEADER in self.places else self.places


FAULTS = {
    "kill": LastingFault("kill"),
    "pause": LastingFault("pause"),
    "isolate": LastingFault("partition", {"shape": "isolate"}),
    "deaf": LastingFault("partition", {"shape": "one_way", "direction": "deaf"}),
    "mute": LastingFault("partition", {"shape": "one_way", "direction": "mute"}),
    "bridge": LastingFault("partition", {"shape": "bridge"}, places=(ALL,)),
    "ring": LastingFault("partition", {"shape": "ring"}, places=(ALL,)),
    "disk_full": LastingFault("disk_full"),
    "io_error": LastingFault("io_error", by_default=False),
    "delay": LastingFault("delay", {}, Strengths("delay_ns", "ns", DELAYS_NS), PLACES),
    "slow_sync": LastingFault("slow_sync", {}, Strengths("delay_ns", "ns", DELAYS_NS), PLACES),
    "drop": LastingFault("drop", {}, Strengths("probability", "share", (0.05, 0.2, 0.5))),
    "stutter": LastingFault(
        "stutter", {"period_ns": 250 * MILLISECOND}, Strengths("running", "share", (0.5, 0.2, 0.05))
    ),
    "throttle": LastingFault("throttle", {}, Strengths("per_second", "per_second", (100, 30, 10)), by_default=False),
    "reorder": LastingFault("reorder", {}, Strengths("probability", "share", (0.05, 0.2, 0.5)), by_default=False),
    "clock_drift": LastingFault("clock_drift", {}, Strengths("rate", "factor", (1.5, 3, 10)), by_default=False),
}


def selected_cells(
    faults: str | None, places: str | None, strengths: Sequence[str], earlier: Sequence[Cell] = ()
) -> list[Cell]:
    """The cells for the options ``--faults``, ``--on`` and ``--strengths``. Raises UserError.

    What the options leave open is as in the ``earlier`` cells, or else as usual.
    """
    chosen_strengths = dict(map(_parse_strengths, strengths))
    chosen_places = None if places is None else _names("--on", "place", places, (*PLACES, ANY_NODE))
    earlier = [cell for cell in earlier if cell.fault in FAULTS]
    names = _fault_names(faults, chosen_strengths, {cell.fault for cell in earlier})
    cells = []
    for name in names:
        own = [cell for cell in earlier if cell.fault == name]
        cells += _cells_of_fault(name, chosen_places, chosen_strengths.get(name), own)
    left_out = [name for name in names if all(cell.fault != name for cell in cells)]
    if left_out and (faults not in (None, "all") or not cells):
        name = left_out[0]
        raise UserError(f"--on {places}: the fault {name} is held only on {' or '.join(FAULTS[name].possible_places)}")
    return cells


def _cells_of_fault(
    name: str, places: Sequence[str] | None, strengths: Sequence[float] | None, earlier: Sequence[Cell]
) -> list[Cell]:
    fault = FAULTS[name]
    wanted = places or [cell.on for cell in earlier] or fault.places
    held_on = [place for place in fault.possible_places if place in wanted]
    if fault.strengths is None:
        return [Cell(name, place) for place in held_on]
    earlier_strengths = list(dict.fromkeys(cell.strength for cell in earlier if cell.strength is not None))
    values = strengths or earlier_strengths or fault.strengths.usual
    return [Cell(name, place, value, fault.strengths.unit) for place in held_on for value in values]


def _fault_names(faults: str | None, with_strengths: Mapping[str, object], earlier: set[str]) -> list[str]:
    if faults is None:
        usual = earlier or {name for name, fault in FAULTS.items() if fault.by_default}
        return [name for name in FAULTS if name in usual or name in with_strengths]
    if faults == "all":
        return list(FAULTS)
    names = _names("--faults", "fault", faults, list(FAULTS))
    for name in with_strengths.keys() - names:
        raise UserError(f"--strengths names {name}, but --faults does not; add it there")
    return names


def _names(option: str, noun: str, text: str, known: Sequence[str]) -> list[str]:
    names = [name.strip() for name in text.split(",")]
    for name in names:
        if name not in known:
            hint = did_you_mean(name, known)
            raise UserError(f"{option}: unknown {noun} {name!r}{hint}; the choices are {', '.join(known)}")
    return list(dict.fromkeys(names))


def _parse_strengths(text: str) -> tuple[str, tuple[float, ...]]:
    name, separator, values = (part.strip() for part in text.partition("="))
    if not separator:
        raise UserError(f"--strengths {text!r} is not FAULT=VALUE,…; for example, write delay=50ms,1s or drop=10%")
    _names("--strengths", "fault", name, list(FAULTS))
    fault = FAULTS[name]
    if fault.strengths is None:
        graded = ", ".join(other for other, one in FAULTS.items() if one.strengths)
        raise UserError(f"--strengths: {name} has no strength; these faults have one: {graded}")
    parsed = {_parse_strength(name, fault.kind, fault.strengths, value.strip()) for value in values.split(",")}
    less_is_stronger = fault.strengths.usual[0] > fault.strengths.usual[-1]
    return name, tuple(sorted(parsed, reverse=less_is_stronger))


def _parse_strength(name: str, kind: str, strengths: Strengths, text: str) -> float:
    spec = KINDS[kind].params[strengths.parameter]
    examples = {"ns": "120ms", "share": "20%", "per_second": "30", "factor": "1.5"}
    try:
        value = _number(text, strengths.unit)
    except ValueError:
        raise UserError(f"--strengths: {text!r} is no strength of {name}; write {examples[strengths.unit]}") from None
    if strengths.unit == "share" and not text.endswith("%"):
        raise UserError(f"--strengths: {name}={text} needs a percent sign; write {_as_percentages(value)}")
    low, high = spec.lowest or 0, spec.highest or math.inf
    if not low <= value <= high or not value:
        scale, unit = {"ns": (1e9, " s"), "share": (0.01, "%")}.get(strengths.unit, (1, ""))
        lowest = f"at least {low / scale:g}{unit}" if low else "above 0"
        raise UserError(f"--strengths: {name}={text} must be {lowest} and at most {high / scale:g}{unit}")
    return value


def _as_percentages(number: float) -> str:
    """What a share without a percent sign may have meant."""
    if 0 < number <= 1:
        return f"{number:g}% or {100 * number:g}%, whichever you mean"
    return f"{number:g}%" if 1 < number <= 100 else "a percentage, such as 20%"


def _number(text: str, unit: str) -> float:
    if unit == "ns":
        return parse_duration(text)
    if unit == "share" and text.endswith("%"):
        return float(text.removesuffix("%")) / 100
    return int(text) if unit == "per_second" else float(text)
