"""The zones engine: linearizability of registers in O(n log n), if each value of a key is produced at most once.

The method is by Gibbons and Korach (SIAM J. Comput. 26(4), 1997),
extended here to pending operations and compare-and-set:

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

All keys are checked in one pass over columns.
Times are non-negative integers; ``a`` precedes ``b`` iff ``a.ret < b.call``.
"""

import msgspec
import numpy as np
from numpy.typing import NDArray

Ints = NDArray[np.int64]
Flags = NDArray[np.bool_]
Edges = tuple[tuple[int, int, str], ...]
READ = 0
WRITE = 1
CAS = 2

NEVER = 1 << 62
LINKS_PER_RULER = 64
"""The mean distance between the rulers of ``_rank_chains``."""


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
    kind = columns.kind
    cluster = columns.cluster
    call = columns.call
    ret = columns.ret
    clusters = len(columns.key_of)
    producing = kind != READ
    producer = np.full(clusters, -1, np.int64)
    producing_at = np.flatnonzero(producing)
    producer[cluster[producing_at]] = producing_at
    reading_at = np.flatnonzero(~producing)
    read_cluster = cluster[reading_at]

    orphan = (producer[read_cluster] < 0) & ~columns.initial[read_cluster]
    if orphan.any():
        at = _earliest(reading_at[orphan], ret)
        return Zones(_finding(columns, "phantom-read", (at,), clusters=(int(cluster[at]),)), columns)

    cas_at = np.flatnonzero(kind == CAS)
    alive = columns.initial.copy()  # cluster -> whether its key ever held the value
    alive[read_cluster] = True
    completed_at = producing_at[ret[producing_at] < NEVER]
    alive[cluster[completed_at]] = True
    _mark_consumed(columns, producer, cas_at, alive)
    kept = alive[cluster]
    result = Zones(None, columns, kept)

    # Each producer must be called before its reads return.
    produced_at = producer[read_cluster]
    early = (produced_at >= 0) & (ret[reading_at] < call[produced_at])
    if early.any():
        at = _earliest(reading_at[early], ret)
        write = int(producer[cluster[at]])
        edges = ((at, write, "real time"), (write, at, "value"))
        return Zones(_finding(columns, "read-from-future", (at, write), edges), columns, kept)

    first, last = _cluster_bounds(columns, kept)
    chain = np.arange(clusters)
    depth = np.zeros(clusters, np.int64)
    finding = _chains(result, producer, first, last, chain, depth, cas_at[kept[cas_at]])
    if finding:
        return Zones(finding, columns, kept)
    result.chain = chain
    result.depth = depth
    result.first = first
    result.last = last
    result.finding = _overlap(result, alive & (chain == np.arange(clusters)), producer)
    return result


def _mark_consumed(columns: Columns, producer: Ints, cas_at: Ints, alive: Flags) -> None:
    """Extend ``alive`` transitively: if a compare-and-set took effect, so did the producer of its source."""
    frontier = cas_at[alive[columns.cluster[cas_at]]]
    last_index = np.empty(len(alive), np.int64)
    while len(frontier):
        sources = columns.source[frontier]
        sources = sources[~alive[sources]]
        # Drop duplicates without sorting.
        last_index[sources] = np.arange(len(sources))
        distinct = sources[last_index[sources] == np.arange(len(sources))]
        alive[distinct] = True
        producers = producer[distinct]
        producers = producers[producers >= 0]
        frontier = producers[columns.kind[producers] == CAS]


def _cluster_bounds(columns: Columns, kept: Flags) -> tuple[Ints, Ints]:
    """The earliest return and the latest call of each cluster, among the operations that take effect."""
    first = np.full(len(columns.key_of), NEVER, np.int64)
    last = np.full(len(columns.key_of), -1, np.int64)
    first[columns.initial] = -1  # the initial value was written before everything
    cluster = columns.cluster[kept]
    np.minimum.at(first, cluster, columns.ret[kept])
    np.maximum.at(last, cluster, columns.call[kept])
    return first, last


def _earliest(positions: Ints, times: Ints) -> int:
    return int(positions[np.argmin(times[positions])])


def _finding(
    columns: Columns, rule: str, operations: tuple[int, ...], edges: Edges = (), clusters: tuple[int, ...] = ()
) -> Finding:
    unique = tuple(dict.fromkeys(at for at in operations if at >= 0))
    return Finding(rule, int(columns.key_of[columns.cluster[unique[0]]]), unique, edges, clusters)


def _chains(
    result: Zones, producer: Ints, first: Ints, last: Ints, chain: Ints, depth: Ints, cas_at: Ints
) -> Finding | None:
    """Link clusters by compare-and-set, check each chain's own order, and merge its zones into the first cluster's."""
    columns = result.columns
    if not len(cas_at):
        return None
    target = columns.cluster[cas_at]
    source = columns.source[cas_at]
    orphan = (producer[source] < 0) & ~columns.initial[source]
    if orphan.any():
        at = _earliest(cas_at[orphan], columns.ret)
        return _finding(columns, "phantom-source", (at,), clusters=(int(columns.source[at]),))
    consumers = np.bincount(source, minlength=len(columns.key_of))
    if (consumers > 1).any():
        twice = int(np.argmax(consumers > 1))
        pair = cas_at[source == twice][:2]
        return _finding(columns, "consumed-twice", (int(pair[0]), int(pair[1]), int(producer[twice])), (), (twice,))
    linked, is_start = _rank_chains(source, target, chain, depth)
    if len(linked) < len(target) + np.count_nonzero(is_start):
        # Some cluster is not reachable from the start of any chain, so it lies on a cycle.
        at = int(cas_at[np.argmin(_flags(linked, len(chain))[target])])
        source_producer = int(producer[columns.source[at]])
        return _finding(columns, "source-cycle", (at, source_producer), ((source_producer, at, "value"),))

    # A running maximum of the calls within each chain. The offsets keep earlier chains from affecting later ones.
    chain_number = np.cumsum(is_start) - 1
    offset = chain_number * (int(last[linked].max()) + 2) + 1
    latest = np.maximum.accumulate(offset + last[linked]) - offset
    before = np.concatenate(([-1], latest[:-1]))
    broken = ~is_start & (first[linked] < before)
    if broken.any():
        at = int(np.argmax(broken))
        late = int(linked[at])
        earlier = linked[:at][chain_number[:at] == chain_number[at]]
        early = int(earlier[np.argmax(last[earlier])])
        returned = _locate(result, late, columns.ret, first)
        called = _locate(result, early, columns.call, last)
        edges = ((returned, called, "real time"), (called, returned, "chain"))
        operations = (returned, called, int(producer[late]), int(producer[early]))
        return _finding(columns, "chain-order", operations, edges, (early, late))
    heads = linked[is_start]
    bounds = np.flatnonzero(is_start)
    first[heads] = np.minimum.reduceat(first[linked], bounds)
    last[heads] = np.maximum.reduceat(last[linked], bounds)
    return None


def _rank_chains(source: Ints, target: Ints, chain: Ints, depth: Ints) -> tuple[Ints, Flags]:
    """The clusters of all chains in order, without cycles, and a flag for each chain's start.
    Sets ``chain`` and ``depth``.

    This is linear-time list ranking with a sparse ruling set (Reid-Miller, ACM SPAA 1994). *Rulers* are the chain
    starts and some random clusters. All walk in parallel to the next ruler, and then only the rulers are ranked, by
    pointer doubling.
    """
    successor = np.full(len(chain), -1, np.int64)
    successor[source] = target
    starts = source[~_flags(target, len(chain))[source]]
    is_ruler = _flags(starts, len(chain))
    is_ruler[target[np.random.default_rng(0).random(len(target)) < 1 / LINKS_PER_RULER]] = True
    rulers = np.flatnonzero(is_ruler)
    reached_by = np.full(len(chain), -1, np.int64)  # cluster -> the ruler that reached it
    reached_by[rulers] = np.arange(len(rulers))
    depth[rulers] = 0
    next_ruler = np.full(len(rulers), -1, np.int64)
    steps = np.zeros(len(rulers), np.int64)
    walking = np.arange(len(rulers))
    at = rulers
    for step in range(1, len(chain) + 1):
        at = successor[at]
        continues = at >= 0
        met = continues & is_ruler[at]
        next_ruler[walking[met]] = reached_by[at[met]]
        steps[walking[met]] = step
        continues &= ~met
        walking = walking[continues]
        at = at[continues]
        if not len(at):
            break
        reached_by[at] = walking
        depth[at] = step
    root, offset = _ranked_rulers(next_ruler, steps, reached_by[starts])
    placed = reached_by >= 0
    placed[placed] = root[reached_by[placed]] >= 0
    clusters = np.flatnonzero(placed)
    ruler = reached_by[clusters]
    depth[clusters] += offset[ruler]
    chain[clusters] = rulers[root[ruler]]
    # Lay the chains end to end: a cluster's position follows from the lengths of the chains before its own.
    length = np.bincount(root[ruler], minlength=len(rulers))
    begins = np.cumsum(length) - length
    linked = np.empty(len(clusters), np.int64)
    linked[begins[root[ruler]] + depth[clusters]] = clusters
    return linked, _flags(begins[length > 0], len(clusters))


def _flags(positions: Ints, size: int) -> Flags:
    flags = np.zeros(size, np.bool_)
    flags[positions] = True
    return flags


def _ranked_rulers(next_ruler: Ints, steps: Ints, starts: Ints) -> tuple[Ints, Ints]:
    """Ruler -> the start of its chain (-1 in a cycle), and its distance from there."""
    ancestor = np.arange(len(next_ruler))
    offset = np.zeros(len(next_ruler), np.int64)
    followed = np.flatnonzero(next_ruler >= 0)
    ancestor[next_ruler[followed]] = followed
    offset[next_ruler[followed]] = steps[followed]
    for _ in range(len(next_ruler).bit_length() + 1):  # each pass doubles the distance covered
        further = ancestor[ancestor]
        offset += offset[ancestor]
        if (further == ancestor).all():
            break
        ancestor = further
    begins = np.zeros(len(next_ruler), np.bool_)
    begins[starts] = True
    return np.where(begins[ancestor], ancestor, -1), offset


def _locate(result: Zones, chain: int, times: Ints, bounds: Ints) -> int:
    """The operation of a cluster or chain whose time is its bound; -1 for the virtual initial write."""
    columns = result.columns
    assert result.kept is not None
    owner = columns.cluster if result.chain is None else result.chain[columns.cluster]
    matches = np.flatnonzero(result.kept & (owner == chain) & (times == bounds[chain]))
    return int(matches[0]) if len(matches) else -1


def _overlap(result: Zones, heads: Flags, producer: Ints) -> Finding | None:
    """Look for overlapping forward zones, and for a backward zone within a forward one."""
    columns = result.columns
    assert result.first is not None and result.last is not None
    zones = np.flatnonzero(heads)
    if not len(zones):
        return None
    first = result.first[zones]
    last = result.last[zones]
    key = columns.key_of[zones]
    # Put the times of all keys on one axis, key after key.
    latest = int(last.max())
    width = max(latest, int(first[first < NEVER].max(initial=0))) + 3
    if (int(key.max()) + 1) * width >= NEVER:
        first, last, width = _ranked(first, last)
    start = key * width + 1
    low = start + np.minimum(first, width - 2)
    high = start + last
    forward = first < last
    forward_at = np.flatnonzero(forward)
    forward_at = forward_at[np.argsort(low[forward_at], kind="stable")]
    if len(forward_at) > 1:
        clash = low[forward_at[1:]] < high[forward_at[:-1]]
        if clash.any():
            index = int(np.argmax(clash))
            earlier = int(zones[forward_at[index]])
            later = int(zones[forward_at[index + 1]])
            return _mutual_precedence(result, producer, earlier, later, "overlapping-values")
    backward_at = np.flatnonzero(~forward)
    if len(forward_at) and len(backward_at):
        before = np.searchsorted(low[forward_at], high[backward_at], side="left") - 1
        possible = before >= 0
        around = forward_at[np.maximum(before, 0)]
        clash = possible & (low[backward_at] < high[around])
        if clash.any():
            index = int(np.argmax(clash))
            outer = int(zones[around[index]])
            inner = int(zones[backward_at[index]])
            return _mutual_precedence(result, producer, outer, inner, "stale-value")
    return None


def _ranked(first: Ints, last: Ints) -> tuple[Ints, Ints, int]:
    """Replace times by their ranks, when the nanoseconds of many keys would not fit into 62 bits."""
    times = np.unique(np.concatenate((first, last)))
    return np.searchsorted(times, first), np.searchsorted(times, last), len(times) + 3


def _mutual_precedence(result: Zones, producer: Ints, chain_a: int, chain_b: int, rule: str) -> Finding:
    """The finding for two chains that must each precede the other."""
    assert result.first is not None and result.last is not None
    return_a, return_b = (_locate(result, chain, result.columns.ret, result.first) for chain in (chain_a, chain_b))
    call_a, call_b = (_locate(result, chain, result.columns.call, result.last) for chain in (chain_a, chain_b))
    edges = ((return_a, call_b, "real time"), (return_b, call_a, "real time"))
    operations = (int(producer[chain_a]), int(producer[chain_b]), return_a, call_b, return_b, call_a)
    return _finding(result.columns, rule, operations, edges, (chain_a, chain_b))
