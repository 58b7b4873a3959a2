"""Random quorums: repeated elections with a random candidate and a random bare quorum. Each leader reaches few voters.

Two quorums may share only one member, and phase 1 must cope with what that member missed. Normally the fastest node
wins with all votes. Here the clocks of a bare quorum jump until they would grant a pre-vote, and one jumps further to
become the candidate, while the other nodes are partitioned. Each voter misses some of the leader's Accepts. Sometimes
two candidates share a round, or a node that campaigns again gets late answers to its earlier attempt.
"""

from msgspec.structs import replace

from harness.paxos.strategies.elections import clock_jumps
from harness.paxos.strategies.script import Faults, Params, inject, with_faults
from nemesis.draws import Draw, between, choice, sample, stream
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Plan, playing
from nemesis.strategies.frame import Frame, begin, stepped
from nemesis.strategies.moves import (
    agents,
    before_end,
    hop,
    hops,
    random_length,
    timeout_ns,
    timeouts,
    with_contended_slots,
)
from nemesis.triggers import ordinal

_HOPS = 6
"""The number of message delays from the clock jump to the first Accepts: pre-vote, phase 1 and its syncs."""
_ELECTIONS = 12
"""The approximate number of elections in a run. A few are enough, and short runs are cheap."""


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "random-quorums", frame)
    plan = with_contended_slots(plan, draw, frame)
    every = choice(draw, (0, 1, 2, 5))
    kept = choice(draw, (0, 2, 10))
    page = choice(draw, (64, 512))
    lossy_share = choice(draw, (0.3, 0.6, 0.9))
    term_hops = choice(draw, (1.0, 4.0, 12.0))
    window = choice(draw, (2, 3, 4, 16))
    plan = frame.with_limits(
        plan, snapshot_every=every, keep_slots=kept, page_bytes=page, window=window, batch_commands=1
    )
    enough_ns = timeouts(plan, draw, 1.0, 2.0) + _ELECTIONS * int((_HOPS + term_hops) * hop(plan))
    plan = replace(plan, duration_ns=frame.duration_ns or min(plan.duration_ns, stepped(enough_ns)))
    retry_ms = choice(draw, (20, 60))
    retransmit_ms = choice(draw, (40, 150))
    plan = frame.with_timing(plan, client_retry_ns=retry_ms * MILLISECOND, retransmit_ns=retransmit_ms * MILLISECOND)
    repeat_share = choice(draw, (0.1, 0.4, 0.7))
    faults: list[Fault] = []
    elections: list[tuple[int, str]] = []  # (time, first candidate)
    at_ns = timeouts(plan, draw, 0.2, 1.0)
    candidates = _candidates(plan, draw)
    while at_ns < plan.duration_ns:
        elections.append((at_ns, candidates[0]))
        faults += _election(plan, draw, at_ns, candidates)
        faults += _leader_faults(plan, draw, len(elections), lossy_share)
        others = _candidates(plan, draw)
        same = draw() < repeat_share
        candidates = candidates if same else others
        at_ns += hops(plan, draw, _HOPS, _HOPS + 2 * term_hops)
    faults += _old_answers(plan, stream(f"{seed}/coup/answers"), elections)
    return with_faults(plan, draw, faults)


def _candidates(plan: Plan, draw: Draw) -> list[str]:
    """One candidate in most cases, sometimes two."""
    candidates = sample(draw, playing(plan.cluster, "proposer"), 2)
    return candidates[: 2 if draw() < 0.25 else 1]


def _election(plan: Plan, draw: Draw, at_ns: int, candidates: list[str]) -> Faults:
    """An election that only a bare quorum hears. A second candidate's Prepares may arrive after the first has won."""
    voters = playing(plan.cluster, "acceptor")
    others = sample(draw, [name for name in voters if name not in candidates], len(voters))
    needed = len(voters) // 2 + 1
    if candidates[0] in voters:
        needed -= 1  # it votes for itself
    quorum = others[:needed]
    away = others[needed:]
    short_ns = hops(plan, draw, 2.0, 6.0)
    lasts_ns = hops(plan, draw, 4.0, 12.0)
    yield from clock_jumps(plan, quorum, candidates, at_ns, short_ns)
    delay_ns = hops(plan, draw, 2.0, 8.0)
    if len(candidates) > 1:
        late_ns = before_end(plan, at_ns + hops(plan, draw, 0.5, 2.5))
        yield inject("delay", f"agent:{candidates[0]}", late_ns, timeout_ns(plan) // 3, way="out", delay_ns=delay_ns)
    if draw() < 0.7 and away:
        yield inject("partition", agents(away), at_ns, lasts_ns, shape=choice(draw, ("isolate", "one_way")))


def _old_answers(plan: Plan, draw: Draw, elections: list[tuple[int, str]]) -> Faults:
    """Delay one voter's replies to a candidate until that node campaigns again."""
    share = choice(draw, (0.0, 0.4, 0.8))
    voters = playing(plan.cluster, "acceptor")
    for index, (at_ns, candidate) in enumerate(elections[:-1]):
        voter = choice(draw, voters)
        begin_ns = at_ns + hops(plan, draw, 1.5, 3.0)
        spared_ns = hops(plan, draw, 0.0, 2.5)
        jitter_ns = hops(plan, draw, 0.0, 2.0)
        again_ns = next((then_ns for then_ns, name in elections[index + 1 :] if name == candidate), None)
        if again_ns is None or voter == candidate or draw() >= share:
            continue
        delay_ns = max(0, again_ns - at_ns - spared_ns)
        params: Params = {"way": "out", "peer": candidate, "delay_ns": delay_ns, "jitter_ns": jitter_ns}
        yield inject("delay", f"agent:{voter}", begin_ns, again_ns - begin_ns, **params)


def _leader_faults(plan: Plan, draw: Draw, number: int, share: float) -> Faults:
    """Lose or delay some messages of the ``number``-th leader, and sometimes crash it."""
    trigger = f"{ordinal(number)} leader"
    yield from (
        _lost_messages(plan, draw, trigger, name) for name in playing(plan.cluster, "acceptor") if draw() < share
    )
    if draw() < 0.3:
        way = choice(draw, ("in", "in", "out"))
        delay_ns = hops(plan, draw, 4.0, 40.0)
        yield inject("delay", "it", trigger, timeout_ns(plan), way=way, delay_ns=delay_ns, limit=between(draw, 2, 12))
    if draw() < 0.1:
        kind = choice(draw, ("kill", "power", "pause"))
        after_ns = hops(plan, draw, 0.0, 3.0)
        yield inject(kind, "it", trigger, random_length(plan, draw, kind, 1.0), after_ns=after_ns)


def _lost_messages(plan: Plan, draw: Draw, trigger: str, peer: str) -> Fault:
    """Drop the leader's messages to this peer: the first few, those after a short while, a random half, or all."""
    what = choice(draw, ("first", "later", "some", "some", "some", "all"))
    first = between(draw, 1, 4)
    after_ns = hops(plan, draw, 0.2, 3.0)
    lasts_ns = timeouts(plan, draw, 0.3, 1.0)
    params: Params = {"probability": 0.5 if what == "some" else 1.0, "way": "out", "peer": peer}
    if what == "first":
        params["limit"] = first
    after_ns = after_ns if what == "later" else 0
    return inject("drop", "it", trigger, lasts_ns, after_ns=after_ns, **params)
