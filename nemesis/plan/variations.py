"""Variations of faults: the same idea with other details. Shrinking, retesting and the search all use them.

A variation may change delays, lengths, and which occurrence of a site fires a trigger. It keeps the kinds, the sites
and the order of timed faults. Which follower is hit varies too, because aliases such as ``@follower1`` are bound at
random.
"""

import random
from collections.abc import Sequence

from msgspec.structs import replace

from nemesis.faults import KINDS, Fault
from nemesis.faults.fault import LONGEST_NS
from nemesis.faults.verify import VERIFY
from nemesis.plan import Plan
from nemesis.triggers import ordinal, parse_trigger, split_site
from nemesis.triggers.sites import moment_of

CHANGED_SHARE = 0.4
"""The share of details that a variation of strength 1 changes. It multiplies each by a factor between 1/2 and 2."""
VARIED_PARAMETERS = ("delay_ns", "offset_ns")


def vary(faults: Sequence[Fault], draw: random.Random, strength: float = 1.0) -> tuple[Fault, ...]:
    """Return the faults with other details. With ``strength`` 0 they are unchanged."""
    details = _Details(draw, strength)
    pace = details.factor()
    varied = (details.varied(_at_pace(fault, pace)) for fault in faults)
    # The faults of a stage must keep their common trigger.
    return tuple(
        replace(new, trigger=old.trigger) if old.episode else new for old, new in zip(faults, varied, strict=True)
    )


def variation(plan: Plan, number: int, strength: float = 1.0) -> Plan:
    """Return the plan with varied faults, under the seed ``plan.seed + number``.

    The load lasts as long as the faults need. A plan with a script gets only the new seed, and so other speeds and schedules.
    """
    seed = plan.seed + number
    if plan.calls:  # the faults must keep their places between the calls
        return replace(plan, seed=seed)
    faults = vary(plan.faults, random.Random(f"{seed}/variation"), strength)
    delays_ns = [_end_ns(new) - _end_ns(old) for old, new in zip(plan.faults, faults, strict=True)]
    steps = tuple(replace(step, seed=step.seed + number) for step in plan.steps)
    return replace(plan, seed=seed, faults=faults, steps=steps, duration_ns=plan.duration_ns + max([0, *delays_ns]))


def with_occurrence(trigger: str, nth: int) -> str:
    """Return a trigger that waits for the ``nth`` occurrence of the same event."""
    first_word, _, rest = trigger.strip().partition(" ")
    is_counted = first_word == "first" or first_word[0].isdigit()
    event = rest if is_counted else trigger
    return event if nth == 1 else f"{ordinal(nth)} {event}"


def _end_ns(fault: Fault) -> int:
    """When the fault ends, apart from the time that it spends waiting for events."""
    length_ns = fault.least_ns + fault.linger_ns if fault.until else max(0, fault.duration_ns)
    return (fault.at_ns or fault.wait_ns) + fault.after_ns + length_ns


def _at_pace(fault: Fault, pace: float) -> Fault:
    """Stretch the fault's times from the start of its episode.

    Faults at the same pace keep their order and overlaps.
    """
    origin_ns = fault.from_ns or 0
    if fault.at_ns is not None:
        fault = replace(fault, at_ns=origin_ns + round((fault.at_ns - origin_ns) * pace))
    if fault.kind == VERIFY:
        return fault
    return replace(
        fault,
        wait_ns=int(fault.wait_ns * pace),
        within_ns=_scaled(fault.within_ns, max(1.0, pace)),
        duration_ns=fault.duration_ns if fault.until else _scaled(fault.duration_ns, pace),
    )


def _scaled(time_ns: int, factor: float) -> int:
    """0 and -1 are left alone, because they mean "none" and "forever"."""
    return max(1, round(time_ns * factor)) if time_ns > 0 else time_ns


class _Details:
    def __init__(self, draw: random.Random, strength: float) -> None:
        self._draw = draw
        self._strength = strength

    def factor(self) -> float:
        if not self._changes():
            return 1.0
        return float(2 ** (self._strength * (2 * self._draw.random() - 1)))

    def varied(self, fault: Fault) -> Fault:
        if fault.kind == VERIFY:
            return fault  # a shorter time limit could fail a correct system
        params = dict(fault.params)
        for name in VARIED_PARAMETERS:
            if name in params:
                params[name] = self._parameter(fault, name)
        return replace(
            fault,
            trigger=fault.trigger and self._trigger(fault.trigger),
            after_ns=_scaled(fault.after_ns, self.factor()),
            linger_ns=_scaled(fault.linger_ns, self.factor()),
            duration_ns=fault.duration_ns if fault.until else _scaled(fault.duration_ns, self.factor()),
            params=params,
        )

    def _changes(self) -> bool:
        return self._draw.random() < CHANGED_SHARE * self._strength

    def _parameter(self, fault: Fault, name: str) -> int:
        allowed = KINDS[fault.kind].params[name]
        planned = float(fault.params[name])
        farthest = max(abs(planned), LONGEST_NS)  # a large jump must not grow, or it could leave the clock's range
        value = max(-farthest, min(planned * self.factor(), farthest))
        if allowed.lowest is not None:
            value = max(value, allowed.lowest)
        if allowed.highest is not None:
            value = min(value, allowed.highest)
        return round(value)

    def _trigger(self, trigger: str) -> str:
        """A trigger before a call keeps its count, since the next such call may never come."""
        _, site = split_site(trigger)
        if not site or moment_of(site) or not self._changes():
            return trigger
        step = 1 if self._draw.random() < 0.5 else -1
        return with_occurrence(trigger, max(1, parse_trigger(trigger).nth + step))
