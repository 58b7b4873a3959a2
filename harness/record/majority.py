"""When the injected faults left no majority that could communicate, so that no consensus protocol could have served.

A majority *can communicate* if more than half of the voters can vote and reach each other in both directions, directly
or through other running nodes, and if requests can reach them and replies can reach the clients. With separate roles, a
proposer must be among them, and a learner must hear them. A system file can declare other ``quorum_sizes``.

Only what the harness did counts. A node that is slow, is starting up or has crashed by itself is the system's own doing.

How each fault counts:

* `kill`, `power`, `pause`, `terminate`, `upgrade`: The node is down, even if only one of its processes was hit. It
  counts again as soon as it is restarted or resumed.
* `partition`, `withhold`: Exactly the affected directions of the affected links are cut.
* `drop` with probability 1; `delay` of at least the operation timeout: The same, unless the fault has a `limit`.
* `client_partition`, `client_pause`: The node is cut off from the clients.
* `disk_full`; `io_error` without a limit: The node cannot vote.
* `wipe`, `corrupt`: The node is down. A node of the built-in Paxos that has lost its memory then cannot vote until it
  is readmitted.
* any disk fault that the node exits on: The node is down until the harness restarts it.
* `members`: The voters change when the first replica learns of the change.
* all others: Nothing: slow nodes, lossy links and wrong clocks leave a majority.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, pairwise

from harness.record.conditions import Conditions, Quorum
from harness.record.fault_reach import NodeEvent, Obstacle, obstacles
from harness.record.periods import Period, merged
from harness.record.rows import FaultEvent
from harness.systems.loading.declared import QUORUM_NOTE
from nemesis.plan import Plan, members, playing


class ConditionsOverTime:
    """The ``Conditions`` at each time of the record's clock, up to ``end_ns``.

    ``rows`` is the fault log, and ``events`` is what the nodes of the built-in Paxos recorded. ``hindrances`` are further
    obstacles.
    """

    def __init__(
        self,
        plan: Plan,
        rows: Sequence[FaultEvent],
        events: Iterable[NodeEvent],
        end_ns: int,
        hindrances: Iterable[tuple[Period, Obstacle]] = (),
    ) -> None:
        names = [name for name, _ in members(plan.cluster)]
        events = sorted(
            (event for event in events if event.row.kind in RELEVANT_EVENTS), key=lambda event: event.row.time_ns
        )
        changes: dict[int, list[tuple[Obstacle, int]]] = defaultdict(list)
        for (begin_ns, until_ns), obstacle in chain(obstacles(plan, names, rows, events, end_ns), hindrances):
            if begin_ns < until_ns:
                changes[begin_ns].append((obstacle, 1))
                changes[until_ns].append((obstacle, -1))
        quorums = _initial_quorums(plan, rows)
        new_voters = dict(_membership_changes(names, events))
        learners = frozenset(playing(plan.cluster, "learner"))
        self._end_ns = end_ns
        self._times_ns = sorted(time_ns for time_ns in {*changes, *new_voters} if time_ns < end_ns)
        self._conditions = [Conditions(names, quorums, learners, frozenset())]
        """Before the first of those times, and from each of them on."""
        active: dict[Obstacle, int] = {}
        known: dict[frozenset[Obstacle], Conditions] = {}  # each remembers its answers, and the same ones recur
        for time_ns in self._times_ns:
            for obstacle, change in changes[time_ns]:
                if count := active.pop(obstacle, 0) + change:
                    active[obstacle] = count
            if time_ns in new_voters:
                quorums = [_majority_of(new_voters[time_ns])]
                known.clear()
            in_the_way = frozenset(active)
            if in_the_way not in known:
                known[in_the_way] = Conditions(names, quorums, learners, in_the_way)
            self._conditions.append(known[in_the_way])

    def at(self, time_ns: int) -> Conditions:
        return self._conditions[bisect_right(self._times_ns, time_ns)]

    def during(self, period: Period) -> list[Conditions]:
        """All that held in the period, including at its end."""
        begin_ns, end_ns = period
        return self._conditions[bisect_right(self._times_ns, begin_ns) : bisect_right(self._times_ns, end_ns) + 1]

    def changes_ns(self, period: Period) -> list[int]:
        begin_ns, end_ns = period
        return self._times_ns[bisect_right(self._times_ns, begin_ns) : bisect_right(self._times_ns, end_ns)]

    def without_majority(self) -> list[Period]:
        periods = pairwise([*self._times_ns, self._end_ns])
        return merged((begin_ns, end_ns) for begin_ns, end_ns in periods if not self.at(begin_ns).can_serve())


def without_majority(
    plan: Plan, rows: Sequence[FaultEvent], events: Iterable[NodeEvent], zero_ns: int, end_ns: int
) -> list[Period]:
    """The periods up to ``end_ns``, counted from ``zero_ns``. All arguments use the record's clock."""
    periods = ConditionsOverTime(plan, rows, events, end_ns).without_majority()
    return [(begin_ns - zero_ns, until_ns - zero_ns) for begin_ns, until_ns in periods]


RELEVANT_EVENTS = frozenset({"members", "memory_lost", "rejoined", "stopped"})
"""The kinds of a node's events that bear on the majority."""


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
