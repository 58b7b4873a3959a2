"""Repeated catch-up: a node catches up after an absence, and gets the same answers again much later.

Nodes take turns being briefly down or partitioned. The catch-up answers arrive again, reordered and several election
timeouts later, and must not undo what the node has learned since. Often the one node that missed nothing then fails,
and the last node to return must catch up from the others.

Names that end in ``at_ns`` are instants since the load began; the other ``_ns`` names are durations.
"""

from msgspec.structs import replace

from harness.paxos.strategies.script import Faults, Params, inject, random_times
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, begin, network_noise
from nemesis.strategies.moves import before_end, timeouts
from nemesis.strategies.permanent_faults import permanent_fault


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "repeated-catch-up", frame)
    every = choice(draw, (0, 0, 0, 10, 100))
    page = choice(draw, (128, 512, 4096))
    keep = choice(draw, (10, 100))
    plan = frame.with_limits(plan, snapshot_every=every, page_bytes=page, keep_slots=keep)
    plan = replace(plan, heal=choice(draw, ("majority", "majority", plan.heal)))
    learners = playing(plan.cluster, "learner")
    order = sample(draw, learners, len(learners))
    laggard = order[0]  # is away for most of the last phase
    informed = order[-1]  # misses nothing
    last_phase_ns = timeouts(plan, draw, 2.0, 8.0)
    faults = network_noise(plan, draw)
    for count, at_ns in enumerate(random_times(plan, draw, first=(0.5, 2.0), gap=(0.3, 2.0))):
        in_last_phase = at_ns >= plan.duration_ns - last_phase_ns
        spared = (laggard, informed) if in_last_phase else (informed,)
        eligible = [name for name in order if name not in spared] or order
        faults += _absence(plan, draw, eligible[count % len(eligible)], at_ns)
    if draw() < 0.7:
        faults += _last_catch_up(plan, draw, laggard, informed, last_phase_ns)
    else:
        faults += permanent_fault(plan, draw)
    return replace(plan, faults=tuple(faults))


def _absence(plan: Plan, draw: Draw, name: str, at_ns: int) -> Faults:
    """The node misses a few slots, and its incoming messages are duplicated when it returns."""
    absence_ns = timeouts(plan, draw, 0.2, 1.5)
    kind = choice(draw, ("partition", "partition", "drop", "pause", "kill"))
    params: Params = {"probability": 0.5, "way": "in"} if kind == "drop" else {}
    yield inject(kind, f"agent:{name}", at_ns, absence_ns, **params)
    probability = choice(draw, (1.0, 0.9, 0.5))
    jitter_ns = timeouts(plan, draw, 0.5, 4.0)
    returns_at_ns = before_end(plan, at_ns + absence_ns)
    duplication_ns = timeouts(plan, draw, 0.3, 1.0)
    yield inject(
        "duplicate",
        f"agent:{name}",
        returns_at_ns,
        duplication_ns,
        probability=probability,
        jitter_ns=jitter_ns,
        way="in",
    )


def _last_catch_up(plan: Plan, draw: Draw, laggard: str, informed: str, last_phase_ns: int) -> Faults:
    """One node misses many slots. Just before it returns, the node that missed nothing fails permanently.

    The usual order is: the laggard leaves, the informed node fails, the laggard returns, the load ends.
    """
    kind = choice(draw, ("kill", "pause", "partition"))
    end_at_ns = plan.duration_ns
    catch_up_ns = timeouts(plan, draw, 0.05, 0.5)
    both_away_ns = timeouts(plan, draw, 0.0, between(draw, 1, 2))
    returns_at_ns = end_at_ns - catch_up_ns
    # A very short plan has no room for all of it.
    fails_at_ns = max(0, returns_at_ns - both_away_ns)
    leaves_at_ns = max(0, end_at_ns - last_phase_ns)
    absence_ns = max(1, returns_at_ns - leaves_at_ns)
    yield inject("partition", f"agent:{laggard}", leaves_at_ns, absence_ns)
    yield inject(kind, f"agent:{informed}", fails_at_ns, UNTIL_THE_END)
