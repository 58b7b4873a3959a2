"""The zones engine: linearizability of registers in O(n log n), if each value of a key is produced at most once.

The method is by Gibbons and Korach (SIAM J. Comput. 26(4), 1997), extended here to pending operations and
compare-and-set:

* The *cluster* of a value is its producer (a write, a delete or a successful compare-and-set) and all reads of it. The
  initial value has a virtual producer before everything. A cluster's operations are adjacent in every legal order.
* A compare-and-set a -> b must directly follow the cluster of a. Clusters that are linked in this way form a *chain*,
  which then counts as one cluster. A value is consumed at most once.
* Let ``f`` be a cluster's earliest return and ``s`` its latest call. A must precede B iff f(A) < s(B). The cluster has
  the *forward* zone [f, s] if f < s, and otherwise the *backward* zone [s, f].
* The history is linearizable iff no two forward zones of a key overlap, and no backward zone lies within a forward one.
  Any "must precede" cycle implies one between two clusters, and these are the only two ways in which that can happen.
* A pending write or compare-and-set took effect if its value was read or consumed. Otherwise it is left out, which only
  removes constraints.

For example, ``write 1`` returns at time 2 and a read of 1 is called at 8, so the key must hold 1 throughout the forward
zone [2, 8]. A ``write 2`` from 4 to 5 must take effect somewhere in the backward zone [4, 5]. That is a violation.

All keys are checked in one pass over columns. An operation is identified by its *position* in them, and an array named
``…_at`` holds positions. ``f`` and ``s`` are called ``first`` and ``last``.
Times are non-negative integers; ``a`` precedes ``b`` iff ``a.ret < b.call``.
"""

import msgspec
import numpy as np
from numpy.typing import NDArray

from harness.checkers.linearizability.list_ranking import Chains, rank_chains

Ints = NDArray[np.int64]
Flags = NDArray[np.bool_]
Edges = tuple[tuple[int, int, str], ...]
READ = 0
WRITE = 1
CAS = 2

NEVER = 1 << 62
BEFORE_ALL = -1
"""The time at which the initial values were written."""
NO_OPERATION = -1
"""In place of a position: the producer of an initial value, or of a value that nobody wrote."""


class Columns(msgspec.Struct, eq=False):
    """Operations as parallel columns. A *cluster* is the number of a (key, value) pair, dense from 0.

    Pending reads and failed operations are not in here; a failed compare-and-set that found a value is a read of it.
    """

    kind: NDArray[np.int8]
    cluster: Ints
    """The value read or produced."""
    source: Ints
    """The value a compare-and-set consumes; -1 for others."""
    call: Ints
    ret: Ints
    """The return time, or NEVER if the operation is pending."""
    key_of: Ints
    """Cluster -> key number."""
    initial: Flags
    """Cluster -> whether it is its key's initial value."""


class Finding(msgspec.Struct):
    """A violation: its rule, the operations (positions) that force it, and why in edges ``(earlier, later, how)``."""

    rule: str
    key: int
    operations: tuple[int, ...]
    edges: Edges = ()
    clusters: tuple[int, ...] = ()


class Zones(msgspec.Struct, eq=False):
    """The engine's result. The history is legal iff ``finding`` is None, and ``order()`` then returns a legal order."""

    finding: Finding | None
    columns: Columns
    kept: Flags | None = None
    """Operation -> whether it takes effect."""
    chain: Ints | None = None
    """Cluster -> the cluster at the start of its chain."""
    depth: Ints | None = None
    """Cluster -> its position in the chain."""
    first: Ints | None = None
    """Chain -> earliest return."""
    last: Ints | None = None
    """Chain -> latest call."""

    def order(self) -> Ints:
        """Positions of the operations that take effect, in an order that is legal for each key.

        Chains are sorted by min(f, s), backward ones first among equals. Within a chain, clusters are sorted by depth.
        Within a cluster, the producer comes first and then the reads by call.
        """
        columns = self.columns
        assert self.kept is not None and self.chain is not None and self.depth is not None
        assert self.first is not None and self.last is not None
        positions = np.flatnonzero(self.kept)
        cluster = columns.cluster[positions]
        chain = self.chain[cluster]
        first = self.first[chain]
        last = self.last[chain]
        is_read = columns.kind[positions] == READ
        keys = (np.minimum(first, last), first < last, chain, self.depth[cluster], is_read, columns.call[positions])
        return positions[np.lexsort(keys[::-1])]


def ambiguous(columns: Columns) -> Ints:
    """The sorted numbers of the keys that this engine cannot check.

    In such a key, a value is produced twice, or equals the initial value.
    """
    producing = columns.kind != READ
    produced = np.bincount(columns.cluster[producing], minlength=len(columns.key_of))
    bad = (produced > 1) | (columns.initial & (produced > 0))
    loops = columns.cluster[producing & (columns.cluster == columns.source)]
    return np.unique(np.concatenate((columns.key_of[bad], columns.key_of[loops])))


def check_columns(columns: Columns) -> Zones:
    """Check all keys. The columns must not be ambiguous."""
    values = _Values(columns)
    finding = _phantom_read(values)
    if finding:
        return Zones(finding, columns)
    finding = _read_from_future(values) or _bad_source(values)
    if finding:
        return Zones(finding, columns, values.kept)

    clusters = np.arange(len(columns.key_of))
    depth = np.zeros(len(clusters), np.int64)
    bounds = _cluster_bounds(values, clusters)
    if len(values.cas_at):
        chains = rank_chains(columns.source[values.cas_at], columns.cluster[values.cas_at], len(clusters))
        finding = _source_cycle(values, chains) or _chain_out_of_order(values, chains, bounds)
        if finding:
            return Zones(finding, columns, values.kept)
        bounds.merge(chains)
        depth = chains.depth
    heads = np.flatnonzero(values.was_held & (bounds.chain == clusters))
    finding = _conflicting_zones(values, bounds, heads)
    return Zones(finding, columns, values.kept, bounds.chain, depth, bounds.first, bounds.last)


class _Values:
    """Who produced and who read each value, and which operations must therefore have taken effect."""

    def __init__(self, columns: Columns) -> None:
        self.columns = columns
        producing_at = np.flatnonzero(columns.kind != READ)
        self.producer = np.full(len(columns.key_of), NO_OPERATION, np.int64)
        """Cluster -> the position of its producer."""
        self.producer[columns.cluster[producing_at]] = producing_at
        self.read_at = np.flatnonzero(columns.kind == READ)
        self.read_cluster = columns.cluster[self.read_at]
        completed_at = producing_at[columns.ret[producing_at] < NEVER]
        all_cas_at = np.flatnonzero(columns.kind == CAS)

        self.was_held = columns.initial.copy()
        """Cluster -> whether its key ever held the value."""
        self.was_held[self.read_cluster] = True
        self.was_held[columns.cluster[completed_at]] = True
        self._mark_consumed(all_cas_at)
        self.kept = self.was_held[columns.cluster]
        """Operation -> whether it takes effect."""
        self.cas_at = all_cas_at[self.kept[all_cas_at]]
        """The compare-and-sets that take effect."""

    def _mark_consumed(self, all_cas_at: Ints) -> None:
        """Extend ``was_held`` transitively: if a compare-and-set took effect, so did the producer of its source."""
        columns = self.columns
        todo = all_cas_at[self.was_held[columns.cluster[all_cas_at]]]
        last_index = np.empty(len(self.was_held), np.int64)
        while len(todo):
            sources = columns.source[todo]
            sources = sources[~self.was_held[sources]]
            # Drop duplicates without sorting: of equal sources, only one finds its own index stored.
            last_index[sources] = np.arange(len(sources))
            distinct = sources[last_index[sources] == np.arange(len(sources))]
            self.was_held[distinct] = True
            producers = self.producer[distinct]
            producers = producers[producers != NO_OPERATION]
            todo = producers[columns.kind[producers] == CAS]

    def never_written(self, clusters: Ints) -> Flags:
        no_producer: Flags = self.producer[clusters] == NO_OPERATION
        return no_producer & ~self.columns.initial[clusters]

    def producer_of(self, cluster: int) -> int:
        return int(self.producer[cluster])


class _Bounds(msgspec.Struct, eq=False):
    """The zone of each chain, with fields as in ``Zones``. Until ``merge``, each cluster is a chain of its own."""

    values: _Values
    chain: Ints
    first: Ints
    last: Ints

    def merge(self, chains: Chains) -> None:
        starts = np.flatnonzero(chains.is_head)
        heads = chains.linked[starts]
        self.chain = chains.head
        self.first[heads] = np.minimum.reduceat(self.first[chains.linked], starts)
        self.last[heads] = np.maximum.reduceat(self.last[chains.linked], starts)

    def first_to_return(self, chain: int) -> int:
        return self._find(chain, self.values.columns.ret == self.first[chain])

    def last_called(self, chain: int) -> int:
        return self._find(chain, self.values.columns.call == self.last[chain])

    def _find(self, chain: int, has_time: Flags) -> int:
        in_chain = self.chain[self.values.columns.cluster] == chain
        matches = np.flatnonzero(self.values.kept & in_chain & has_time)
        return int(matches[0]) if len(matches) else NO_OPERATION


def _cluster_bounds(values: _Values, clusters: Ints) -> _Bounds:
    """The earliest return and the latest call of each cluster, among the operations that take effect."""
    columns = values.columns
    first = np.full(len(clusters), NEVER, np.int64)
    last = np.full(len(clusters), BEFORE_ALL, np.int64)
    first[columns.initial] = BEFORE_ALL
    cluster = columns.cluster[values.kept]
    np.minimum.at(first, cluster, columns.ret[values.kept])
    np.maximum.at(last, cluster, columns.call[values.kept])
    return _Bounds(values, clusters, first, last)


# -- the rules, in the order in which they are checked -----------------------------------------------------------------


def _phantom_read(values: _Values) -> Finding | None:
    """Each value that is read must have been written."""
    columns = values.columns
    phantom = values.never_written(values.read_cluster)
    if not phantom.any():
        return None
    read = _earliest(values.read_at[phantom], columns.ret)
    return _finding(columns, "phantom-read", (read,), clusters=(int(columns.cluster[read]),))


def _read_from_future(values: _Values) -> Finding | None:
    """Each producer must be called before its reads return."""
    columns = values.columns
    produced_at = values.producer[values.read_cluster]
    too_early = (produced_at != NO_OPERATION) & (columns.ret[values.read_at] < columns.call[produced_at])
    if not too_early.any():
        return None
    read = _earliest(values.read_at[too_early], columns.ret)
    write = values.producer_of(columns.cluster[read])
    edges = ((read, write, "real time"), (write, read, "value"))
    return _finding(columns, "read-from-future", (read, write), edges)


def _bad_source(values: _Values) -> Finding | None:
    """Each compare-and-set must consume a value that was written, and that no other one consumes."""
    columns = values.columns
    source = columns.source[values.cas_at]
    phantom = values.never_written(source)
    if phantom.any():
        cas = _earliest(values.cas_at[phantom], columns.ret)
        return _finding(columns, "phantom-source", (cas,), clusters=(int(columns.source[cas]),))
    consumed_twice = np.bincount(source) > 1
    if consumed_twice.any():
        cluster = int(np.argmax(consumed_twice))
        one, other = values.cas_at[source == cluster][:2].tolist()
        return _finding(columns, "consumed-twice", (one, other, values.producer_of(cluster)), clusters=(cluster,))
    return None


def _source_cycle(values: _Values, chains: Chains) -> Finding | None:
    """Each compare-and-set must be a link of some chain. Otherwise it lies on a cycle, such as a -> b -> a."""
    columns = values.columns
    links = np.count_nonzero(~chains.is_head)
    if links == len(values.cas_at):
        return None
    on_cycle = ~np.isin(columns.cluster[values.cas_at], chains.linked)
    cas = int(values.cas_at[np.argmax(on_cycle)])
    previous = values.producer_of(columns.source[cas])
    return _finding(columns, "source-cycle", (cas, previous), edges=((previous, cas, "value"),))


def _chain_out_of_order(values: _Values, chains: Chains, bounds: _Bounds) -> Finding | None:
    """No operation may return before one of an earlier cluster in its chain is called."""
    linked = chains.linked
    calls = bounds.last[linked]
    # A running maximum within each chain: the offsets lift each chain's times above those of all chains before it.
    chain_number = np.cumsum(chains.is_head) - 1
    offset = chain_number * (int(calls.max()) - BEFORE_ALL + 1)
    latest_call = np.maximum.accumulate(offset + calls) - offset
    latest_earlier_call = np.concatenate(([BEFORE_ALL], latest_call[:-1]))
    broken = ~chains.is_head & (bounds.first[linked] < latest_earlier_call)
    if not broken.any():
        return None
    index = int(np.argmax(broken))
    late = int(linked[index])
    predecessors = linked[index - chains.depth[late] : index]
    early = int(predecessors[np.argmax(bounds.last[predecessors])])
    returned = bounds.first_to_return(late)
    called = bounds.last_called(early)
    edges = ((returned, called, "real time"), (called, returned, "chain"))
    operations = (returned, called, values.producer_of(late), values.producer_of(early))
    return _finding(values.columns, "chain-order", operations, edges, clusters=(early, late))


def _conflicting_zones(values: _Values, bounds: _Bounds, heads: Ints) -> Finding | None:
    """Among the chains ``heads``, no forward zones may overlap, and no backward zone may lie within a forward one."""
    if not len(heads):
        return None
    first, last = _on_one_axis(values.columns.key_of[heads], bounds.first[heads], bounds.last[heads])
    forward = np.flatnonzero(first < last)
    backward = np.flatnonzero(first >= last)
    if not len(forward):
        return None

    # If any two zones overlap, then so do two that are neighbours in the order of their starts.
    forward = forward[np.argsort(first[forward], kind="stable")]
    overlaps_next = first[forward[1:]] < last[forward[:-1]]
    if overlaps_next.any():
        index = int(np.argmax(overlaps_next))
        earlier = int(heads[forward[index]])
        later = int(heads[forward[index + 1]])
        return _mutual_precedence(values, bounds, earlier, later, "overlapping-values")

    # The forward zones are disjoint, so only the last one that starts before a backward zone can contain it.
    started_before = np.searchsorted(first[forward], last[backward], side="left")
    candidate = forward[np.maximum(started_before - 1, 0)]
    is_inside = (started_before > 0) & (first[backward] < last[candidate])
    if is_inside.any():
        index = int(np.argmax(is_inside))
        outer = int(heads[candidate[index]])
        inner = int(heads[backward[index]])
        return _mutual_precedence(values, bounds, outer, inner, "stale-value")
    return None


def _on_one_axis(key: Ints, first: Ints, last: Ints) -> tuple[Ints, Ints]:
    """Shift each key's times into a range of its own, so that zones of different keys never overlap."""
    latest = max(int(last.max()), int(first[first < NEVER].max(initial=0)))
    after_all = latest + 1  # takes the place of NEVER
    width = after_all - BEFORE_ALL + 1
    if (int(key.max()) + 1) * width >= NEVER:  # the nanoseconds of many keys would overflow, but their ranks do not
        times = np.unique(np.concatenate((first, last)))
        first = np.searchsorted(times, first)
        last = np.searchsorted(times, last)
        width = after_all = len(times)
    shift = key * width
    return shift + np.minimum(first, after_all), shift + last


def _mutual_precedence(values: _Values, bounds: _Bounds, chain_a: int, chain_b: int, rule: str) -> Finding:
    """The finding for two chains that must each precede the other."""
    return_a = bounds.first_to_return(chain_a)
    return_b = bounds.first_to_return(chain_b)
    call_a = bounds.last_called(chain_a)
    call_b = bounds.last_called(chain_b)
    edges = ((return_a, call_b, "real time"), (return_b, call_a, "real time"))
    operations = (values.producer_of(chain_a), values.producer_of(chain_b), return_a, call_b, return_b, call_a)
    return _finding(values.columns, rule, operations, edges, clusters=(chain_a, chain_b))


def _earliest(positions: Ints, times: Ints) -> int:
    return int(positions[np.argmin(times[positions])])


def _finding(
    columns: Columns, rule: str, operations: tuple[int, ...], edges: Edges = (), clusters: tuple[int, ...] = ()
) -> Finding:
    distinct = tuple(dict.fromkeys(at for at in operations if at != NO_OPERATION))
    key = int(columns.key_of[columns.cluster[distinct[0]]])
    return Finding(rule, key, distinct, edges, clusters)
