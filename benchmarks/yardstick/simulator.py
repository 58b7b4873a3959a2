"""One simulated run: random faults under load, and then a recovery without any fault.

This is what a careful user would write instead of using the harness. It knows nothing of either protocol.
"""

import itertools
from collections.abc import Callable
from enum import StrEnum
from random import Random

from benchmarks.yardstick.cluster import NODES, Cluster, Node, Unsafe
from benchmarks.yardstick.network import Link
from benchmarks.yardstick.program import Code

LONGEST_FAULT_S = 2.0
WAITS_S = (0.3, 0.3, 0.3, 2, 2, 2, 40, 40, 40)
"""The wait after each value of the recovery. The values are too few to cause a snapshot by themselves."""


class Harm(StrEnum):
    SAFETY = "safety"
    STALL = "stall"


def simulate(code: Code, seed: int, with_faults: bool = True) -> Harm | None:
    """Raises whatever the program raises, and `Flood`."""
    cluster = Cluster(code, Random(seed))
    try:
        _load(cluster, with_faults)
        return Harm.STALL if _stalls(cluster) else None
    except Unsafe:
        return Harm.SAFETY


def _load(cluster: Cluster, with_faults: bool) -> None:
    """Each run has its own kinds of fault, its own pace of faults and its own load."""
    random = cluster.random
    faults = random.sample(FAULTS, random.randint(1, len(FAULTS)))
    faults_per_s = random.choice((1, 2, 5)) if with_faults else 0
    events_per_s = faults_per_s + random.choice((5, 15, 30))
    end_s = random.uniform(5, 11)
    while cluster.now_s < end_s:
        cluster.run_for(random.expovariate(events_per_s))
        if random.random() < faults_per_s / events_per_s:
            random.choice(faults)(cluster, LONGEST_FAULT_S * random.random() ** 2)
        else:
            cluster.submit(random.choice(NODES))
    for node in cluster.nodes.values():
        node.cancel_crash()
    cluster.run_for(LONGEST_FAULT_S)


def _stalls(cluster: Cluster) -> bool:
    """Whether some node never learns a new value, and has learned nothing at all in the last two minutes.

    In those minutes, each node is offered a value. The longest timeout of either program is one second.
    """
    nodes = cluster.nodes.values()
    new_values = set()
    behind = list(nodes)
    for number, wait_s in zip(itertools.cycle(NODES), WAITS_S):
        new_values.add(cluster.submit(number))
        cluster.run_for(wait_s)
        instances = [instance for instance, (value, _) in cluster.learned.items() if value in new_values]
        behind = [node for node in nodes if not instances or node.highest_learned < min(instances)]
        if not behind:
            return False
    silent_since_s = cluster.now_s - sum(WAITS_S[-len(NODES) :])
    return any(node.learned_at_s < silent_since_s for node in behind)


def _some_node(cluster: Cluster) -> Node:
    return cluster.nodes[cluster.random.choice(NODES)]


def _some_links(cluster: Cluster) -> list[Link]:
    """All links of one node, or a random half of all links."""
    pairs = list(itertools.permutations(NODES, 2))
    if cluster.random.random() < 0.5:
        node = cluster.random.choice(NODES)
        return [cluster.network.links[pair] for pair in pairs if node in pair]
    return [cluster.network.links[pair] for pair in cluster.random.sample(pairs, len(pairs) // 2)]


def _cut(cluster: Cluster, duration_s: float) -> None:
    for link in _some_links(cluster):
        link.cut_until_s = cluster.now_s + duration_s


def _delay(cluster: Cluster, duration_s: float) -> None:
    for link in _some_links(cluster):
        link.slow_until_s = cluster.now_s + duration_s
        link.delay_s = cluster.random.choice((0.005, 0.05, 0.3, 1.5))


def _lose(cluster: Cluster, duration_s: float) -> None:
    for link in _some_links(cluster):
        link.lossy_until_s = cluster.now_s + duration_s


def _pause(cluster: Cluster, duration_s: float) -> None:
    _some_node(cluster).pause(duration_s)


def _kill(cluster: Cluster, duration_s: float) -> None:
    _some_node(cluster).crash(duration_s, loses_power=False, steps=cluster.random.randrange(12))


def _cut_power(cluster: Cluster, duration_s: float) -> None:
    _some_node(cluster).crash(duration_s, loses_power=True, steps=cluster.random.randrange(12))


def _cut_all_power(cluster: Cluster, duration_s: float) -> None:
    for node in cluster.nodes.values():
        node.crash(duration_s * cluster.random.random(), loses_power=True)


FAULTS: list[Callable[[Cluster, float], None]] = [_cut, _delay, _lose, _pause, _kill, _cut_power, _cut_all_power]
