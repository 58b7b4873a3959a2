"""The frame of a plan: everything except its faults. Settings that the caller omits are generated from the seed.

Clusters, limits and key sets are small and runs take a second or two. So situations that are rare in a long run of a
large cluster, such as a full window, a snapshot or two commands on one key, are common here.
"""

from typing import Any

import msgspec
from msgspec.structs import replace

from harness.system_kind import kind_deployed_as
from nemesis.draws import Draw, between, choice, stream, weighted
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import DEFAULT_MIX, MILLISECOND, Cluster, Disk, Limits, Network, Plan, Timing, Workload
from nemesis.plan.data import Deployment, Heal, Reads
from nemesis.plan.validation import MAX_MESSAGE_BYTES

STEP_NS = 100_000
"""Generated times are multiples of this."""

_ADAPTIVE_SHARE = 0.75
_DEPLOYMENTS: tuple[Deployment, ...] = ("collapsed", "collapsed", "classic")
_MIXES: tuple[dict[str, float], ...] = (
    DEFAULT_MIX,
    {"read": 0.5, "write": 0.5},
    {"read": 0.3, "write": 0.1, "cas": 0.6},
    {"read": 0.3, "append": 0.7},
    {"read": 0.3, "write": 0.25, "delete": 0.25, "cas": 0.2},
    {"read": 0.2, "local-read": 0.4, "write": 0.4},
)

_RATES = (15, 15, 30, 30, 30, 60, 60, 60, 60, 120, 120, 400)
"""Operations per second. Bugs need many leader changes but few commands, and a small load makes runs cheaper."""

_DURATIONS_MS = (800, 2400)
_SETTLES_MS = (1200, 1200, 2000)
"""Settle times.

Most are just long enough for a stable leader, since little breaks after healing; some allow for late bugs.
"""

VALUES_PER_PAGE = 4
"""A page (one catch-up message) holds at least this many values, unless that exceeds the maximum message size."""

_SETTLE_RATE = 12.5
"""The lowest rate after the heal, in operations per second.

Every client must send a request in time to show progress.
"""


class Frame(msgspec.Struct, frozen=True):
    """The settings that the caller has fixed. A strategy generates those that are None."""

    base: Plan = Plan()
    """The source of the settings that are never generated: timing, planted bug and name."""
    deployment: Deployment | None = None
    nodes: int | None = None
    """The number of replicas, or of acceptors if the roles are separate."""
    duration_ns: int | None = None
    settle_ns: int | None = None
    workload: Workload | None = None
    limits: Limits | None = None
    client_links_faulty: bool | None = None
    reads: Reads | None = None
    """Applies only if the roles are co-located."""
    real_time: bool = False
    """The plan is for real processes."""
    is_extended: bool = False
    """The caller adds load or faults, so the plan must leave capacity for them."""

    @property
    def is_free(self) -> bool:
        """Whether the plan is simulated, and its strategy alone chooses the load, the limits and all times."""
        if self.workload or self.limits or self.duration_ns or self.base.timing != Timing():
            return False
        return not self.real_time and not self.is_extended

    def with_load(self, plan: Plan, **changes: Any) -> Plan:
        """Change the plan's workload, unless the caller has fixed it.

        A new ``rate`` implies a matching ``settle_rate``.
        """
        if "rate" in changes:
            changes.setdefault("settle_rate", settle_share(changes["rate"]))
        return replace(plan, workload=self.workload or replace(plan.workload, **changes))

    def with_limits(self, plan: Plan, **changes: Any) -> Plan:
        """Change the plan's limits, unless the caller has fixed them."""
        return replace(plan, limits=self.limits or replace(plan.limits, **changes))

    def with_timing(self, plan: Plan, **changes: Any) -> Plan:
        """Change the plan's timing, unless the caller has fixed it."""
        if self.base.timing == Timing():
            return replace(plan, timing=replace(plan.timing, **changes))
        return plan


def begin(seed: int, strategy: str, frame: Frame) -> tuple[Plan, Draw]:
    """A plan without faults, and the strategy's own random stream."""
    return framed(seed, strategy, frame), stream(f"{seed}/{strategy}")


def framed(seed: int, strategy: str, frame: Frame) -> Plan:
    """A plan without faults. Each setting is generated from its own random stream."""
    base = frame.base

    def stream_for(name: str) -> Draw:
        return stream(f"{seed}/frame/{name}")

    random_deployment: Deployment = choice(stream_for("deployment"), _DEPLOYMENTS)
    nodes = frame.nodes or choice(stream_for("nodes"), (3, 3, 5))
    cluster = cluster_of(frame.deployment or random_deployment, nodes, base.cluster)
    if frame.nodes is None and cluster.deployment != "collapsed":
        draw = stream_for("others")
        counts = (1, 2, 2, 2, 3)
        cluster = replace(cluster, proposers=choice(draw, counts), learners=choice(draw, counts))
    faulty = stream_for("client links")() < 0.15
    heal: Heal = "majority" if stream_for("heal")() < 0.3 else base.heal
    return replace(
        base,
        seed=seed,
        strategy=strategy,
        cluster=cluster,
        timing=Timing(adaptive=is_adaptive(seed, frame)) if base.timing == Timing() else base.timing,
        duration_ns=frame.duration_ns or stepped(between(stream_for("duration"), *_DURATIONS_MS) * MILLISECOND),
        settle_ns=frame.settle_ns or choice(stream_for("settle"), _SETTLES_MS) * MILLISECOND,
        workload=frame.workload or _workload(stream_for("workload")),
        limits=frame.limits or _limits(stream_for("limits")),
        network=_network(stream_for("network")),
        disk=_disk(stream_for("disk"), base.disk),
        client_links_faulty=faulty if frame.client_links_faulty is None else frame.client_links_faulty,
        heal=heal,
        faults=(),
    )


def is_adaptive(seed: int, frame: Frame) -> bool:
    """Whether the built-in Paxos runs with adaptive elections, as it does by default.

    Some simulated plans get fixed timeouts, whose slower reactions leave more time for the situations that scripted
    strategies aim at.
    """
    return frame.real_time or stream(f"{seed}/adaptive")() < _ADAPTIVE_SHARE


def cluster_of(deployment: Deployment, nodes: int, base: Cluster | None = None) -> Cluster:
    """A user's system keeps the roles and the network that it has in ``base``."""
    return kind_deployed_as(deployment).cluster_of(deployment, nodes, base)


def stragglers(plan: Plan, draw: Draw) -> Fault:
    """Some messages are held back for up to several election timeouts, so that they arrive during a later ballot."""
    share = round(0.02 + 0.2 * draw() ** 2, 3)
    late_ns = spread(draw, plan.timing.election_timeout_ns, 0.3, 4.0)
    return Fault(
        "reorder", "all", at_ns=0, duration_ns=UNTIL_THE_END, params={"probability": share, "jitter_ns": late_ns}
    )


def network_noise(plan: Plan, draw: Draw) -> list[Fault]:
    """Constant background faults of a poor network: a few lost, duplicated and late messages. Many plans have none."""
    # Everything is drawn even if it is not used, so that one choice does not shift the later ones.
    has_drops = draw() < 0.3
    has_duplicates = draw() < 0.2
    has_stragglers = draw() < 0.2
    straggling = stragglers(plan, draw)
    dropped = round(0.005 + 0.045 * draw(), 3)
    copied = round(0.01 + 0.09 * draw(), 3)
    faults: list[Fault] = []
    if has_drops:
        faults.append(Fault("drop", "all", at_ns=0, duration_ns=UNTIL_THE_END, params={"probability": dropped}))
    if has_duplicates:
        faults.append(Fault("duplicate", "all", at_ns=0, duration_ns=UNTIL_THE_END, params={"probability": copied}))
    if has_stragglers:
        faults.append(straggling)
    return faults


def spread(draw: Draw, unit_ns: int, lowest: float, highest: float) -> int:
    """A uniformly random time between two multiples of a unit, in steps of ``STEP_NS`` and at least one step."""
    return max(STEP_NS, stepped(int(unit_ns * (lowest + draw() * (highest - lowest)))))


def stepped(time_ns: int) -> int:
    """Round down to a multiple of ``STEP_NS``."""
    return time_ns // STEP_NS * STEP_NS


def _workload(draw: Draw) -> Workload:
    clients = choice(draw, (1, 2, 3, 4, 5, 6, 8))
    rate = float(choice(draw, _RATES))
    return Workload(
        clients=clients,
        rate=rate,
        settle_rate=settle_share(rate),
        keys=choice(draw, (1, 2, 3, 5)),
        mix=dict(choice(draw, _MIXES)),
        value_bytes=choice(draw, (16, 16, 16, 512)),
    )


def settle_share(rate: float) -> float:
    """The share of the load that continues after the heal: small, but enough for every client to send a request."""
    return min(1.0, max(0.25, _SETTLE_RATE / rate)) if rate else 1.0


def _limits(draw: Draw) -> Limits:
    return Limits(
        window=choice(draw, (1, 4, 16, 16)),
        batch_commands=choice(draw, (1, 4, 64)),
        snapshot_every=choice(draw, (0, 10, 30, 100)),
        keep_slots=choice(draw, (2, 10, 100)),
        page_bytes=choice(draw, (512, 4096, 65_536)),
        max_sessions=choice(draw, (4096, 4096, 16, 4)),
    )


def sufficient_limits(workload: Workload, limits: Limits) -> Limits:
    """Raise the limits so that the cluster can serve its clients.

    With fewer sessions than clients, they would evict each other forever. With one value per page, catching up would
    take a round trip per slot.
    """
    return replace(
        limits,
        max_sessions=max(limits.max_sessions, workload.clients),
        page_bytes=max(limits.page_bytes, min(VALUES_PER_PAGE * workload.value_bytes, MAX_MESSAGE_BYTES)),
    )


def slowest_slot_ns(plan: Plan) -> int:
    """Longest time from an Accept to its votes: two messages and the sync between them."""
    network = plan.network
    disk = plan.disk
    return 2 * (network.latency_ns + network.jitter_ns) + disk.sync_ns + disk.jitter_ns


def servable_load(plan: Plan) -> Workload:
    """Reduce the clients until each can open a session and execute a command before it times out.

    This holds even if all ask at once, and every message and sync is as slow as possible. Otherwise they would time out
    and reconnect forever, which says nothing about the cluster.
    """
    at_once = plan.limits.window * plan.limits.batch_commands
    served = plan.timing.operation_timeout_ns * at_once // max(1, 2 * slowest_slot_ns(plan))
    return replace(plan.workload, clients=max(1, min(plan.workload.clients, served)))


def _network(draw: Draw) -> Network:
    latency_us = weighted(draw, {200: 1.0, 1000: 2.0, 4000: 1.0})
    jitter_us = weighted(draw, {100: 1.0, 1000: 2.0, 8000: 1.0})
    return Network(latency_ns=latency_us * 1000, jitter_ns=jitter_us * 1000)


def _disk(draw: Draw, base: Disk) -> Disk:
    sync_us = weighted(draw, {100: 1.0, 500: 2.0, 5000: 1.0})
    sync_blocks = draw() < 0.25
    return replace(base, sync_ns=sync_us * 1000, jitter_ns=sync_us * 1000, sync_blocks=sync_blocks)
