"""Read uncommitted: reads may show writes that are aborted or unfinished, but the committed writes have one order.

The level is violated by a value that no transaction wrote, by an element that appears twice, by lists whose committed
elements disagree about their order, and by a cycle of write dependencies (G0). A transaction without a reply may have
aborted, so its writes impose no order.
"""

from itertools import pairwise
from typing import Any

from harness.checkers.linearizability.history import show_value
from harness.checkers.transactions.cycles import WRITES, Cycle, shortest
from harness.checkers.transactions.dependencies import Dependencies
from harness.checkers.transactions.graph import WW, Graph, nodes_behind_cycles
from harness.checkers.transactions.observed import Anomaly, Key, Observed


def violation(found: Dependencies, *, list_order: bool = True) -> Cycle | Anomaly | None:
    """A violation of read uncommitted, if any. Without ``list_order``, lists may disagree, as Elle allows."""
    for garbage in found.oddities:
        if garbage.name in ("phantom", "duplicate-elements"):
            return garbage
    observed = found.observed
    graph = Graph(len(observed.ops))
    for key in observed.keys.values():
        if key.name in found.unsuitable:
            continue
        if not key.is_list:
            _add_register_edges(key, observed, graph)
            continue
        anomaly = _add_list_edges(key, observed, graph)
        if anomaly is not None and list_order:
            return anomaly
    return shortest(graph, WRITES, nodes_behind_cycles(graph, WRITES))


def _add_register_edges(key: Key, observed: Observed, graph: Graph) -> None:
    for reader, version in key.overwritten:
        writer = key.writer.get(version, reader)
        if writer != reader and not observed.ops[writer].pending:
            graph.edge(writer, WW, reader)


def _add_list_edges(key: Key, observed: Observed, graph: Graph) -> Anomaly | None:
    committed = {value: number for value, number in key.writer.items() if not observed.ops[number].pending}
    first = tuple(key.first or ())
    reads: list[tuple[int, tuple[Any, ...]]] = []
    for reader, seen in (*key.reads, *key.shown):
        version = seen or ()
        if version[: len(first)] != first:
            return Anomaly("incompatible-order", (reader,), key.name, f"{key.name} began with {show_value(first)}")
        reads.append((reader, tuple(value for value in version if value in committed)))
    longest_reader, longest = max(reads, key=lambda read: len(read[1]), default=(-1, ()))
    for reader, version in reads:
        if version != longest[: len(version)]:
            versions = f"{show_value(version)} and {show_value(longest)}"
            because = f"the committed elements of {key.name} were read as {versions}"
            return Anomaly("incompatible-order", tuple(dict.fromkeys((reader, longest_reader))), key.name, because)
    for before, value in pairwise((None, *longest)):
        appended_before = key.earlier.get(value, before)
        if appended_before != before and appended_before not in longest[: longest.index(value)]:
            because = f"{show_value(value)} appears in {key.name} without the element that was appended before it"
            return Anomaly("own-order", tuple(dict.fromkeys((committed[value], longest_reader))), key.name, because)
    writers = [committed[value] for value in longest]
    for one, other in pairwise(writers):
        if one != other:
            graph.edge(one, WW, other)
    unread = {committed[value] for value in committed.keys() - set(longest)}
    graph.all_to_all(writers[-1:], WW, sorted(unread))
    return None
