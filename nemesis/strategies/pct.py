"""Priority-based reordering: while messages on a slow link wait, several steps happen on the fast ones.

Two to eight directed links get a random priority, which sets their delay. Each link's priority changes at a few random
moments. A bug that depends on few orderings needs only a few changes. (After probabilistic concurrency testing,
Burckhardt et al., ASPLOS 2010. Priorities are expressed as delays of links, because a plan is data that every backend
can execute.)
"""

from itertools import pairwise, permutations

from msgspec.structs import replace

from harness.system_kind import kind_for
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan, members
from nemesis.strategies.frame import Frame, begin, stepped
from nemesis.strategies.moves import random_length, timeout_ns


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "pct", frame)
    role_of = dict(members(plan.cluster))
    links = [
        (source, target) for source, target in permutations(role_of, 2) if _sends_to(role_of[source], role_of[target])
    ]
    slow = sample(draw, links, min(len(links), between(draw, 2, 8)))
    changes = between(draw, 0, 3)
    faults: list[Fault] = []
    for rank, link in enumerate(slow):
        faults += _link_delays(plan, draw, link, rank, len(slow), changes)
    faults = kind_for(plan).on_guessed_links(faults, "pct")
    for _ in range(between(draw, 0, 2)):
        at_ns = stepped(int(draw() * plan.duration_ns))
        kind = choice(draw, ("pause", "kill"))
        faults.append(Fault(kind, "leader", at_ns=at_ns, duration_ns=random_length(plan, draw, kind)))
    return replace(plan, faults=tuple(faults))


def _sends_to(source_role: str, target_role: str) -> bool:
    """Acceptors do not send to acceptors, nor learners to learners. The nodes of a user's system are all replicas."""
    return source_role != target_role or source_role in ("replica", "proposer")


def _link_delays(plan: Plan, draw: Draw, link: tuple[str, str], rank: int, ranks: int, changes: int) -> list[Fault]:
    """The delay faults of one link.

    The first delay follows from ``rank``; each priority change picks a new random rank.
    """
    source, target = link
    changes_ns = [stepped(int(draw() * plan.duration_ns)) for _ in range(changes)]
    moments = sorted({0, *changes_ns, plan.duration_ns})
    faults: list[Fault] = []
    for begin_ns, end_ns in pairwise(moments):
        delay_ns = stepped(timeout_ns(plan) * 2 * (rank + 1) // ranks)
        params: dict[str, Parameter] = {"delay_ns": delay_ns, "jitter_ns": 0, "way": "out", "peer": target}
        faults.append(Fault("delay", f"agent:{source}", at_ns=begin_ns, duration_ns=end_ns - begin_ns, params=params))
        rank = between(draw, 0, ranks - 1)
    return faults
