"""An opening of the portfolio: two leaders leave different values in one slot, each at few voters.

A third leader then finds both.

Phase 1 must then take the highest-ballot vote, regardless of arrival order or vote count. Random runs rarely get there.
So the first leader reaches a minority, which is then partitioned. The second is elected without it, reaches one voter,
and crashes. Then the minority returns and the others are partitioned. Sometimes the third leader also reaches only one
voter.

In other plans the second leader's voters received only later slots, so it fills the gap with a no-op,
a value like any other.
"""

from collections.abc import Sequence

from harness.paxos.strategies.elections import bare_quorum, campaign_first, force_election
from harness.paxos.strategies.script import Faults, drop_all, if_power, inject, pick_nodes
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults import Fault
from nemesis.plan import Plan, playing
from nemesis.strategies.moves import BACK_NS, DOWN_NS, hop, hops, timeout_ns

_OVER_A_GAP = 0.4
"""The share of plans in which the second leader finds a gap."""
_WITHOUT_FIRST = 0.2
"""The share of plans in which the third leader is elected without the first leader's voters."""


def scenario(plan: Plan, draw: Draw) -> list[Fault]:
    """Return the faults for all three leaders. The contested slot is one of the first in the log."""
    proposers = playing(plan.cluster, "proposer")
    voters = playing(plan.cluster, "acceptor")
    first, second, other = pick_nodes(draw, proposers, 3)
    third = choice(draw, (first, second, other))
    slot = between(draw, 1, choice(draw, (2, 6)))
    first_accept = f"agent {first} sent_accept slot {slot}"
    second_accept = f"agent {second} sent_accept slot {slot}"

    # The first leader reaches a minority, and the second is elected without it.
    without_second = [name for name in voters if name != second]
    reached_first = _reached(draw, first, without_second, between(draw, 1, len(voters) // 2))
    reached_second = _reached(draw, second, [name for name in voters if name not in reached_first], how_many=1)
    gone = [first, *(name for name in reached_first if name != first)]
    quorum = bare_quorum(plan, draw, second, gone)
    election_ns = hops(plan, draw, 2.0, 4.0)
    followers = [name for name in quorum if name != second]
    sees_a_gap = followers[:1] if draw() < _OVER_A_GAP else []
    faults = [
        campaign_first(plan, first),
        *_reach_only(plan, draw, first, reached_first, first_accept, sees_a_gap),
        *_isolate(gone, first_accept, 2 * hop(plan), election_ns + hops(plan, draw, 10.0, 16.0)),
        *force_election(plan, draw, second, quorum, first_accept, election_ns),
        *_reach_only(plan, draw, second, reached_second, second_accept),
    ]

    # The second leader fails, and the third is elected by the voters that hold the two values.
    failure = _leader_fails(plan, draw, second, second_accept)
    back = reached_second if draw() < _WITHOUT_FIRST else [*reached_first, *reached_second]
    quorum = bare_quorum(plan, draw, third, [name for name in voters if name not in back])
    rest = [name for name in voters if name not in (*quorum, second)]
    election_ns = failure.after_ns + BACK_NS + hops(plan, draw, 4.0, 10.0)
    faults += [
        failure,
        *_isolate(rest, second_accept, 0, election_ns + hops(plan, draw, 8.0, 30.0)),
        *force_election(plan, draw, third, quorum, second_accept, election_ns),
    ]
    if draw() < 0.4:
        faults += _reach_only(
            plan, draw, third, _reached(draw, third, voters, how_many=1), f"3rd sent_accept slot {slot}"
        )
    return faults


def _reached(draw: Draw, leader: str, voters: list[str], how_many: int) -> list[str]:
    """The voters that a leader reaches: itself, if it votes, and random others."""
    mine = [name for name in voters if name == leader]
    return [*mine, *sample(draw, [name for name in voters if name != leader], how_many - len(mine))]


def _reach_only(
    plan: Plan, draw: Draw, leader: str, reached: list[str], trigger: str, miss_one: Sequence[str] = ()
) -> Faults:
    """From the trigger on, drop the leader's messages to voters outside ``reached`` (one message for ``miss_one``)."""
    length_ns = hops(plan, draw, 6.0, 12.0)
    for name in playing(plan.cluster, "acceptor"):
        if name != leader and name not in reached:
            limit = {"limit": 1} if name in miss_one else {}
            yield drop_all(f"agent:{leader}", trigger, length_ns, "out", peer=name, **limit)


def _isolate(names: list[str], trigger: str, after_ns: int, until_ns: int) -> Faults:
    """Each of these nodes is cut off from all others."""
    return [inject("partition", f"agent:{name}", trigger, until_ns - after_ns, after_ns=after_ns) for name in names]


def _leader_fails(plan: Plan, draw: Draw, leader: str, trigger: str) -> Fault:
    """The leader crashes or steps down, soon after its Accepts were sent."""
    kind = choice(draw, ("kill", "kill", "power", "clock_jump"))
    after_ns = hops(plan, draw, 2.0, 4.0)
    target = f"agent:{leader}"
    if kind == "clock_jump":
        length_ns = hops(plan, draw, 2.0, 4.0)
        return inject(kind, target, trigger, length_ns, after_ns=after_ns, offset_ns=2 * timeout_ns(plan))
    return inject(kind, target, trigger, DOWN_NS, after_ns=after_ns, **if_power(kind, "lost"))
