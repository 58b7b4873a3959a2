"""Learns which node serves which kind of operation, and from that what the system must serve to count as recovered.

* If all nodes have served a kind of operation concurrently, every node must serve that kind again.
* Otherwise the kind may be tied to a role such as leader, which faults can move. Some node must serve it, and the
  others must serve or decline it. If followers have never declined it, they may also leave it unanswered.
* Every node that has ever answered must answer at least one operation again.
"""

from collections.abc import Collection, Iterator

from harness.record.availability import READS

ANYWHERE = -1
Pair = tuple[str, int]
"""(kind of operation, node)"""


class Service:
    def __init__(self, nodes: int) -> None:
        self._nodes = nodes
        self._first_served_ns: dict[Pair, int] = {}
        self._first_declined_ns: dict[Pair, int] = {}
        self._served_ns: dict[Pair, int] = {}
        """When the latest successful operation started."""
        self._declined_ns: dict[Pair, int] = {}
        self._streaks: dict[str, dict[int, tuple[int, int]]] = {}
        """Each node's current streak of successes, keyed by kind and node: (end of the first success,
        start of the last)."""
        self._max_concurrent: dict[str, int] = {}
        """For each kind of operation, the largest number of nodes that have served it concurrently."""

    def observe(self, kind: str, node: int, ok: bool, declined: bool, start_ns: int, end_ns: int) -> None:
        streaks = self._streaks.setdefault(kind, {})
        pair = (kind, node)
        if not ok:
            streaks.pop(node, None)
            if declined:
                self._first_declined_ns.setdefault(pair, end_ns)
                self._declined_ns[pair] = max(start_ns, self._declined_ns.get(pair, 0))
            return
        self._first_served_ns.setdefault(pair, end_ns)
        self._served_ns[pair] = max(start_ns, self._served_ns.get(pair, 0))
        streaks[node] = streaks.get(node, (end_ns,))[0], start_ns
        if self._max_concurrent.get(kind, 0) < self._nodes:
            overlaps = (sum(first <= at <= last for first, last in streaks.values()) for _, at in streaks.values())
            self._max_concurrent[kind] = max(1, self._max_concurrent.get(kind, 0), *overlaps)

    def kinds(self) -> list[str]:
        """Return the kinds of operation that have succeeded, reads first."""
        return sorted(self._max_concurrent, key=lambda kind: (kind not in READS, kind))

    def served_since(self, kind: str, since_ns: int) -> bool:
        return any(served_kind == kind and time_ns >= since_ns for (served_kind, _), time_ns in self._served_ns.items())

    def missing(
        self,
        served_ns: dict[str, int | None],
        nodes: Collection[int],
        since_ns: int,
        healthy_until_ns: int,
        may_decline: Collection[int] = (),
    ) -> Iterator[Pair]:
        """Yield each required (kind, node) without a success since ``since_ns``. ``served_ns`` maps each kind to when
        any node first served it again. Refusals before that time do not count as answers, because there may have been
        no leader."""
        waiting = {node for _, node in (*self._served_ns, *self._declined_ns) if node in nodes}
        for kind, again_ns in served_ns.items():
            if again_ns is None:
                yield kind, ANYWHERE
                waiting.clear()
                continue
            by_role = self._depends_on_role(kind, healthy_until_ns)
            everywhere = not by_role and self._max_concurrent[kind] == self._nodes
            for node in nodes:
                pair = kind, node
                must_serve = everywhere and node not in may_decline
                declines = not must_serve and self._declined_ns.get(pair, -1) >= again_ns
                if declines or self._served_ns.get(pair, -1) >= since_ns:
                    waiting.discard(node)
                elif pair in self._served_ns and (by_role or self._max_concurrent[kind] > 1):
                    waiting.discard(node)
                    yield pair
        yield from ((kind, node) for node in sorted(waiting) for kind in served_ns)

    def never_served(self, nodes: Collection[int]) -> list[int]:
        served = {node for _, node in self._served_ns}
        return [node for node in nodes if node not in served]

    def lapsed(self, nodes: Collection[int], since_ns: int, healthy_until_ns: int) -> Iterator[Pair]:
        """Like ``missing``, where refusals are normal: if all nodes served before the first fault,
        each must serve again."""
        first_kinds: dict[int, str] = {}
        for (kind, node), time_ns in self._first_served_ns.items():
            if time_ns < healthy_until_ns:
                first_kinds.setdefault(node, kind)
        if len(first_kinds) == self._nodes:
            pairs = ((first_kinds[node], node) for node in nodes)
            yield from (pair for pair in pairs if self._served_ns[pair] < since_ns)

    def _depends_on_role(self, kind: str, healthy_until_ns: int) -> bool:
        """Whether, before the first fault,
        some node only ever declined operations of this kind's class (reads or updates)."""

        def nodes(times_ns: dict[Pair, int]) -> set[int]:
            early = (pair for pair, time_ns in times_ns.items() if time_ns < healthy_until_ns)
            return {node for other_kind, node in early if (other_kind in READS) == (kind in READS)}

        return bool(nodes(self._first_declined_ns) - nodes(self._first_served_ns))
