"""Asks every learner for the same keys at the end of a run, so that their agreement does not rest on their traces alone.

Clients mostly hear from the leader. A follower could trace the right values and checksums, and still hold other data.
These reads bypass the network and come after the digest is complete, so they are no part of the run.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from harness.checkers.model import shown
from harness.paxos.backends.simulated.cluster import SimulatedCluster
from harness.paxos.backends.simulated.exits import end_by_exception
from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.record.results import Violation
from harness.record.rows import Operation
from paxos_impl.messages import CLIENT_SERIAL_BITS, FIRST_CLIENT_ADDRESS, LocalRead, LocalValue

MAX_KEYS = 8
RECENT_ROWS = 200
"""The keys are taken from so many rows at the end of the history."""
_CLIENT = FIRST_CLIENT_ADDRESS << CLIENT_SERIAL_BITS
"""The load numbers its clients from 1."""


def compare_learners(cluster: SimulatedCluster) -> list[Violation]:
    """At most one violation. Nothing is compared if a fault has damaged an agent's memory."""
    if any(process.corrupted is not None for process in cluster.processes):
        return []
    keys = _recent_keys(cluster.observer.history)
    answers: dict[tuple[str, int], dict[str, Any]] = {}
    for process in cluster.processes:
        if process.spec.role in ("replica", "learner"):
            for answer in _read(cluster, process, keys):
                answers.setdefault((keys[answer.seq], answer.version), {})[process.name] = answer.value
    for (key, slot), by_learner in answers.items():
        first, *others = by_learner.values()
        if any(value != first for value in others):
            return [_violation(key, slot, by_learner, cluster.loop.now_ns)]
    return []


def _recent_keys(history: Sequence[Operation]) -> list[str]:
    keys = dict.fromkeys(row.key for row in reversed(history[-RECENT_ROWS:]) if row.key)
    return list(keys)[:MAX_KEYS]


def _read(cluster: SimulatedCluster, process: SimulatedProcess, keys: Sequence[str]) -> list[LocalValue]:
    node = process.node
    if node is None:
        return []
    sender = (FIRST_CLIENT_ADDRESS, 0)
    requests = [(sender, LocalRead(_CLIENT, index, key, at_least=0)) for index, key in enumerate(keys)]
    try:
        node.handle(requests, process.clock.read_ns(cluster.loop.now_ns))
    except Exception as error:
        end_by_exception(cluster.observer, process, error)
        return []
    sent = (message for _, message in node.take_outbox())
    return [message for message in sent if isinstance(message, LocalValue) and message.client == _CLIENT]


def _violation(key: str, slot: int, by_learner: dict[str, Any], time_ns: int) -> Violation:
    """The learner with the rarest answer is named first."""
    popularity = Counter(map(repr, by_learner.values()))
    odd = min(by_learner, key=lambda name: popularity[repr(by_learner[name])])
    other = next(name for name, value in by_learner.items() if value != by_learner[odd])
    values = (shown(by_learner[odd]), shown(by_learner[other]))
    sentence = (
        f"after slot {slot}, {odd} answers a read of {key} with {values[0]} and {other} with {values[1]}, "
        "although their traces agree"
    )
    return Violation("applied-order/reads-differ", sentence, time_ns, key=key, agents=(odd, other), values=values)
