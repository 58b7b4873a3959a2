"""Power sweep: one power cut in each plan, at one append or sync of one node.

``sweep`` enumerates all such plans, and ``generate`` picks a random one for the portfolio.
"""

from collections.abc import Iterator, Mapping
from itertools import product

from msgspec.structs import replace

from harness.paxos.strategies.script import inject
from nemesis.draws import between, choice
from nemesis.plan import Plan, members
from nemesis.strategies.frame import Frame, begin, spread
from nemesis.strategies.moves import random_length, random_ordinal, timeout_ns
from nemesis.triggers import ordinal

BOUNDARIES = ("appended", "synced")
UNSYNCED = ("lost", "torn")


def sweep(
    plan: Plan, boundaries: Mapping[str, Mapping[str, int]], targets: tuple[str, ...] = ("it",)
) -> Iterator[Plan]:
    """One plan for each append or sync, loss mode and target (``it``: that node; ``all``: the cluster).

    ``boundaries``: node name -> "appended" or "synced" -> its count in a run of ``plan``. The power cut comes before
    the plan's own faults, and lasts one election timeout.
    """
    for (agent, counts), event in product(boundaries.items(), BOUNDARIES):
        for number, target, unsynced in product(range(1, counts.get(event, 0) + 1), targets, UNSYNCED):
            cut = inject(
                "power", target, f"{ordinal(number)} agent {agent} {event}", timeout_ns(plan), unsynced=unsynced
            )
            yield replace(plan, strategy="power_sweep", faults=(cut, *plan.faults))


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "power_sweep", frame)
    agent = choice(draw, [name for name, role in members(plan.cluster) if role != "learner"])
    event = choice(draw, BOUNDARIES)
    which = random_ordinal(draw, up_to_one_of=(5, 30, 150))
    target = choice(draw, ("it", "it", "all"))
    unsynced = choice(draw, UNSYNCED)
    length_ns = random_length(plan, draw, "power")
    faults = [inject("power", target, f"{which} agent {agent} {event}", length_ns, unsynced=unsynced)]
    for _ in range(between(draw, 0, 3)):
        at_ns = spread(draw, plan.duration_ns, 0.05, 0.9)
        faults.append(inject("kill", "leader", at_ns, random_length(plan, draw, "kill")))
    return replace(plan, faults=tuple(faults))
