"""Portfolio: one of the other strategies, chosen by weight. The plan names the strategy that generated it.

Every plan also cuts a node's power whenever its disk lacks something that it has sent (``would_forget``), so a recovery
bug need not wait for a lucky crash. Most plans begin with an *opening*, a fault at one of the first leader's first
Accepts, because many bugs show when leaders change with values in flight.

A few plans add an optional feature: processing costs, a damaged disk, local reads, membership changes, checksums,
multi-key operations, epochs, large values, malformed requests, or several of these. A few others run near a capacity,
with a single short fault, or under faults that last.
"""

from msgspec.structs import replace

from harness.paxos.strategies import lasting_faults, near_capacity
from harness.paxos.strategies.checksums import draws_checksums, with_checksums
from harness.paxos.strategies.combined_features import combines_features, with_combined_features
from harness.paxos.strategies.conflicting_values import scenario
from harness.paxos.strategies.damaged_disk import WOULD_FORGET, draws_lost_memory, with_lost_memory
from harness.paxos.strategies.elections import jump_past_timeout, reelect_leader
from harness.paxos.strategies.epochs import draws_epochs, with_epochs
from harness.paxos.strategies.large_values import draws_heavy
from harness.paxos.strategies.long_promise import draws_long_promise
from harness.paxos.strategies.malformed import draws_malformed, with_malformed
from harness.paxos.strategies.members import draws_changes, with_changes
from harness.paxos.strategies.multi_ops import draws_multi_ops, with_multi_ops
from harness.paxos.strategies.reads import read_mode_of, with_old_leaders
from harness.paxos.strategies.resumed_election import draws_second_try
from harness.paxos.strategies.script import inject
from harness.paxos.strategies.sizes import draws_sizes, with_sizes
from nemesis.draws import Draw, choice, stream
from nemesis.faults import Fault
from nemesis.plan import Plan
from nemesis.strategies import choose_by_weight
from nemesis.strategies import generate as generate_by_name
from nemesis.strategies.frame import Frame
from nemesis.strategies.moves import random_ordinal, timeout_ns, timeouts

OPENED = 0.7
"""Share of the plans that get an opening."""
_PLAIN = ("no-faults", "power_sweep", "log-gaps", "leader-behind-compaction", "resumed-election", "long_promise")
"""Strategies without an opening, which would disturb their own scenario or their low fault rate."""
_KINDS = ("kill", "pause", "partition", "power", "clock_jump", "clock_jump", "reelection", "conflict", "conflict")


def generate(seed: int, frame: Frame) -> Plan:
    if draws_heavy(seed, frame):
        plan = generate_by_name("large-values", seed, frame)
        return with_cut_if_unsynced(plan)
    for long_runs in (near_capacity, lasting_faults):
        if long_runs.is_drawn(seed, frame):
            plan = long_runs.generate(seed, frame)
            return with_cut_if_unsynced(plan)
    plan = plain(seed, frame)
    if combines_features(plan):
        return with_combined_features(plan, frame)
    if draws_lost_memory(plan):
        plan = with_lost_memory(plan)
    mode = frame.reads or read_mode_of(plan)
    if mode != "log":
        plan = with_old_leaders(plan, mode, frame)
    elif draws_changes(plan):
        plan = with_changes(plan, frame)
    if draws_sizes(seed, frame):
        plan = with_sizes(plan, frame)
    if draws_epochs(plan, frame):
        plan = with_epochs(plan)
    elif draws_multi_ops(plan, frame):
        plan = with_multi_ops(plan)
    if draws_malformed(plan, frame):
        plan = with_malformed(plan)
    return with_checksums(plan) if draws_checksums(plan, frame) else plan


def plain(seed: int, frame: Frame) -> Plan:
    """The plan without any optional feature."""
    plan = generate_by_name(choose_by_weight(stream(f"{seed}/portfolio")), seed, frame)
    if draws_second_try(plan):
        plan = generate_by_name("resumed-election", seed, frame)
    elif draws_long_promise(seed):
        plan = generate_by_name("long_promise", seed, frame)
    plan = with_cut_if_unsynced(plan)
    draw = stream(f"{seed}/opening")
    if plan.strategy in _PLAIN or draw() >= OPENED:
        return plan
    return replace(plan, faults=(*opening(plan, draw), *plan.faults))


def with_cut_if_unsynced(plan: Plan) -> Plan:
    return replace(plan, faults=(*plan.faults, cut_if_unsynced(plan)))


def cut_if_unsynced(plan: Plan) -> Fault:
    """Return the power cut that is triggered by ``would_forget``. It never fires in correct code."""
    return inject("power", "it", WOULD_FORGET, timeout_ns(plan) // 2)


def opening(plan: Plan, draw: Draw) -> list[Fault]:
    """The first values reach only some acceptors.

    The leader then crashes, is replaced, or steps down and leads again.
    """
    kind = choice(draw, _KINDS)
    occurrence = random_ordinal(draw, up_to_one_of=(4, 12, 40))
    trigger = f"{occurrence} {choice(draw, ('sent_accept', 'propose'))}"
    if kind == "reelection":
        return reelect_leader(plan, draw, trigger=trigger)
    if kind == "conflict":
        return scenario(plan, draw)
    if kind == "clock_jump":
        jump = jump_past_timeout(plan, draw)
        return [inject(kind, "others", trigger, timeouts(plan, draw, 0.05, 0.6), **jump)]
    return [inject(kind, "it", trigger, timeouts(plan, draw, 0.5, 3.0))]
