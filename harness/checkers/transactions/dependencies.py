"""Derive the edges of the dependency graph, and find the anomalies that need no graph.

Transactions are identified by number. ``graph.py`` defines the kinds of edges, and ``observed.Key`` holds each key's
reads and writes. A *version* is what a read returns: a register's value, or a whole list.

Lists
* Every version that was read must be a prefix of the longest one, which gives the order of the appends.
* Appends that nobody read follow all others, and follow every reader of the longest version. Their order among
  themselves is free, so a graph without cycles proves serializability.

Registers
* If a transaction reads a version and writes the key, its write is the next version. Two that do so are a lost update.
* A reader of the initial version precedes all writers.
  Other orders are unknown (``complete`` is False); see ``witness``.

A transaction without a reply counts as committed if one of its writes was read, and otherwise as aborted.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, Op, show_value
from harness.checkers.transactions.graph import NEXT, RW, WR, WW, Graph
from harness.checkers.transactions.observed import MIXED, Anomaly, Key, Observed, observe

_NOBODY = -1
"""In place of a transaction's number, such as the writer of an initial value."""


class Dependencies(msgspec.Struct):
    graph: Graph
    observed: Observed
    oddities: list[Anomaly]
    """Anomalies that do not depend on any cycle."""
    happened: list[int]
    """The transactions that took effect, by number."""
    complete: bool
    """Whether a graph without cycles proves that there is a legal order."""
    free: list[list[int]]
    """For each list, the transactions whose unread appends come last, in unknown order."""
    unsuitable: dict[Any, str]
    """Key -> why it yields no dependencies."""


def dependencies(ops: Sequence[Op], failed: Sequence[Op], first: dict[Any, Any]) -> Dependencies:
    return _Builder(observe(ops, failed, first)).build()


def _ambiguity(key: Key) -> str:
    """The reason why the initial value makes the key's versions ambiguous, or ""."""
    if key.first is UNKNOWN:
        return "its initial value is unknown"
    if key.is_list and key.first is not None and not isinstance(key.first, tuple):
        return "it is appended to, but its initial value is not a list"
    initial = (key.first or ()) if key.is_list else (key.first,)
    if any(value in key.writer for value in initial):
        return "its initial value was written again"
    return ""


class _Builder:
    def __init__(self, observed: Observed) -> None:
        self.observed = observed
        self.ops = observed.ops
        self.graph = Graph(len(observed.ops))
        self.found = Dependencies(
            self.graph, observed, oddities=list(observed.internal), happened=[], complete=True, free=[], unsuitable={}
        )
        self.happened = {number for number, op in enumerate(self.ops) if not op.pending}

    def build(self) -> Dependencies:
        """Edges need a second pass over the keys, because any key may show that a pending transaction took effect."""
        suitable = []
        for key in self.observed.keys.values():
            if key.is_list is None:
                first_is_list = key.first is None or isinstance(key.first, tuple)
                key.is_list = first_is_list and any(isinstance(version, tuple) for _, version in key.reads)
            key.ambiguous = key.ambiguous or _ambiguity(key)
            if key.ambiguous != MIXED and key.first is not UNKNOWN:
                self._check_values(key)
            if key.ambiguous:
                self.found.unsuitable[key.name] = key.ambiguous
                self.found.complete = False
            else:
                suitable.append(key)
                self._note_observed_pending(key)
        for key in suitable:
            if key.is_list:
                self._add_list_edges(key)
            else:
                self._add_register_edges(key)
        happened = self.found.happened = sorted(self.happened)
        self.graph.add_process_order(self.ops, happened)
        self.graph.add_time(self.ops, happened)
        return self.found

    def _note_observed_pending(self, key: Key) -> None:
        """Note the transactions without an answer whose writes were read."""
        pending = {value for value, number in key.writer.items() if self.ops[number].pending}
        if not pending:
            return
        for _, version in (*key.reads, *key.shown):
            values = version if key.is_list else (version,)
            for value in values or ():
                if value in pending:
                    self.happened.add(key.writer[value])

    def _add_anomaly(self, name: str, key: Key, because: str, *transactions: int) -> None:
        self.found.oddities.append(Anomaly(name, tuple(dict.fromkeys(transactions)), key.name, because))

    def _check_values(self, key: Key) -> None:
        """Find reads of values that are aborted, intermediate or never written. This works for ambiguous keys too."""
        if key.is_list:
            self._check_list_values(key)
        else:
            self._check_register_values(key)

    def _check_list_values(self, key: Key) -> None:
        """Also removes the reads that are no lists from ``key.reads``, once they are reported."""
        known = set(key.writer)
        if isinstance(key.first, tuple):
            known.update(key.first)
        for reader, version in (*key.reads, *key.shown):
            if version is None or version == key.first:
                continue
            if not isinstance(version, tuple):
                self._add_anomaly("phantom", key, f"it read {show_value(version)} from the list {key.name}", reader)
                continue
            distinct = set(version)
            for value in sorted(distinct - known, key=repr):
                self._unwritten(key, value, reader)
            if len(distinct) < len(version) and not key.ambiguous:
                twice = next(value for value, count in Counter(version).items() if count > 1)
                because = f"{show_value(twice)} appears twice in a read of {key.name}"
                self._add_anomaly("duplicate-elements", key, because, reader, key.writer.get(twice, reader))
        key.reads = [
            (reader, version) for reader, version in key.reads if version is None or isinstance(version, tuple)
        ]

    def _check_register_values(self, key: Key) -> None:
        finals = set(key.final.values())
        for reader, version in key.reads:
            if version == key.first or version in finals or (version is None and key.first == ()):
                continue
            if version is None and version not in key.writer:
                because = f"it read no value from {key.name}, whose initial value is {show_value(key.first)}"
                self._add_anomaly("phantom", key, because, reader)
            elif version not in key.writer:
                self._unwritten(key, version, reader)
            elif key.writer[version] != reader:
                because = f"it read {show_value(version)} from {key.name}, which its writer overwrote before committing"
                self._add_anomaly("G1b", key, because, reader, key.writer[version])

    def _unwritten(self, key: Key, value: Any, reader: int) -> None:
        read = f"it read {show_value(value)} from {key.name}"
        if (key.name, value) in self.observed.aborted:
            self._add_anomaly("G1a", key, f"{read}, which only an aborted transaction wrote", reader)
        else:
            self._add_anomaly("phantom", key, f"{read}, which nobody wrote", reader)

    def _add_list_edges(self, key: Key) -> None:
        first = tuple(key.first or ())
        reads = (*key.reads, *key.shown)
        longest_reader, longest = max(reads, key=lambda read: len(read[1] or ()), default=(_NOBODY, first))
        longest = longest or ()
        if longest[: len(first)] != first:
            self._add_anomaly("incompatible-order", key, f"{key.name} began with {show_value(first)}", longest_reader)
            return
        if len(set(longest)) < len(longest):
            return  # already reported
        writers = [_NOBODY] * len(first) + [key.writer.get(value, _NOBODY) for value in longest[len(first) :]]
        for reader, shown in key.shown:
            if shown != longest[: len(shown)]:
                self._forked(key, shown, longest, reader, longest_reader)
        self._add_append_edges(key, longest, longest_reader, writers)
        last_readers = self._add_list_read_edges(key, longest, longest_reader, writers)
        self._add_unread_append_edges(key, longest, writers, last_readers)
        self._lost_updates(key)

    def _add_append_edges(self, key: Key, longest: tuple[Any, ...], longest_reader: int, writers: list[int]) -> None:
        """Order the appends as the longest read shows them. ``writers`` has each element's transaction."""
        in_longest = set(longest)
        for at in range(len(key.first or ()), len(longest)):
            value = longest[at]
            after = writers[at]
            before = writers[at - 1] if at else _NOBODY
            if before != after and _NOBODY not in (before, after):
                self.graph.edge(before, WW, after)
            missing = value in key.earlier and key.earlier[value] not in in_longest
            same_writer = before == after != _NOBODY
            reordered = same_writer and key.earlier.get(value) != longest[at - 1]
            if missing or reordered:
                why = f"{show_value(value)} does not follow the element that was appended to {key.name} just before it"
                self._add_anomaly("own-order", key, why, after, longest_reader)

    def _add_list_read_edges(
        self, key: Key, longest: tuple[Any, ...], longest_reader: int, writers: list[int]
    ) -> list[int]:
        """Put each reader between the last append that it saw and the next. Returns those that saw the whole list."""
        first = key.first or ()
        edge = self.graph.edge
        last_readers: list[int] = []
        for reader, seen in key.reads:
            version: tuple[Any, ...] = seen or ()
            length = len(version)
            if version != longest[:length] or length < len(first):
                self._forked(key, version, longest, reader, longest_reader)
                continue
            if length > len(first):
                writer = writers[length - 1]
                if writer == reader:
                    why = f"it read {show_value(version[-1])} from {key.name} before appending it"
                    self._add_anomaly("future-read", key, why, reader)
                elif writer != _NOBODY:
                    if key.final[writer] != version[-1]:
                        why = f"it read {key.name} between two appends of another transaction: {show_value(version)}"
                        self._add_anomaly("G1b", key, why, reader, writer)
                    edge(writer, WR, reader)
            if length == len(longest):
                last_readers.append(reader)
            elif writers[length] != _NOBODY and writers[length] != reader:
                edge(reader, RW, writers[length])
        return last_readers

    def _add_unread_append_edges(
        self, key: Key, longest: tuple[Any, ...], writers: list[int], last_readers: list[int]
    ) -> None:
        """Appends that no read shows come after everything else, in an unknown order."""
        in_longest = set(longest)
        unread = (number for value, number in key.writer.items() if value not in in_longest and number in self.happened)
        free = list(dict.fromkeys(unread))
        if free:
            if writers and writers[-1] != _NOBODY:
                self.graph.all_to_all([writers[-1]], WW, free)
            self.graph.all_to_all(last_readers, RW, free)
            # One that read the whole list and appended to it came first. A second such reader is a lost update.
            appending_readers = [reader for reader in last_readers if reader in key.final]
            self.graph.all_to_all(appending_readers[:1], NEXT, free)
            if len(free) > 1:
                self.found.free.append(free)

    def _forked(self, key: Key, version: Any, longest: Any, *readers: int) -> None:
        why = f"neither {show_value(version)} nor {show_value(longest)} of {key.name} is a prefix of the other"
        self._add_anomaly("incompatible-order", key, why, *readers)

    def _add_register_edges(self, key: Key) -> None:
        first = None if key.first == () else key.first
        readers = self._add_register_read_edges(key, first)
        self._lost_updates(key)
        self._add_overwrite_edges(key, first, readers)

    def _add_register_read_edges(self, key: Key, first: Any) -> dict[Any, list[int]]:
        """Put each reader after the writer that it saw. Returns the readers by version."""
        readers: dict[Any, list[int]] = {}
        for reader, version in key.reads:
            writer = key.writer.get(version, _NOBODY)
            if writer == reader:
                why = f"it read {show_value(version)} from {key.name} before writing it"
                self._add_anomaly("future-read", key, why, reader)
                continue
            if writer != _NOBODY:
                self.graph.edge(writer, WR, reader)
            elif version != first:
                continue  # already reported
            readers.setdefault(version, []).append(reader)
        return readers

    def _add_overwrite_edges(self, key: Key, first: Any, readers: dict[Any, list[int]]) -> None:
        """Put the transaction that replaced a version, where it is known, after that version's writer and readers.

        Writers that read their predecessor form chains. Each begins at the initial version or at a *head*: a writer
        whose predecessor is unknown. The order of all writes is known only if there is a single chain.
        """
        follows: dict[Any, int] = {}  # version -> the one transaction that read it and wrote the key
        for version, version_readers in readers.items():
            consumers = [reader for reader in version_readers if reader in key.final]
            if len(consumers) == 1:
                follows[version] = consumers[0]
                if version in key.writer:
                    self.graph.edge(key.writer[version], WW, consumers[0])
                self.graph.all_to_all(version_readers, RW, consumers)
        written = [number for number in dict.fromkeys(key.writer.values()) if number in self.happened]
        known = set(follows.values())
        heads = [number for number in written if number not in known]
        if first in readers:
            self.graph.all_to_all(readers[first], RW, heads)
        if first in follows:
            self.graph.all_to_all([follows[first]], NEXT, heads)
        chains = len(heads) + 1 if first in follows else len(heads)
        if chains > 1:
            self.found.complete = False

    def _lost_updates(self, key: Key) -> None:
        """Transactions that saw the same version and both replaced it."""
        replaced_by: dict[Any, int] = {}
        for reader, version in key.reads:
            if reader not in key.final:
                continue
            if key.is_list:
                version = version or ()
            other = replaced_by.setdefault(version, reader)
            if other != reader:
                why = f"both read {show_value(version)} from {key.name} and wrote to it"
                self._add_anomaly("lost-update", key, why, other, reader)
                return
