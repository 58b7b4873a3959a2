"""Clock jumps that decide who wins an election, and with which voters."""

from collections.abc import Sequence

from harness.paxos.strategies.script import Params, inject
from nemesis.draws import Draw, choice, sample
from nemesis.faults import Fault
from nemesis.plan import Plan, playing
from nemesis.strategies.moves import agents, hops, timeout_ns, timeouts


def bare_quorum(plan: Plan, draw: Draw, candidate: str, without: Sequence[str]) -> list[str]:
    """Return a smallest majority. It includes the candidate if that is a voter, and avoids ``without`` if possible."""
    voters = playing(plan.cluster, "acceptor")
    others = sample(draw, [name for name in voters if name != candidate], len(voters))
    others.sort(key=lambda name: name in without)
    mine = [name for name in voters if name == candidate]
    return (mine + others)[: len(voters) // 2 + 1]


def force_election(
    plan: Plan, draw: Draw, candidate: str, quorum: Sequence[str], trigger: str, after_ns: int
) -> list[Fault]:
    """Make exactly this quorum elect the candidate: advance their clocks until they would grant a pre-vote, and the
    candidate's clock until it campaigns."""
    voters = [name for name in quorum if name != candidate]
    return [
        inject("clock_jump", agents(names), trigger, hops(plan, draw, 2.0, 6.0), after_ns=after_ns, offset_ns=ahead_ns)
        for names, ahead_ns in ((voters, timeout_ns(plan)), ([candidate], 5 * timeout_ns(plan)))
        if names
    ]


def clock_jumps(
    plan: Plan, voters: Sequence[str], candidates: Sequence[str], at_ns: int, length_ns: int
) -> list[Fault]:
    """Advance the voters' clocks until they would grant a pre-vote, and the candidates' clocks until they campaign."""
    return [
        inject("clock_jump", agents(names), at_ns, length_ns, offset_ns=ahead_ns)
        for names, ahead_ns in ((voters, timeout_ns(plan)), (candidates, 2 * timeout_ns(plan)))
        if names
    ]


def campaign_first(plan: Plan, name: str) -> Fault:
    """Advance the node's clock at the start of the run, so that it is the first candidate."""
    return inject("clock_jump", f"agent:{name}", 0, timeout_ns(plan), offset_ns=2 * timeout_ns(plan))


def jump_past_timeout(plan: Plan, draw: Draw) -> Params:
    """The parameters of a clock jump that makes the leader seem silent for more than an election timeout."""
    return {"offset_ns": timeouts(plan, draw, 1.0, 2.5)}


def reelect_leader(plan: Plan, draw: Draw, at_ns: int = 0, trigger: str | None = None) -> list[Fault]:
    """Make the leader step down and win the next election, so that replies to its old ballot arrive during its new one.
    One clock jump makes it step down, and a second ends its backoff. Starts at ``at_ns``, or at the trigger."""
    steps_down_ns = hops(plan, draw, 0.0, 3.0)
    again_ns = hops(plan, draw, 4.0, 7.0)
    probability = choice(draw, (0.3, 0.6, 0.9))
    jitter_ns = hops(plan, draw, 6.0, 24.0)
    leader = "leader" if trigger is None else "it"
    short_ns = hops(plan, draw, 2.0, 6.0)
    steps: list[tuple[str, str, int, int, Params]] = [
        ("reorder", leader, 0, again_ns, {"probability": probability, "jitter_ns": jitter_ns, "way": "in"}),
        ("clock_jump", leader, steps_down_ns, short_ns, {"offset_ns": 2 * timeout_ns(plan)}),
        ("clock_jump", leader, again_ns, short_ns, {"offset_ns": 5 * timeout_ns(plan)}),
        ("clock_jump", "others", again_ns, short_ns, {"offset_ns": timeout_ns(plan)}),
    ]
    return [
        inject(kind, target, at_ns + after_ns, length_ns, **params)
        if trigger is None
        else inject(kind, target, trigger, length_ns, after_ns=after_ns, **params)
        for kind, target, after_ns, length_ns, params in steps
        if trigger is not None or at_ns + after_ns < plan.duration_ns
    ]
