"""Message orders: a short run without a clock, as a list of steps (``nemesis/plan/clockless_steps.py``).

Most bugs in agreement need a few leaders that each reach only some nodes, and then one message or crash at the wrong
moment. A timed run spends nearly all of its events elsewhere. Here every step is such a move. The plan's theme
(``order_themes.py``) says which moves it uses, and ``order_moves.py`` writes them.
"""

from typing import Any

from msgspec.structs import replace

from harness.errors import UserError
from harness.paxos.strategies.order_moves import StepWriter
from harness.paxos.strategies.order_themes import DEPOSED_LEADERS, DEPOSED_SHARE, LIMITS, Theme, choose_theme
from nemesis.draws import Draw, between, choice, stream
from nemesis.plan import SECOND, Cluster, Limits, Plan, Workload
from nemesis.strategies.frame import Frame, cluster_of

NAME = "message-orders"
MORE_ADAPTIVE = 0.5
"""The share of plans that get adaptive elections here, besides those that get them in every strategy."""
_MIXES = (
    {"write": 1.0},
    {"read": 0.5, "write": 0.5},
    {"read": 0.3, "local-read": 0.1, "append": 0.3, "cas": 0.2, "delete": 0.1},
)
_NO_TIMEOUT_NS = 3600 * SECOND
"""Clients give up only when a step says so."""


def generate(seed: int, frame: Frame) -> Plan:
    if frame.reads == "lease":
        raise UserError(f"strategy {NAME} has no clock, and leases need one; use --reads index, or another strategy")
    draw = stream(f"{seed}/{NAME}")
    theme = DEPOSED_LEADERS if stream(f"{seed}/{NAME}/deposed")() < DEPOSED_SHARE else choose_theme(draw)
    limits = {name: choice(draw, values) for name, values in {**LIMITS, **theme.limits}.items()}
    workload = Workload(
        clients=choice(draw, (2, 2, 3, 4)), keys=choice(draw, (1, 1, 2)), mix=dict(choice(draw, _MIXES))
    )
    duplicates_requests = draw() < 0.5
    plan = replace(
        frame.base,
        seed=seed,
        strategy=NAME,
        duration_ns=frame.duration_ns or frame.base.duration_ns,
        settle_ns=frame.settle_ns or frame.base.settle_ns,
        final_power_cut="crash" in theme.moves and draw() < 0.5,
        cluster=_cluster(theme, draw, frame),
        limits=frame.limits or Limits(**limits),
        workload=frame.workload or workload,
        client_links_faulty=duplicates_requests if frame.client_links_faulty is None else frame.client_links_faulty,
        faults=(),
    )
    # With these timeouts each ``tick`` causes a heartbeat and a retransmission, and two of them are an election timeout.
    tick_ns = plan.timing.election_timeout_ns // 2
    plan = frame.with_timing(plan, heartbeat_ns=tick_ns, retransmit_ns=tick_ns, operation_timeout_ns=_NO_TIMEOUT_NS)
    if stream(f"{seed}/{NAME}/adaptive")() < MORE_ADAPTIVE:
        plan = frame.with_timing(plan, adaptive=True)
    return replace(plan, steps=StepWriter(plan, theme, draw).write(between(draw, *theme.steps)))


def _cluster(theme: Theme, draw: Draw, frame: Frame) -> Cluster:
    deployment: Any = frame.deployment or choice(draw, theme.deployment)
    cluster = cluster_of(deployment, frame.nodes or choice(draw, theme.voters))
    if deployment == "collapsed":
        reads: Any = choice(draw, theme.reads)
        return replace(cluster, spares=choice(draw, theme.spares), reads=reads)
    if frame.nodes:
        return cluster
    return replace(cluster, proposers=choice(draw, (2, 2, 2, 3)), learners=choice(draw, (1, 2, 2)))
