"""Finds a counter, such as a term or an epoch, that a node has forgotten in a restart.

No protocol is known here. A field counts if several nodes send it, it seldom changes, and it never falls while a node
is up. That leaves out the numbers of requests, which may begin again, and positions in a log.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from harness.failures.explaining.clues import DIRECT, Clues
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.scene import Scene
from harness.record.observations import Message
from harness.text.times import instant

MAX_MESSAGES = 20_000
"""Only the last messages before the failure are decoded."""
OPERATIONS_PER_VALUE = 20
"""A field that changes more often than this follows the load, and is no term."""


class _Sent(NamedTuple):
    value: int
    incarnation: int
    message: Message


class _Fall(NamedTuple):
    field: str
    before: _Sent
    after: _Sent


def add_forgotten_counter(scene: Scene, clues: Clues) -> None:
    """Name the deepest fall. It may have done its harm on another node than the one that failed, and long before."""
    run = scene.subject.run
    most_values = len(run.history) // OPERATIONS_PER_VALUE
    wiped = {node for fault in run.faults if fault.kind == "wipe" for node in run.nodes if fault.hit(node)}
    falls = [fall for field, by_node in _fields(scene).items() for fall in _falls(field, by_node, most_values)]
    falls = [fall for fall in falls if fall.after.message.node not in wiped]
    if not falls:
        return
    field, before, after = max(falls, key=lambda fall: (fall.before.value / fall.after.value, fall.after.incarnation))
    node = after.message.node
    clues.summary.insert(
        0,
        f"{node}'s `{field}` went back in a restart: it sent {before.value} at {instant(before.message.time_ns)}, "
        f"and {after.value} at {instant(after.message.time_ns)}. That field never fell while a node was up.",
    )
    clues.lines += [scene.clue(DIRECT, sent.message) for sent in (before, after)]
    if end := scene.last_end(node, after.message.time_ns):
        clues.lines.append(scene.clue(DIRECT, end))


def _fields(scene: Scene) -> dict[str, dict[str, list[_Sent]]]:
    """The name of a field -> node -> the values that it has sent to its peers, in order."""
    between_nodes = [one for one in scene.evidence.messages if CLIENTS not in (one.node, one.peer)]
    ends_ns = {node: [end.time_ns for end in scene.evidence.ends(node)] for node in scene.subject.run.nodes}
    fields: dict[str, dict[str, list[_Sent]]] = defaultdict(lambda: defaultdict(list))
    for message in between_nodes[-MAX_MESSAGES:]:
        incarnation = bisect_left(ends_ns.get(message.node, ()), message.time_ns)
        for name, value in sorted(scene.payloads.counters(message), key=repr):
            if isinstance(name, str) and name.isidentifier() and value > 0:  # a field's number means little to a reader
                fields[scene.evidence.mask.text(name)][message.node].append(_Sent(value, incarnation, message))
    return fields


def _falls(field: str, by_node: dict[str, list[_Sent]], most_values: int) -> Iterator[_Fall]:
    values = {sent.value for of_node in by_node.values() for sent in of_node}
    if len(by_node) < 2 or len(values) > most_values:
        return
    steps = [step for of_node in by_node.values() for step in pairwise(of_node)]
    falls = [_Fall(field, before, after) for before, after in steps if after.value < before.value]
    if all(fall.after.incarnation > fall.before.incarnation for fall in falls):
        yield from falls
