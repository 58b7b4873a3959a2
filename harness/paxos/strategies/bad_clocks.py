"""Bad clocks: state left over from a faulty period must not block nodes after the heal.

Either elections fail repeatedly until the heal, or most clocks run ahead and are set back once the leader has failed.
Nodes are then left with long backoffs, a dead leader that still seems alive, or retransmission timers set far in the
future. Little time remains after the heal, and often only one node can lead. The load is small, so such runs are cheap.
"""

from msgspec.structs import replace

from harness.paxos.strategies.script import Faults, inject
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, begin, network_noise, stepped
from nemesis.strategies.moves import agents, before_end, timeout_ns, timeouts, with_random_duration
from nemesis.triggers import ordinal

_LOST = (12.0, 32.0)
"""Length of a run with lost elections, in election timeouts.

Each candidate loses two or three, with growing backoff.
"""
_SET_BACK = (8.0, 16.0)
"""Length of a run in which clocks are set back at the end, in election timeouts."""


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "bad-clocks", frame)
    lost = draw() < 0.6
    clients = choice(draw, (1, 2))
    rate = choice(draw, (15.0, 30.0))
    one_proposer = draw() < 0.7
    plan = frame.with_load(plan, clients=clients, rate=rate, settle_rate=1.0)
    if one_proposer and frame.nodes is None and plan.cluster.deployment == "classic":
        plan = replace(plan, cluster=replace(plan.cluster, proposers=1))
    plan = with_random_duration(plan, draw, frame, *(_LOST if lost else _SET_BACK))
    plan = replace(plan, heal=choice(draw, ("majority", plan.heal)))
    faults = network_noise(plan, draw) if draw() < 0.3 else []
    scenario = _lost_elections if lost else _clocks_set_back
    faults += scenario(plan, draw)
    return replace(plan, faults=tuple(faults))


def _lost_elections(plan: Plan, draw: Draw) -> Faults:
    """Every candidate gets its pre-votes and then loses phase 1 to lost or slow promises, so backoffs grow."""
    had_leader = choice(draw, (False, False, True))
    first_lost = 2 if had_leader else 1  # elections are counted from 1
    way = choice(draw, ("in", "in", "out"))
    begin_ns = before_end(plan, timeouts(plan, draw, 1.0, 3.0))
    kind = choice(draw, ("partition", "partition", "pause", "kill"))
    length_ns = timeouts(plan, draw, 1.0, 4.0)
    if had_leader:
        yield inject(kind, "leader", begin_ns, length_ns)
    slow_ns = timeouts(plan, draw, 1.0, 2.5)
    if draw() < 0.2:
        yield inject("slow_sync", "all", begin_ns, UNTIL_THE_END, delay_ns=slow_ns)
        return
    for number in range(first_lost, first_lost + 16):
        is_first_try = number < first_lost + len(playing(plan.cluster, "proposer"))
        lasts_ns = timeouts(plan, draw, 1.0, 2.5) if is_first_try else timeouts(plan, draw, 4.0, 12.0)
        probability = choice(draw, (1.0, 1.0, 1.0, 0.9))
        yield inject("drop", "it", f"{ordinal(number)} prepare", lasts_ns, probability=probability, way=way)


def _clocks_set_back(plan: Plan, draw: Draw) -> Faults:
    """Most clocks jump ahead by more than the settle time.

    The leader fails, and they jump back before the next election.
    """
    names = playing(plan.cluster, "proposer")
    voters = playing(plan.cluster, "acceptor")
    offset_ns = stepped(int(timeout_ns(plan) * 5 * 20 ** draw()))  # 5 to 100 timeouts, log-uniform
    set_back_ns = plan.duration_ns - timeouts(plan, draw, 0.0, choice(draw, (0.5, 4.0)))
    begin_ns = max(0, set_back_ns - timeouts(plan, draw, 3.0, 6.0))
    gone_ns = max(0, set_back_ns - timeouts(plan, draw, 0.0, choice(draw, (0.5, 1.5))))
    majority = sample(draw, voters, between(draw, len(voters) // 2 + 1, len(voters)))
    jumping = choice(draw, ("all", agents(majority)))
    target = choice(draw, ("leader", "leader", f"agent:{choice(draw, names)}"))
    kind = choice(draw, ("kill", "partition", "pause"))
    yield inject("clock_jump", jumping, begin_ns, max(100_000, set_back_ns - begin_ns), offset_ns=offset_ns)
    yield inject(kind, target, gone_ns, choice(draw, (UNTIL_THE_END, timeouts(plan, draw, 1.0, 3.0))))
