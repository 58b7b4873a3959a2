"""Slow everything: messages are slow, lost or one-way until the heal. Then the cluster must recover.

Long faults drive timers, backoffs, retries and queues to values where they may get stuck. None of that may block the
cluster after the heal, even if only a bare majority is healed. Such plans can be long, because a stalled cluster costs
few events.
"""

from msgspec.structs import replace

from harness.paxos.strategies.script import Faults, Params, inject, with_faults
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame, begin, spread, stepped
from nemesis.strategies.moves import before_end, random_fault, timeout_ns, timeouts
from nemesis.triggers import ordinal

_LONG_FAULTS = (
    "delay", "delay", "drop", "holes", "throttle", "one_way", "reorder", "duplicate", "stutter", "slow_sync",
    "clock_jump", "clock_jump",
)  # fmt: skip
"""A kind that is listed twice is twice as likely."""
_SHORT_FAULTS = ("kill", "kill", "pause", "partition", "power", "clock_jump", "clock_drift")


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "slow-everything", frame)
    heal = "majority" if draw() < 0.5 else plan.heal
    longer = choice(draw, (1, 1, 3)) if frame.duration_ns is None else 1
    plan = replace(plan, heal=heal, duration_ns=plan.duration_ns * longer)
    faults: list[Fault] = []
    for kind in sample(draw, _LONG_FAULTS, between(draw, 1, 3)):
        begin_ns = before_end(plan, spread(draw, plan.duration_ns, 0.0, 0.8))
        ends_early = draw() < 0.2
        length_ns = timeouts(plan, draw, 3.0, 15.0) if ends_early else UNTIL_THE_END
        faults.append(_long_fault(plan, draw, kind, begin_ns, length_ns))
    if draw() < 0.4:
        faults += _lost_elections(plan, draw)
    for _ in range(between(draw, 0, 6)):
        at_ns = before_end(plan, spread(draw, plan.duration_ns, 0.1, 1.0))
        faults.append(random_fault(plan, draw, choice(draw, _SHORT_FAULTS), at_ns, 6.0))
    return with_faults(plan, draw, faults)


def _lost_elections(plan: Plan, draw: Draw) -> Faults:
    """Each candidate's promises are lost, or arrive after it has given up."""
    first = choice(draw, (1, 1, 2, 4))
    last = between(draw, 4, 16)
    for number in range(first, last + 1):
        late: Params = {"delay_ns": timeouts(plan, draw, 0.5, 3.0), "jitter_ns": 0, "way": "in"}
        lost: Params = {"probability": choice(draw, (1.0, 1.0, 0.8)), "way": "in"}
        kind, params = choice(draw, (("drop", lost), ("drop", lost), ("delay", late)))
        length_ns = timeouts(plan, draw, 0.5, choice(draw, (2.5, 10.0)))
        yield inject(kind, "it", f"{ordinal(number)} prepare", length_ns, **params)


def _long_fault(plan: Plan, draw: Draw, kind: str, at_ns: int, length_ns: int) -> Fault:
    target = choice(draw, ("all", "all", "majority", "minority", "leader"))
    timeout = timeout_ns(plan)
    params: dict[str, Params] = {
        "delay": {"delay_ns": spread(draw, timeout, 0.2, 1.5), "jitter_ns": spread(draw, timeout, 0.0, 1.0)},
        "drop": {"probability": round(0.3 + 0.55 * draw(), 2), "way": choice(draw, ("both", "in", "out"))},
        "holes": {"shape": "holes", "share": round(0.3 + 0.5 * draw(), 2)},
        "throttle": {"per_second": between(draw, 5, 100), "queue_ns": spread(draw, timeout, 1.0, 10.0)},
        "one_way": {"shape": "one_way", "direction": choice(draw, ("deaf", "mute"))},
        "reorder": {"probability": round(0.3 + 0.6 * draw(), 2), "jitter_ns": spread(draw, timeout, 1.0, 5.0)},
        "duplicate": {"probability": round(0.5 + 0.5 * draw(), 2), "jitter_ns": spread(draw, timeout, 1.0, 8.0)},
        "stutter": {"running": round(0.03 + 0.3 * draw(), 2), "period_ns": spread(draw, timeout, 0.1, 1.0)},
        "slow_sync": {"delay_ns": spread(draw, timeout, 0.3, 1.5)},
        # The jump is undone at the heal, so that earlier timestamps seem to lie in the future.
        "clock_jump": {"offset_ns": stepped(int(timeout * 3 * 30 ** draw()))},
    }
    name = "partition" if kind in ("holes", "one_way") else kind
    return inject(name, target, at_ns, length_ns, **params[kind])
