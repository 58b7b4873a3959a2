"""Critical steps: faults at the leader, with a bare quorum left, or between an append and its sync.

A plan combines a few of the scenarios below, whose triggers hit an exact step. An ordinary fault about every two
election timeouts forces leader changes.
"""

from harness.paxos.strategies.script import (
    Params,
    drop_all,
    if_power,
    inject,
    random_times,
    random_unsynced,
    with_faults,
)
from nemesis.draws import Draw, between, choice, stream, weighted
from nemesis.faults import Fault
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, begin, network_noise, spread
from nemesis.strategies.moves import before_end, random_length, random_ordinal, timeout_ns, timeouts
from nemesis.triggers import ordinal


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "critical-steps", frame)
    faults = network_noise(plan, draw)
    for _ in range(between(draw, 2, 5)):
        scenario = choice(draw, _SCENARIOS)
        if scenario is corrupt_log and any(fault.kind == "corrupt" for fault in faults):
            continue  # a second acceptor that refuses to start could leave no majority
        faults += scenario(plan, draw)
    for at_ns in random_times(plan, draw, first=(1.0, 3.0), gap=(1.0, 3.0)):
        kind = weighted(draw, {"kill": 1.0, "pause": 2.0, "partition": 2.0, "power": 1.0})
        faults.append(inject(kind, "leader", at_ns, random_length(plan, draw, kind)))
    return with_faults(plan, draw, faults)


def _often_early_ordinal(draw: Draw, *, up_to: int) -> str:
    """An ordinal for a trigger. Half of the time it is at most 4th, otherwise at most ``up_to``."""
    return random_ordinal(draw, up_to_one_of=(min(4, up_to), up_to))


def between_append_and_sync(plan: Plan, draw: Draw) -> list[Fault]:
    """The power fails when records are appended and not synced, or synced and the answers not sent."""
    moment = choice(draw, ("appended", "appended", "synced"))
    target = choice(draw, ("it", "it", "all"))
    length_ns = random_length(plan, draw, "power")
    trigger = f"{_often_early_ordinal(draw, up_to=200)} {moment}"
    return [inject("power", target, trigger, length_ns, unsynced=random_unsynced(draw))]


def after_a_promise_or_vote(plan: Plan, draw: Draw) -> list[Fault]:
    """An acceptor crashes right after a promise or vote, which it must not forget."""
    event = choice(draw, ("promised", "accepted", "sent_promise", "sent_accepted"))
    kind = choice(draw, ("power", "power", "kill"))
    unsynced = random_unsynced(draw)
    trigger = f"{_often_early_ordinal(draw, up_to=150)} {event}"
    return [inject(kind, "it", trigger, random_length(plan, draw, kind), **if_power(kind, unsynced))]


def leader_in_mid_proposal(plan: Plan, draw: Draw) -> list[Fault]:
    """The leader fails when its first Accepts leave, so its value is at some acceptors or at none."""
    kind = choice(draw, ("kill", "pause", "partition", "power"))
    params: Params = {}
    if kind == "partition" and draw() < 0.5:
        params = {"shape": "one_way", "direction": choice(draw, ("deaf", "mute"))}
    length_ns = timeouts(plan, draw, 0.5, 4.0)
    trigger = f"{_often_early_ordinal(draw, up_to=150)} {choice(draw, ('propose', 'sent_accept'))}"
    return [inject(kind, "it", trigger, length_ns, **params)]


def value_at_one_acceptor(plan: Plan, draw: Draw) -> list[Fault]:
    """Only one message of a broadcast arrives, and its sender fails. The next leader may or may not find the value."""
    event = choice(draw, ("sent_accept", "sent_accept", "sent_prepare"))
    number = between(draw, 1, choice(draw, (4, 150)))
    lost = between(draw, 1, 3)
    kind = choice(draw, ("kill", "pause", "partition", "power"))
    return [
        drop_all("it", f"{ordinal(number)} {event}", timeout_ns(plan), "out", limit=lost),
        inject(kind, "it", f"{ordinal(number + lost + 1)} {event}", timeouts(plan, draw, 0.5, 4.0)),
    ]


def new_leader(plan: Plan, draw: Draw) -> list[Fault]:
    """A new leader, or a node that begins phase 1, fails at once; or all others do."""
    trigger = f"{_often_early_ordinal(draw, up_to=6)} {choice(draw, ('leader', 'prepare'))}"
    kind = choice(draw, ("kill", "pause", "partition"))
    target = choice(draw, ("it", "it", "others")) if kind != "partition" else "it"
    return [inject(kind, target, trigger, timeouts(plan, draw, 0.3, 3.0))]


def edge_of_the_quorum(plan: Plan, draw: Draw) -> list[Fault]:
    """While a minority is down or paused, so that every vote counts, one more voter loses power.

    Then the minority returns.
    """
    at_ns = spread(draw, plan.duration_ns, 0.05, 0.5)
    away_ns = timeouts(plan, draw, 3.0, 8.0)
    kind = choice(draw, ("kill", "pause", "power"))
    second_ns = before_end(plan, at_ns + timeouts(plan, draw, 0.5, 4.0))
    voter = choice(draw, ("role:acceptor", "leader"))
    down_ns = random_length(plan, draw, "power")
    return [
        inject(kind, "minority", at_ns, away_ns),
        inject("power", voter, second_ns, down_ns, unsynced=random_unsynced(draw)),
    ]


def handover(plan: Plan, draw: Draw) -> list[Fault]:
    """A leader is isolated with votes that no other node has.

    Its successor crashes with its own votes in flight, just before the first leader returns. The third leader must
    choose between different values in one slot.
    """
    at_ns = spread(draw, plan.duration_ns, 0.05, 0.7)
    away_ns = timeouts(plan, draw, 1.5, 3.5)
    fall_ns = before_end(plan, at_ns + away_ns - timeouts(plan, draw, 0.0, 0.3))
    kind = choice(draw, ("kill", "pause", "power"))
    return [
        inject("partition", "leader", at_ns, away_ns),
        inject(kind, "leader", fall_ns, timeouts(plan, draw, 3.0, 6.0)),
    ]


def whole_cluster(plan: Plan, draw: Draw) -> list[Fault]:
    """The power of all nodes fails at once while some slots are undecided."""
    event, most = choice(draw, (("accepted", 200), ("propose", 100), ("chosen", 200), ("snapshot", 6), ("cut", 6)))
    trigger = f"{_often_early_ordinal(draw, up_to=most)} {event}"
    return [inject("power", "all", trigger, random_length(plan, draw, "power"), unsynced=random_unsynced(draw))]


def left_behind(plan: Plan, draw: Draw) -> list[Fault]:
    """A learner is isolated until the others have compacted their logs, and loses its power while it catches up."""
    at_ns = spread(draw, plan.duration_ns, 0.05, 0.4)
    target = choice(draw, ("role:learner", "minority"))
    faults = [inject("partition", target, at_ns, timeouts(plan, draw, 4.0, 10.0))]
    if draw() < 0.5:
        faults.append(
            inject("power", "it", f"{_often_early_ordinal(draw, up_to=3)} installed", unsynced=random_unsynced(draw))
        )
    return faults


def corrupt_log(plan: Plan, draw: Draw) -> list[Fault]:
    """Old records of an acceptor are corrupted while it is down, and it must refuse to start.

    A power cut first removes the newest lines of its marker file (``paxos_impl/storage/marker.py``), so only the log itself can
    reveal the damage.
    """
    at_ns = spread(draw, plan.duration_ns, 0.2, 0.9)
    length_ns = random_length(plan, draw, "kill")
    target = choice(stream(f"{plan.seed}/rotten disk"), playing(plan.cluster, "acceptor"))
    return [inject(kind, f"agent:{target}", at_ns, length_ns) for kind in ("power", "corrupt")]


_SCENARIOS = (
    between_append_and_sync,
    after_a_promise_or_vote,
    leader_in_mid_proposal,
    value_at_one_acceptor,
    new_leader,
    edge_of_the_quorum,
    handover,
    whole_cluster,
    left_behind,
    corrupt_log,
)
