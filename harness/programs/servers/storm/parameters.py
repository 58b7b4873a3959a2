"""Generates random parameters for a fault. A kind that is not listed here gets its defaults."""

from collections.abc import Callable

from harness.programs.servers.storm.offer import Offer
from nemesis.draws import weighted
from nemesis.faults import KINDS, Parameter
from nemesis.faults.messages import WITHIN
from nemesis.plan import SECOND
from nemesis.search_memory import tuning
from nemesis.search_memory.dice import Dice

Parameters = dict[str, Parameter]
_WAYS = ("both", "in", "out")


def _share(dice: Dice, bounds: tuple[float, float] = tuning.AFFECTED_SHARE) -> float:
    return round(dice.log_uniform(*bounds), 3)


def _disorder(dice: Dice) -> Parameters:
    return {"probability": _share(dice), "jitter_ns": dice.time(tuning.ANY_DELAY)}


def _clock_jump(dice: Dice) -> Parameters:
    offset_ns = dice.time_between(dice.failover_ns, tuning.LONGEST_CLOCK_JUMP_NS)
    offset_ns = min(offset_ns, tuning.LONGEST_CLOCK_JUMP_NS)  # a failover may take longer than that
    return {"offset_ns": dice.pick((-offset_ns, offset_ns))}


_GENERATORS: dict[str, Callable[[Dice], Parameters]] = {
    "partition": lambda dice: {
        "shape": dice.pick(("isolate", "halves", "majority", "ring", "bridge", "one_way", "holes")),
        "direction": dice.pick(("deaf", "mute")),
    },
    "delay": lambda dice: {"delay_ns": dice.time(tuning.ANY_DELAY), "way": dice.pick(_WAYS)},
    "drop": lambda dice: {"probability": _share(dice), "way": dice.pick(_WAYS)},
    "duplicate": _disorder,
    "reorder": _disorder,
    "throttle": lambda dice: {"per_second": int(dice.log_uniform(*tuning.THROTTLED_RATE))},
    "terminate": lambda dice: {"grace_ns": tuning.TERMINATION_GRACE_NS},
    "slow_sync": lambda dice: {"delay_ns": min(dice.time(tuning.ANY_DELAY), SECOND)},
    "io_error": lambda dice: {"operations": dice.pick(tuning.FAILED_OPERATIONS)},
    "stutter": lambda dice: {"running": _share(dice), "period_ns": dice.time(tuning.WITHIN_FAILOVER)},
    "withhold": lambda dice: {"window_ns": dice.time(tuning.BRIEF)},
    "sever": lambda dice: {"after_bytes": dice.within(tuning.MOST_SEVERED_BYTES)},
    "clock_jump": _clock_jump,
    "clock_drift": lambda dice: {"rate": _share(dice, tuning.CLOCK_RATE)},
}


def _unsynced(dice: Dice, offer: Offer) -> str:
    """Writes are rarely reordered at random, because the table aims at the moments when that matters."""
    modes = {"lost": tuning.EVENLY, "torn": tuning.EVENLY - tuning.RARELY}
    for mode in offer.reordering_modes:
        modes[mode] = tuning.RARELY / len(offer.reordering_modes)
    return weighted(dice.draw, modes)


def parameters(kind: str, dice: Dice, offer: Offer) -> Parameters:
    if kind == "action":
        return {"name": dice.pick(offer.actions)}
    if kind == "terminate" and (offer.trust or offer.has_services or "kill" in offer.excluded):
        return {}  # it gets its whole grace period
    if kind == "power":
        return {"unsynced": _unsynced(dice, offer)}
    if kind == "corrupt" and offer.corruptions != ("bit",):
        return {"damage": dice.pick(offer.corruptions)}
    return _GENERATORS[kind](dice) if kind in _GENERATORS else {}


def within_node(params: Parameters) -> Parameters:
    """Turn a link fault on the node's own processes. A constant delay would keep all their messages in order."""
    turned: Parameters = {**params, "way": WITHIN, "peer": ""}
    if "delay_ns" in params:
        turned["jitter_ns"] = params["delay_ns"]
    return turned


def bounded(kind: str, params: Parameters) -> Parameters:
    """Move each integer into the kind's bounds, which times that are scaled to a slow failover can exceed."""
    found = dict(params)
    for name, value in params.items():
        spec = KINDS[kind].params[name]
        if isinstance(value, int) and spec.lowest is not None and spec.highest is not None:
            found[name] = max(int(spec.lowest), min(value, int(spec.highest)))
    return found
