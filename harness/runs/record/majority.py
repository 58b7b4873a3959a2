"""When the injected faults left no majority that could communicate, so that no consensus protocol could have served.

A majority *can communicate* if more than half of the voters can vote and reach each other in both directions, directly
or through other running nodes, and if requests can reach them and replies can reach the clients. With separate roles, a
proposer must be among them, and a learner must hear them. A system file can declare other ``quorum_sizes``.

Only what the harness did counts. A node that is slow, is starting up or has crashed by itself is the system's own doing.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby, pairwise, permutations
from typing import NamedTuple

from harness.runs.record.fault_reach import CLIENTS, NodeEvent, Obstacle, obstacles
from harness.runs.record.periods import Period, merged
from harness.runs.record.rows import FaultEvent
from harness.systems.declared import QUORUM_NOTE
from nemesis.plan import Plan, members, playing


class Quorum(NamedTuple):
    """At least ``size`` of ``nodes`` must take part."""

    nodes: frozenset[str]
    size: int


def without_majority(
    plan: Plan, rows: Sequence[FaultEvent], events: Iterable[NodeEvent], zero_ns: int, end_ns: int
) -> list[Period]:
    """The periods up to ``end_ns``, counted from ``zero_ns``. All arguments use the record's clock.

    ``rows`` is the fault log, and ``events`` is what the nodes of the built-in Paxos recorded.
    """
    names = [name for name, _ in members(plan.cluster)]
    events = sorted((event for event in events if event.row.kind in _RELEVANT), key=lambda event: event.row.time_ns)
    changes: dict[int, Counter[Obstacle]] = {}
    for (begin_ns, until_ns), obstacle in obstacles(plan, names, rows, events, end_ns):
        if begin_ns < until_ns:
            changes.setdefault(begin_ns, Counter())[obstacle] += 1
            changes.setdefault(until_ns, Counter())[obstacle] -= 1
    quorums = _initial_quorums(plan, rows)
    new_voters = dict(_membership_changes(names, events))
    learners = set(playing(plan.cluster, "learner"))
    active: Counter[Obstacle] = Counter()
    periods = []
    for begin_ns, until_ns in pairwise(sorted({*changes, *new_voters, end_ns})):
        active += changes.get(begin_ns, Counter())  # this drops the obstacles whose count falls to 0
        if begin_ns in new_voters:
            quorums = [_majority_of(new_voters[begin_ns])]
        if begin_ns < end_ns and not can_serve(names, quorums, learners, set(active)):
            periods.append((begin_ns - zero_ns, until_ns - zero_ns))
    return merged(periods)


_RELEVANT = frozenset({"members", "memory_lost", "rejoined", "stopped"})


def _majority_of(voters: Sequence[str]) -> Quorum:
    return Quorum(frozenset(voters), len(voters) // 2 + 1)


def _initial_quorums(plan: Plan, rows: Sequence[FaultEvent]) -> list[Quorum]:
    for row in rows:
        if row.kind == QUORUM_NOTE:
            return [Quorum(frozenset(nodes), size) for nodes, size in row.evidence["quorums"]]
    proposers = frozenset(playing(plan.cluster, "proposer"))
    return [_majority_of(playing(plan.cluster, "acceptor")), Quorum(proposers, 1)]


def _membership_changes(names: Sequence[str], events: Sequence[NodeEvent]) -> Iterator[tuple[int, list[str]]]:
    """(time, voters) whenever the first node learned of a newer membership."""
    newest_slot = 0
    for _, row in events:
        if row.kind == "members" and row.slot > newest_slot:
            newest_slot = row.slot
            yield row.time_ns, [names[number] for number in row.extra]


def can_serve(names: Sequence[str], quorums: Sequence[Quorum], learners: set[str], active: set[Obstacle]) -> bool:
    running = [name for name in names if Obstacle("down", name) not in active]
    receivers: dict[str, list[str]] = {}
    for source, links in groupby(permutations(running, 2), key=lambda link: link[0]):
        receivers[source] = [target for _, target in links if Obstacle("cut", source, target) not in active]
    reach = {name: _reachable(name, receivers) for name in running}
    entries = [name for name in running if Obstacle("cut", CLIENTS, name) not in active]
    exits = {name for name in running if Obstacle("cut", name, CLIENTS) not in active}
    for name in {reached for entry in entries for reached in reach[entry]}:
        group = {other for other in reach[name] if name in reach[other]}
        voting = {other for other in group if Obstacle("cannot vote", other) not in active}
        has_quorums = all(len(voting & quorum.nodes) >= quorum.size for quorum in quorums)
        can_reply = any(reach[learner] & exits for learner in reach[name] & learners)
        if has_quorums and can_reply:
            return True
    return False


def _reachable(start: str, receivers: Mapping[str, list[str]]) -> set[str]:
    found = {start}
    frontier = [start]
    while frontier:
        new = set(receivers.get(frontier.pop(), ())) - found
        found |= new
        frontier += new
    return found
