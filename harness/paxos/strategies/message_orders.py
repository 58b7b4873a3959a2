"""Message orders: a short run without a clock, as a list of steps (``nemesis/steps.py``).

Most bugs in agreement need a few leaders that each reach only some nodes, and then one message or crash at the wrong
moment. A timed run spends nearly all of its events elsewhere. Here every step is such a move.

Each plan has its own *style* (swarm testing): it uses only some kinds of step, so that it uses those often.
"""

from dataclasses import dataclass

from msgspec.structs import replace

from nemesis.draws import Draw, below, between, choice, sample, stream, weighted
from nemesis.plan import MILLISECOND, SECOND, Cluster, Limits, Plan, Workload, members, playing
from nemesis.steps import CLIENTS, LEADER, POWER_CUTS, Action, Step
from nemesis.strategies.frame import Frame, cluster_of

NAME = "message-orders"
ENOUGH_ROUNDS = 12
_MIXES = ({"write": 1.0}, {"read": 0.5, "write": 0.5}, {"read": 0.3, "append": 0.4, "cas": 0.3})


@dataclass
class Style:
    weights: dict[Action, float]
    crashes: tuple[str, ...]
    completed: float
    held: float
    unsynced: float
    again: float


def generate(seed: int, frame: Frame) -> Plan:
    draw = stream(f"{seed}/{NAME}")
    cluster = _cluster(draw, frame)
    style = _style(draw, cluster)
    plan = replace(
        frame.base,
        seed=seed,
        strategy=NAME,
        cluster=cluster,
        limits=frame.limits or _limits(draw),
        workload=frame.workload or Workload(clients=choice(draw, (2, 3, 4)), keys=1, mix=dict(choice(draw, _MIXES))),
        client_links_faulty=draw() < 0.5,
        duration_ns=frame.duration_ns or frame.base.duration_ns,
        settle_ns=frame.settle_ns or frame.base.settle_ns,
        faults=(),
    )
    plan = frame.with_timing(plan, heartbeat_ns=40 * MILLISECOND, operation_timeout_ns=3600 * SECOND)
    writer = _Writer(plan, style, draw)
    return replace(plan, steps=writer.steps(between(draw, 12, 24)))


def _cluster(draw: Draw, frame: Frame) -> Cluster:
    deployment = frame.deployment or choice(draw, ("collapsed", "collapsed", "collapsed", "classic"))
    nodes = frame.nodes or choice(draw, (3, 3, 3, 3, 4, 5, 5))
    if deployment == "classic" and frame.nodes:
        return cluster_of(deployment, nodes)
    if deployment == "classic":
        return Cluster("classic", proposers=choice(draw, (2, 2, 3)), acceptors=nodes, learners=choice(draw, (1, 2)))
    return Cluster(nodes=nodes, spares=int(draw() < 0.1), reads=choice(draw, ("log", "log", "index")))


def _limits(draw: Draw) -> Limits:
    return Limits(
        window=choice(draw, (1, 2, 3, 4, 8)),
        batch_commands=choice(draw, (1, 1, 1, 4)),
        snapshot_every=choice(draw, (0, 0, 1, 2, 3)),
        keep_slots=choice(draw, (0, 1, 4)),
        page_bytes=choice(draw, (64, 128, 4096)),
        max_sessions=choice(draw, (4, 4096)),
    )


def _style(draw: Draw, cluster: Cluster) -> Style:
    def sometimes(chance: float, weight: float) -> float:
        return weight if draw() < chance else 0.0

    weights: dict[Action, float] = {
        "elect": choice(draw, (0.5, 2.0, 3.0)),
        "request": 3.0,
        "retry": sometimes(0.5, 1.0),
        "give-up": sometimes(0.2, 0.3),
        "tick": sometimes(0.6, 1.5),
        "late": sometimes(0.7, 2.0),
        "repeat": sometimes(0.4, 1.0),
        "crash": sometimes(0.5, 1.5),
        "disk-error": sometimes(0.1, 0.5),
        "members": 0.7 if cluster.spares else 0.0,
    }
    crashes = sample(draw, ("kill", *POWER_CUTS, "corrupt", "wipe"), 2)
    return Style(weights, tuple(crashes), choice(draw, (0.2, 0.5, 0.8)), sometimes(0.5, 0.3), sometimes(0.4, 0.4), 0.5)


class _Writer:
    def __init__(self, plan: Plan, style: Style, draw: Draw) -> None:
        self.plan = plan
        self.style = style
        self.draw = draw
        self.names = [name for name, _ in members(plan.cluster)]
        self.proposers = playing(plan.cluster, "proposer")
        self.voters = playing(plan.cluster, "acceptor")
        self.others = [name for name in self.names if name not in self.voters]
        self.leader = self.last = self.proposers[0]

    def steps(self, count: int) -> tuple[Step, ...]:
        return (self.step("elect"), *(self.step(weighted(self.draw, self.style.weights)) for _ in range(count)))

    def step(self, action: Action) -> Step:
        draw = self.draw
        style = self.style
        completes = draw() < style.completed
        node = self.leader
        if action == "elect":
            node = self.leader = choice(draw, self.proposers)
        elif action in ("late", "repeat", "crash", "disk-error"):
            node = self.last if draw() < style.again else choice(draw, self.names)
        self.last = node
        voters = [name for name in self.voters if name != node]
        bare = len(self.voters) // 2 + (node not in self.voters)
        size = bare if completes or action == "elect" else between(draw, 0, bare)
        if action in ("late", "repeat") or draw() < 0.15:
            size = len(voters)
        peers = sorted(sample(draw, voters, size)) + [name for name in self.others if name != node and draw() < 0.6]
        if draw() < 0.7 and (action != "repeat" or self.plan.client_links_faulty):
            peers.append(CLIENTS)
        step = Step(
            action,
            LEADER if action in ("request", "retry", "tick", "members") else node,
            tuple(peers),
            rounds=ENOUGH_ROUNDS if completes else between(draw, action == "elect", 3),
            count=between(draw, 1, 6 if action in ("late", "repeat") else 3),
            held=0.0 if completes else style.held,
            unsynced=(choice(draw, [node, *self.names]),) if draw() < style.unsynced else (),
            seed=below(draw, 1000),
        )
        if action == "crash":
            how = choice(draw, style.crashes)
            return replace(step, how=how if node in self.voters else "lost")
        if action == "disk-error":
            return replace(step, how=choice(draw, ("sync_error", "disk_full")))
        if action == "members":
            add, remove = sample(draw, self.names, 2)
            return (
                replace(step, add=choice(draw, (add, add, "")), remove=remove)
                if draw() < 0.7
                else replace(step, add=add)
            )
        return step
