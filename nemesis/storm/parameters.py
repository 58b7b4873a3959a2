"""Generates random parameters for a fault. A kind that is not listed here gets its defaults."""

from collections.abc import Callable, Sequence

from nemesis.draws import Draw, choice
from nemesis.faults import KINDS, Parameter
from nemesis.plan import MILLISECOND, SECOND

Parameters = dict[str, Parameter]
_WAYS = ("both", "in", "out")


def log_uniform(draw: Draw, lowest: float, highest: float) -> float:
    return float(lowest * (highest / lowest) ** draw())


def _time(draw: Draw, lowest_ns: float, highest_ns: float) -> int:
    return int(log_uniform(draw, lowest_ns, highest_ns)) // 1000 * 1000


def _share(draw: Draw, lowest: float, highest: float) -> float:
    return round(log_uniform(draw, lowest, highest), 3)


_DRAWN: dict[str, Callable[[Draw, int], Parameters]] = {
    # Correct programs may treat the other ``unsynced`` modes as corruption and refuse to start.
    "power": lambda draw, unit: {"unsynced": choice(draw, ("lost", "lost", "lost", "torn"))},
    "partition": lambda draw, unit: {
        "shape": choice(draw, ("isolate", "halves", "majority", "ring", "bridge", "one_way", "holes")),
        "direction": choice(draw, ("deaf", "mute")),
    },
    "delay": lambda draw, unit: {"delay_ns": _time(draw, unit / 30, 4 * unit), "way": choice(draw, _WAYS)},
    "drop": lambda draw, unit: {"probability": _share(draw, 0.03, 0.6), "way": choice(draw, _WAYS)},
    "duplicate": lambda draw, unit: {
        "probability": _share(draw, 0.1, 0.8),
        "jitter_ns": _time(draw, unit / 100, 2 * unit),
    },
    "reorder": lambda draw, unit: {
        "probability": _share(draw, 0.05, 0.5),
        "jitter_ns": _time(draw, unit / 100, 2 * unit),
    },
    "throttle": lambda draw, unit: {"per_second": int(log_uniform(draw, 20, 400))},
    # Keep the grace period short: the scheduler blocks until the exit, which prolongs other active faults.
    "terminate": lambda draw, unit: {"grace_ns": 2 * SECOND},
    "slow_sync": lambda draw, unit: {"delay_ns": _time(draw, 5 * MILLISECOND, min(2 * unit, SECOND))},
    "io_error": lambda draw, unit: {"operations": choice(draw, (1, 1, 3, 0))},
    "stutter": lambda draw, unit: {"running": _share(draw, 0.05, 0.5), "period_ns": _time(draw, unit / 10, unit)},
    "clock_jump": lambda draw, unit: {"offset_ns": choice(draw, (-1, 1)) * _time(draw, unit, 10 * SECOND)},
    # Leases are sound only while the drift is bounded.
    "clock_drift": lambda draw, unit: {"rate": _share(draw, 0.95, 1.05)},
}


def parameters(kind: str, draw: Draw, unit_ns: int, actions: Sequence[str]) -> Parameters:
    """Random parameters for a fault of this kind. ``unit_ns`` is the failover time."""
    if kind == "action":
        return {"name": choice(draw, actions)}
    return _DRAWN[kind](draw, unit_ns) if kind in _DRAWN else {}


def bounded(kind: str, params: Parameters) -> Parameters:
    """Move each integer into the kind's bounds, which times that are scaled to a slow failover can exceed."""
    found = dict(params)
    for name, value in params.items():
        spec = KINDS[kind].params[name]
        if isinstance(value, int) and spec.lowest is not None and spec.highest is not None:
            found[name] = max(int(spec.lowest), min(value, int(spec.highest)))
    return found
