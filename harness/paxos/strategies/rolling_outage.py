"""Rolling outage: nodes go down or are partitioned in turn, so each must catch up from nodes that have gaps themselves.

No node sees everything: when one returns the next one leaves, and old answers arrive late and twice. At the end the
node whose turn is next fails permanently. Some plans have few snapshots, so that nodes catch up from the log; others
have many.
"""

from itertools import cycle

from msgspec.structs import replace

from harness.paxos.strategies.script import Faults, Params, inject
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, begin, network_noise, spread
from nemesis.strategies.moves import before_end, timeouts
from nemesis.strategies.permanent_faults import permanent_fault


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "rolling-outage", frame)
    every = choice(draw, (0, 0, 5, 100))
    page = choice(draw, (128, 512, 4096))
    plan = frame.with_limits(plan, snapshot_every=every, page_bytes=page)
    plan = replace(plan, heal=choice(draw, ("majority", plan.heal)))
    learners = playing(plan.cluster, "learner")
    turns = cycle(sample(draw, learners, len(learners)))
    faults = network_noise(plan, draw) + _late_copies(plan, draw)
    length = choice(draw, (1.0, 2.0))
    at_ns = timeouts(plan, draw, 1.0, 3.0)
    while at_ns < plan.duration_ns:
        away_ns = timeouts(plan, draw, 0.5 * length, 2.0 * length)
        faults += _absence(plan, draw, next(turns), at_ns, away_ns)
        gap_ns = timeouts(plan, draw, 0.0, 0.5) - timeouts(plan, draw, 0.0, 0.3)  # if negative, the outages overlap
        at_ns += max(1, away_ns + gap_ns)
    if draw() < 0.6:
        faults += _permanent_failure(plan, draw, next(turns))
    else:
        faults += permanent_fault(plan, draw)
    return replace(plan, faults=tuple(faults))


def _late_copies(plan: Plan, draw: Draw) -> list[Fault]:
    """Most messages arrive twice, or some much later."""
    copies = round(0.2 + 0.7 * draw(), 2), timeouts(plan, draw, 0.2, 3.0)
    late = round(0.02 + 0.2 * draw(), 2), timeouts(plan, draw, 0.3, 3.0)
    kind = choice(draw, ("duplicate", "duplicate", "reorder"))
    probability, jitter_ns = copies if kind == "duplicate" else late
    if draw() < 0.8:
        return [inject(kind, "all", 0, UNTIL_THE_END, probability=probability, jitter_ns=jitter_ns)]
    return []


def _absence(plan: Plan, draw: Draw, name: str, at_ns: int, away_ns: int) -> Faults:
    kind = choice(draw, ("partition", "partition", "partition", "pause", "kill", "power"))
    params: Params = {}
    if kind == "partition":
        params = {"shape": choice(draw, ("isolate", "isolate", "one_way")), "direction": "deaf"}
    yield inject(kind, f"agent:{name}", at_ns, away_ns, **params)
    if draw() < 0.2:
        crash_ns = before_end(plan, at_ns + spread(draw, away_ns, 0.0, 1.5))
        yield inject(choice(draw, ("kill", "power", "pause")), "leader", crash_ns, timeouts(plan, draw, 0.1, 1.0))


def _permanent_failure(plan: Plan, draw: Draw, name: str) -> list[Fault]:
    """At the end one node fails, and stays down while the others continue."""
    before_ns = timeouts(plan, draw, 0.05, between(draw, 1, 3))
    kind = choice(draw, ("kill", "pause", "partition"))
    return [inject(kind, f"agent:{name}", max(0, plan.duration_ns - before_ns), UNTIL_THE_END)]
