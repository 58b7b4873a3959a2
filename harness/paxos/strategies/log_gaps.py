"""Log gaps: a leader's value reaches no node, its next value reaches one, and later leaders must close the gap.

The next leader closes it with a no-op. Its successor must distinguish "nothing accepted" from "no-op accepted", compare
older votes, and find chosen slots after an open one. So there are several leaders in a row. Each one's Accepts for one
slot reach no voter, and its Accepts for the next slots reach only a few. The node with the oldest votes often leads
again, or installs a snapshot over them and crashes before the snapshot is durable.
"""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.paxos.strategies.elections import bare_quorum, campaign_first, force_election
from harness.paxos.strategies.script import Faults, drop_all, if_power, inject, pick_nodes
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults import Fault
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, begin, stepped
from nemesis.strategies.moves import (
    BACK_NS,
    agents,
    hop,
    hops,
    timeout_ns,
    timeouts,
    with_few_open_slots,
    with_random_duration,
)

_RUN = (5.0, 9.0)
"""Length of a run in election timeouts: three or four leader changes take two or three timeouts."""


class _Leaders(NamedTuple):
    first: str
    second: str
    third: str


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "log-gaps", frame)
    ending = choice(draw, (*[_second_leader_fails] * 3, _second_leader_promises, _second_leader_stays))
    plan = with_few_open_slots(plan, draw, frame, snapshots=(1,) if ending is _second_leader_stays else (0, 0, 1, 3))
    plan = with_random_duration(plan, draw, frame, *_RUN)
    proposers = playing(plan.cluster, "proposer")
    first, second, other = pick_nodes(draw, proposers, 3)
    third = choice(draw, (first, first, other))

    # The first leader leaves a gap, and the second is elected by the voters that have the values after it.
    slot = between(draw, 1, choice(draw, (4, 12)))
    faults, reached = _leave_gap(plan, draw, first, slot)
    trigger = f"agent {first} propose slot {slot + between(draw, 1, 2)}"
    unreached = [name for name in playing(plan.cluster, "acceptor") if name not in reached]
    faults += _next_leader_campaigns(plan, draw, trigger, first, second, unreached)

    # The second leader leaves a gap too, and ``ending`` decides what becomes of it.
    second_slot = slot + choice(draw, (0, 1, 1, 2))
    second_gap, _ = _leave_gap(plan, draw, second, second_slot)
    faults += second_gap
    trigger = f"agent {second} propose slot {choice(draw, (slot, slot + 1, second_slot + 1))}"
    faults += ending(plan, draw, trigger, _Leaders(first, second, third), reached)
    return replace(plan, faults=(campaign_first(plan, first), *faults))


def _leave_gap(plan: Plan, draw: Draw, leader: str, slot: int) -> tuple[list[Fault], list[str]]:
    """The leader's value in ``slot`` reaches no other node, and its next values reach only a few.

    Returns the faults and those nodes.
    """
    target = f"agent:{leader}"
    voters = playing(plan.cluster, "acceptor")
    accept, next_accept = (f"agent {leader} sent_accept slot {number}" for number in (slot, slot + 1))
    instant_ns = max(100_000, stepped(hop(plan) // 4))
    faults = [drop_all(target, accept, instant_ns, "out", limit=len(voters))] if draw() < 0.9 else []
    others = [name for name in voters if name != leader]
    cut_off = sample(draw, others, len(others) - choice(draw, (1, 1, 1, 0)))
    faults += [drop_all(target, next_accept, timeouts(plan, draw, 0.1, 1.0), "out", peer=peer) for peer in cut_off]
    return faults, [name for name in others if name not in cut_off]


def _next_leader_campaigns(
    plan: Plan, draw: Draw, trigger: str, leader: str, successor: str, without: Sequence[str]
) -> Faults:
    """The leader is isolated, and the next one campaigns. Often the voters outside its quorum are isolated too."""
    kind = choice(draw, ("partition", "partition", "kill", "power"))
    after_ns = hops(plan, draw, 0.1, 3.0)
    waits_ns = after_ns + BACK_NS + hops(plan, draw, 1.0, 12.0)
    away_ns = waits_ns + hops(plan, draw, 4.0, choice(draw, (12.0, 40.0)))
    quorum = bare_quorum(plan, draw, successor, (leader, *without))
    rest = [name for name in playing(plan.cluster, "acceptor") if name not in quorum and name != leader]
    target = f"agent:{leader}"
    yield inject(kind, target, trigger, away_ns, after_ns=after_ns, **if_power(kind, "lost"))
    yield from force_election(plan, draw, successor, quorum, trigger, waits_ns)
    if kind == "partition":  # make it step down
        offset_ns = 2 * timeout_ns(plan)
        yield inject("clock_jump", target, trigger, waits_ns - after_ns, after_ns=after_ns, offset_ns=offset_ns)
    if rest and draw() < 0.7:
        yield inject("partition", agents(rest), trigger, waits_ns + hops(plan, draw, 4.0, 10.0), after_ns=after_ns)


def _second_leader_fails(plan: Plan, draw: Draw, trigger: str, leaders: _Leaders, reached: list[str]) -> Faults:
    """The second leader fails too. The third is often elected without the node that has the values after the gap."""
    first, second, third = leaders
    yield from _next_leader_campaigns(plan, draw, trigger, second, third, choice(draw, ((), reached)))
    crash = _crash(plan, draw, choice(draw, (first, third)), "3rd leader", most_hops=6.0)
    if draw() < 0.3:
        yield crash


def _second_leader_promises(plan: Plan, draw: Draw, trigger: str, leaders: _Leaders, reached: list[str]) -> Faults:
    """The second leader promises to the third, and reports chosen slots after an open one. Then the third crashes."""
    _, second, third = leaders
    after_ns = BACK_NS + hops(plan, draw, 4.0, 16.0)
    rest = [name for name in playing(plan.cluster, "acceptor") if name not in (second, third)]
    yield from force_election(plan, draw, third, bare_quorum(plan, draw, third, rest), trigger, after_ns)
    yield _crash(plan, draw, third, "3rd leader", most_hops=16.0)


def _second_leader_stays(plan: Plan, draw: Draw, trigger: str, leaders: _Leaders, reached: list[str]) -> Faults:
    """The second leader stays.

    The first installs a snapshot over its own votes, and crashes before the snapshot is durable.
    """
    installed = f"first agent {leaders.first} installed"
    yield inject(
        "slow_sync", f"agent:{leaders.first}", installed, timeout_ns(plan), delay_ns=hops(plan, draw, 2.0, 12.0)
    )
    yield _crash(plan, draw, leaders.first, installed, most_hops=16.0)


def _crash(plan: Plan, draw: Draw, who: str, trigger: str, most_hops: float) -> Fault:
    kind = choice(draw, ("kill", "kill", "power"))
    after_ns = hops(plan, draw, 0.0, most_hops)
    return inject(kind, f"agent:{who}", trigger, timeouts(plan, draw, 0.1, 1.0), after_ns=after_ns)
