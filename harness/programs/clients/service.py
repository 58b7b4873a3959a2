"""Learns which node serves which kind of operation, and from that what the system must serve to count as recovered.

* If all nodes have served a kind of operation concurrently, every node must serve that kind again.
* So must they if several did so before the first fault, and the others were only slow to start.
* Otherwise the kind may be tied to a role such as leader, which faults can move. Some node must serve it, and the
  others must serve or decline it. If followers have never declined it, they may also leave it unanswered.
* Every node that has ever answered must answer at least one operation again.

A node *serves* an operation that succeeds, and *declines* one that it refuses as a healthy follower would
(``follower_errors.py``). ``healthy_until_ns`` is the time of the first fault.
"""

from collections.abc import Collection, Iterator

import msgspec

from harness.programs.clients.follower_errors import is_starting
from harness.record.availability import READS

ANYWHERE = -1
"""In place of a node: it does not matter which one."""
_NEVER = -1
"""In place of a time."""
Pair = tuple[str, int]
"""(kind of operation, node)"""


class _Streak(msgspec.Struct):
    """The time for which a node has certainly been serving one kind of operation, without a failure."""

    from_ns: int
    """The end of its first success."""
    until_ns: int
    """The start of its latest success."""


class Service:
    def __init__(self, nodes: int, reads: frozenset[str] = READS) -> None:
        self._node_count = nodes
        self.reads = reads
        """The kinds of operation that change nothing."""
        self._first_served_ns: dict[Pair, int] = {}
        self._first_declined_ns: dict[Pair, int] = {}
        self._first_in_role_ns: dict[Pair, int] = {}
        """The first refusal whose message does not say that the node is still starting."""
        self._first_unready_ns: dict[Pair, int] = {}
        """The first failure of any other kind."""
        self._last_write_ns: dict[int, int] = {}
        self._last_served_ns: dict[Pair, int] = {}
        """When the latest successful operation started."""
        self._last_declined_ns: dict[Pair, int] = {}
        self._streaks: dict[str, dict[int, _Streak]] = {}
        """By kind and node."""
        self._max_concurrent: dict[str, int] = {}
        """For each kind of operation, the largest number of nodes that have served it concurrently."""

    def observe(
        self, kind: str, node: int, ok: bool, declined: bool, start_ns: int, end_ns: int, error: str = ""
    ) -> None:
        streaks = self._streaks.setdefault(kind, {})
        pair = (kind, node)
        if not ok:
            streaks.pop(node, None)
            if declined and not is_starting(error):
                self._first_in_role_ns.setdefault(pair, end_ns)
            else:
                self._first_unready_ns.setdefault(pair, start_ns)
            if declined:
                self._first_declined_ns.setdefault(pair, end_ns)
                self._last_declined_ns[pair] = max(start_ns, self._last_declined_ns.get(pair, 0))
            return
        if kind not in self.reads:
            self._last_write_ns[node] = max(start_ns, self.last_write_ns(node))
        self._first_served_ns.setdefault(pair, end_ns)
        self._last_served_ns[pair] = max(start_ns, self._last_served_ns.get(pair, 0))
        if node in streaks:
            streaks[node].until_ns = start_ns
        else:
            streaks[node] = _Streak(from_ns=end_ns, until_ns=start_ns)
        so_far = self._max_concurrent.get(kind, 0)
        if so_far < self._node_count:
            self._max_concurrent[kind] = max(1, so_far, _most_at_once(streaks.values()))

    def kinds(self) -> list[str]:
        """Return the kinds of operation that have succeeded, reads first."""
        return sorted(self._max_concurrent, key=lambda kind: (kind not in self.reads, kind))

    def last_write_ns(self, node: int) -> int:
        return self._last_write_ns.get(node, _NEVER)

    def served_since(self, kind: str, since_ns: int) -> bool:
        return any(
            served_kind == kind and time_ns >= since_ns for (served_kind, _), time_ns in self._last_served_ns.items()
        )

    def missing(
        self,
        served_again_ns: dict[str, int | None],
        nodes: Collection[int],
        since_ns: int,
        healthy_until_ns: int,
        may_decline: Collection[int] = (),
        like_peers: bool = False,
    ) -> Iterator[Pair]:
        """Yield each required (kind, node) without a success since ``since_ns``, by the rules at the top.

        ``served_again_ns`` maps each kind to when any node first served it again, or to None. Refusals before that time
        do not count as answers, because there may have been no leader. ``may_decline``: nodes that have handed their
        keys over to others (``shards.py``). ``like_peers``: whether the second rule applies.
        """
        accounted_for: set[int] = set()  # the nodes to which the last rule adds nothing
        for kind, again_ns in served_again_ns.items():
            if again_ns is None:
                yield kind, ANYWHERE
                accounted_for.update(nodes)  # no single node is to blame while the whole system is down
                continue
            followers_decline = self._depends_on_role(kind, healthy_until_ns)
            all_must_serve = not followers_decline and self._max_concurrent[kind] == self._node_count
            all_must_serve |= like_peers and self._was_served_by_all_ready(kind, healthy_until_ns)
            # If one node served at a time and none declined, a deposed leader's silence is normal.
            silence_is_normal = not followers_decline and self._max_concurrent[kind] == 1
            for node in nodes:
                pair = kind, node
                served = self._last_served_ns.get(pair, _NEVER) >= since_ns
                declined = self._last_declined_ns.get(pair, _NEVER) >= again_ns
                declining_suffices = not all_must_serve or node in may_decline
                if served or (declined and declining_suffices):
                    accounted_for.add(node)
                elif not silence_is_normal and (pair in self._last_served_ns or not declining_suffices):
                    accounted_for.add(node)
                    yield pair
        # The last rule. An answer of any kind will do, so all kinds are missing until one comes.
        ever_answered = {node for _, node in (*self._last_served_ns, *self._last_declined_ns) if node in nodes}
        for node in sorted(ever_answered - accounted_for):
            yield from ((kind, node) for kind in served_again_ns)

    def never_served(self, nodes: Collection[int]) -> list[int]:
        served = {node for _, node in self._last_served_ns}
        return [node for node in nodes if node not in served]

    def lapsed(self, nodes: Collection[int], since_ns: int, healthy_until_ns: int) -> Iterator[Pair]:
        """Like ``missing``, for a workload with locks, in which refusals are normal.

        If all nodes served before the first fault, each must serve again.
        """
        first_kinds: dict[int, str] = {}
        for (kind, node), time_ns in self._first_served_ns.items():
            if time_ns < healthy_until_ns:
                first_kinds.setdefault(node, kind)
        if len(first_kinds) == self._node_count:
            pairs = ((first_kinds[node], node) for node in nodes)
            yield from (pair for pair in pairs if self._last_served_ns[pair] < since_ns)

    def _depends_on_role(self, kind: str, healthy_until_ns: int) -> bool:
        """Whether some node only ever declined such operations before the first fault."""
        declined = self._nodes_before(self._first_declined_ns, kind, healthy_until_ns)
        return bool(declined - self._nodes_before(self._first_served_ns, kind, healthy_until_ns))

    def _was_served_by_all_ready(self, kind: str, healthy_until_ns: int) -> bool:
        """Whether several nodes served such operations before the first fault, and all others were not ready yet."""
        served = self._nodes_before(self._first_served_ns, kind, healthy_until_ns)
        if len(served) < 2 or self._max_concurrent[kind] < 2:
            return False
        if self._nodes_before(self._first_in_role_ns, kind, healthy_until_ns):
            return False
        unready = self._nodes_before(self._first_unready_ns, kind, healthy_until_ns)
        return len(served | unready) == self._node_count

    def _nodes_before(self, times_ns: dict[Pair, int], kind: str, until_ns: int) -> set[int]:
        """The nodes with an earlier time for any operation of this kind's class: reads, or updates."""
        early = (pair for pair, time_ns in times_ns.items() if time_ns < until_ns)
        return {node for other_kind, node in early if (other_kind in self.reads) == (kind in self.reads)}


def _most_at_once(streaks: Collection[_Streak]) -> int:
    """Intervals that overlap all contain the earliest of their ends, so it is enough to count at each end."""
    ends_ns = [streak.until_ns for streak in streaks]
    return max(sum(streak.from_ns <= end_ns <= streak.until_ns for streak in streaks) for end_ns in ends_ns)
