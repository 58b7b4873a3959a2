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
    """Make exactly this quorum elect the candidate.

    Advance their clocks until they would grant a pre-vote, and the candidate's clock until it campaigns.
    """
    voters = [name for name in quorum if name != candidate]
    faults = []
    for names, offset_ns in ((voters, timeout_ns(plan)), ([candidate], 5 * timeout_ns(plan))):
        if names:
            length_ns = hops(plan, draw, 2.0, 6.0)
            jump = inject("clock_jump", agents(names), trigger, length_ns, after_ns=after_ns, offset_ns=offset_ns)
            faults.append(jump)
    return faults


def campaign_first(plan: Plan, name: str) -> Fault:
    """Advance the node's clock at the start of the run, so that it is the first candidate."""
    return inject("clock_jump", f"agent:{name}", 0, timeout_ns(plan), offset_ns=2 * timeout_ns(plan))


def jump_past_timeout(plan: Plan, draw: Draw) -> Params:
    """The parameters of a clock jump that makes the leader seem silent for more than an election timeout."""
    return {"offset_ns": timeouts(plan, draw, 1.0, 2.5)}


def reelect_leader(plan: Plan, draw: Draw, at_ns: int = 0, trigger: str | None = None) -> list[Fault]:
    """Make the leader step down and win the next election, so that replies to its old ballot arrive during its new one.

    One clock jump makes it step down, and a second ends its backoff. Starts at ``at_ns``, or at the trigger.
    """
    steps_down_ns = hops(plan, draw, 0.0, 3.0)
    again_ns = hops(plan, draw, 4.0, 7.0)
    probability = choice(draw, (0.3, 0.6, 0.9))
    jitter_ns = hops(plan, draw, 6.0, 24.0)
    leader = "leader" if trigger is None else "it"  # "it" is the node that fired the trigger
    short_ns = hops(plan, draw, 2.0, 6.0)
    faults = []

    def add(kind: str, target: str, params: Params, *, after_ns: int, length_ns: int = short_ns) -> None:
        if trigger is not None:
            faults.append(inject(kind, target, trigger, length_ns, after_ns=after_ns, **params))
        elif at_ns + after_ns < plan.duration_ns:
            faults.append(inject(kind, target, at_ns + after_ns, length_ns, **params))

    late_replies: Params = {"probability": probability, "jitter_ns": jitter_ns, "way": "in"}
    add("reorder", leader, late_replies, after_ns=0, length_ns=again_ns)
    add("clock_jump", leader, {"offset_ns": 2 * timeout_ns(plan)}, after_ns=steps_down_ns)
    add("clock_jump", leader, {"offset_ns": 5 * timeout_ns(plan)}, after_ns=again_ns)
    add("clock_jump", "others", {"offset_ns": timeout_ns(plan)}, after_ns=again_ns)
    return faults
