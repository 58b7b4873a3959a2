"""Heavy: a few values so large that every byte limit is reached, with one fault scenario for each limit.

After a few writes, snapshots are written and sent in pieces, batches and the window are full, and sessions drop results.
Unlike in ``sizes.py``, bytes take no time, so a few hundred commands are enough.
"""

from __future__ import annotations

from msgspec.structs import replace

from harness.paxos.strategies.checksums import can_compare
from nemesis.draws import Draw, between, choice, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import Limits, Plan, Workload, playing
from nemesis.strategies.frame import Frame, framed, settle_share, spread
from nemesis.strategies.moves import hop, unit
from nemesis.triggers import ordinal

SHARE = 0.04
"""The share of the portfolio's plans."""
_TIMEOUTS = 18
"""The length of a scenario in election timeouts. A learner counts as gone after ten."""
_MIXES = (
    {"read": 0.2, "write": 0.4, "cas": 0.4},
    {"read": 0.1, "write": 0.3, "cas": 0.1, "delete": 0.1, "append": 0.3, "counter": 0.1},
)


def draws_heavy(seed: int, frame: Frame) -> bool:
    """Whether the portfolio uses this strategy for the seed. Never if the load or the limits are given."""
    return frame.workload is None and frame.limits is None and stream(f"{seed}/is heavy")() < SHARE


def generate(seed: int, frame: Frame) -> Plan:
    draw, plan = stream(f"{seed}/heavy"), framed(seed, "heavy", frame)
    rate, (keys, value_bytes) = choice(draw, (60.0, 120.0)), choice(draw, ((8, 65_536), (20, 30_000), (40, 30_000)))
    later = choice(draw, (settle_share(rate), settle_share(rate), 1.0))
    mix = choice(stream(f"{seed}/heavy mix"), _MIXES)
    workload = Workload(clients=8, rate=rate, settle_rate=later, keys=keys, mix=mix, value_bytes=value_bytes)
    limits = Limits(
        window=choice(draw, (1, 2, 16)),
        snapshot_every=choice(draw, (2, 5, 10)),
        keep_slots=choice(draw, (0, 10)),
        max_sessions=32,
        checksum_every=choice(draw, (0, 3)) if can_compare(plan) else 0,
    )
    plan = replace(
        plan,
        duration_ns=frame.duration_ns or _TIMEOUTS * unit(plan),
        workload=frame.workload or workload,
        limits=frame.limits or limits,
        client_links_faulty=frame.client_links_faulty is not False,
    )
    stories = [_full_flight, _crashes_between_pieces, _sender_fails, _answers_lost]
    if plan.cluster.deployment == "classic":
        stories += [_learners_away, _learners_away, _learners_forget, _learners_forget]
    story = choice(draw, stories)
    if story is _sender_fails and len(playing(plan.cluster, "learner")) < 3:
        plan = replace(plan, heal="all")  # only the sender's disk may have the compacted slots
    faults = story(plan, draw)
    return replace(plan, faults=tuple(fault for fault in faults if (fault.at_ns or 0) < plan.duration_ns))


def _full_flight(plan: Plan, draw: Draw) -> list[Fault]:
    """The leader's Accepts or their votes are lost until nothing more fits, perhaps until it steps down."""
    faults, at_ns = [], 2 * unit(plan)
    while at_ns < plan.duration_ns:
        lost: dict[str, Parameter] = {"probability": 1.0, "way": choice(draw, ("in", "out"))}
        length_ns = spread(draw, unit(plan), 0.3, choice(draw, (0.7, 1.5)))
        faults.append(Fault("drop", "others", at_ns=at_ns, duration_ns=length_ns, params=lost))
        at_ns += length_ns + spread(draw, unit(plan), 1.0, 4.0)
    return faults


def _crashes_between_pieces(plan: Plan, draw: Draw) -> list[Fault]:
    """Crashes while a checkpoint is written in pieces."""
    sync_ns = plan.disk.sync_ns + plan.disk.jitter_ns
    return [
        Fault(
            choice(draw, ("kill", "power")),
            "it",
            trigger=f"{ordinal(count)} snapshot",
            after_ns=spread(draw, sync_ns, 0, 9),
        )
        for count in range(between(draw, 2, 5), 16)
    ]


def _sender_fails(plan: Plan, draw: Draw) -> list[Fault]:
    """A returning learner needs a snapshot, and its peer fails after a few round trips."""
    learners = playing(plan.cluster, "learner")
    away, back_ns = f"agent:{choice(draw, learners)}", spread(draw, plan.duration_ns, 0.5, 0.7)
    slow: dict[str, Parameter] = {"delay_ns": unit(plan) // 4, "way": "out"}
    gone_ns = back_ns + spread(draw, unit(plan) + 4 * hop(plan), 0.5, 0.9)
    return [
        Fault("kill", away, at_ns=0, duration_ns=back_ns),
        Fault("delay", away, at_ns=back_ns, duration_ns=2 * unit(plan), params=slow),
        Fault(
            "kill",
            "leader" if plan.cluster.deployment == "collapsed" else "role:learner",
            at_ns=gone_ns,
            duration_ns=-1,
        ),
    ]


def _answers_lost(plan: Plan, draw: Draw) -> list[Fault]:
    """Clients ask again for results that their sessions may have dropped."""
    if not plan.client_links_faulty:
        return _full_flight(plan, draw)
    lost: dict[str, Parameter] = {"probability": choice(draw, (0.4, 0.6)), "peer": "clients", "way": "out"}
    return [Fault("drop", "all", at_ns=0, duration_ns=-1, params=lost)]


def _learners_away(plan: Plan, draw: Draw) -> list[Fault]:
    """Learners are away for so long that the leader compacts the log without them."""
    one = f"agent:{choice(draw, playing(plan.cluster, 'learner'))}"
    early_ns, late_ns = spread(draw, unit(plan), 2, 3), spread(draw, unit(plan), 3, 6)
    gone, at_ns = choice(draw, ((_all_learners(plan), late_ns), (one, early_ns), (one, 0)))
    return [Fault(choice(draw, ("kill", "partition")), gone, at_ns=at_ns, duration_ns=-1)]


def _learners_forget(plan: Plan, draw: Draw) -> list[Fault]:
    """A new leader skips the slots that the learners have applied, and then they restart from their snapshots."""
    return [
        Fault("kill", "leader", at_ns=spread(draw, plan.duration_ns, 0.15, 0.6), duration_ns=unit(plan)),
        Fault("kill", _all_learners(plan), trigger="2nd leader", after_ns=spread(draw, hop(plan), 0, 4)),
    ]


def _all_learners(plan: Plan) -> str:
    return f"agent:{','.join(playing(plan.cluster, 'learner'))}"
