"""Chooses the arguments with which the queries of a specification read back its changes.

A query's *dimensions* are its independent choices, such as a user and a channel. Crossing them all may give too many
reads, so each change first gets those that use its own values. The others show a change that went to the wrong place.
"""

import math
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from typing import Any, NamedTuple

from harness.programs.servers.specifications.arguments import ArgumentChooser, Arguments
from harness.programs.servers.specifications.description import Choice, Guessed, Operation, Parameter
from harness.workloads.specified.declarations import Earlier

SAMPLED_READS = 200


class Change(NamedTuple):
    key: Any
    values: list[Any]
    """Its arguments other than the key, its result, and all parts of these."""


class Read(NamedTuple):
    operation: str
    key: Any
    arguments: Arguments


def change_of(operation: Operation, key: Any, arguments: Arguments, result: Any) -> Change:
    own = [arguments[parameter.name] for parameter in operation.parameters if parameter is not operation.key]
    return Change(key, [part for value in (*own, result) for part in _parts(value)])


def _parts(value: Any) -> Iterator[Any]:
    yield value
    if type(value) is dict:
        value = [*value, *value.values()]
    if type(value) is list:
        for item in value:
            yield from _parts(item)


class _Dimension:
    """The options for one parameter, or for several that come from the same earlier call."""

    def __init__(self, parameter: Parameter, options: list[Arguments]) -> None:
        self._parameter = parameter
        self.options = options
        self._by_value: dict[str, list[Arguments]] = defaultdict(list)
        for option in options:
            self._by_value[repr(option[parameter.name])].append(option)

    def touched_by(self, change: Change) -> list[Arguments]:
        """The options that use a value of the change. Empty if any option may show it."""
        name = self._parameter.name
        source = self._parameter.source
        if isinstance(source, Guessed):
            fitting = [{name: value} for value in change.values if type(value) is self._parameter.annotation]
            return fitting or self.options[:1]
        if isinstance(source, Choice) and isinstance(source.values, range):
            return [{name: value} for value in change.values if type(value) is int and value in source.values]
        return [option for value in change.values for option in self._by_value.get(repr(value), ())]


class ReadPlan:
    def __init__(self, chooser: ArgumentChooser, queries: Sequence[Operation], limit: int) -> None:
        """``limit`` applies to the reads that changes need."""
        self._limit = limit
        self._chooser = chooser
        self._queries = queries
        self._known: dict[tuple[str, str, Any], _Dimension] = {}
        self.reads: dict[str, Read] = {}
        """The reads are keyed by their text, so that none is sent twice."""

    def cover(self, changes: Sequence[Change]) -> int:
        """Add the reads that the changes need. Returns how many changes the limit has left without some."""
        sources: dict[str, Iterator[Read]] = {}
        waiting: dict[str, list[int]] = defaultdict(list)
        for (index, change), query in product(enumerate(changes), self._queries):
            dimensions = self._dimensions(query, change.key)
            touched = [dimension.touched_by(change) for dimension in dimensions]
            name = repr((query.name, change.key, touched))
            options = [some or dimension.options for some, dimension in zip(touched, dimensions, strict=True)]
            sources.setdefault(name, _crossed(query, change.key, options))
            waiting[name].append(index)
        unread = {index for name in self._take_turns(sources, self._limit) for index in waiting[name]}
        return len(unread)

    def fill(self, keys: Iterable[Any]) -> None:
        """Add all other combinations if they fit the limit, or else a sample with one for each key and query."""
        sources = {}
        combinations = 0
        for key, query in product(keys, self._queries):
            options = [dimension.options for dimension in self._dimensions(query, key)]
            sources[repr((query.name, key))] = _crossed(query, key, options)
            combinations += math.prod(map(len, options))
        further = combinations if combinations <= self._limit else max(SAMPLED_READS, len(sources))
        self._take_turns(sources, len(self.reads) + further)

    def _take_turns(self, sources: dict[str, Iterator[Read]], limit: int) -> list[str]:
        """Take one read from each source in turn. Returns the sources that had more than the limit allows."""
        unfinished = []
        turns = deque(sources)
        while turns:
            name = turns.popleft()
            read = next(sources[name], None)
            if read is None:
                continue
            if len(self.reads) < limit or repr(read) in self.reads:
                self.reads.setdefault(repr(read), read)
                turns.append(name)
            else:
                unfinished.append(name)
        return unfinished

    def _dimensions(self, query: Operation, key: Any) -> list[_Dimension]:
        dimensions = []
        for group in _groups(query):
            is_same_for_all_keys = isinstance(group[0].source, Choice)
            name = (query.name, group[0].name, None if is_same_for_all_keys else key)
            if name not in self._known:
                self._known[name] = self._dimension(query, key, group)
            dimensions.append(self._known[name])
        return dimensions

    def _dimension(self, query: Operation, key: Any, group: list[Parameter]) -> _Dimension:
        names = [parameter.name for parameter in group]
        columns = [self._values(query, key, parameter) for parameter in group]
        rows = zip(*columns, strict=True)
        return _Dimension(group[0], [dict(zip(names, row, strict=True)) for row in rows])

    def _values(self, query: Operation, key: Any, parameter: Parameter) -> Sequence[Any]:
        source = parameter.source
        if isinstance(source, Choice) and isinstance(source.values, range):
            return source.values[: self._limit + 1]  # enough to exceed the limit, so that the cut is counted
        return self._chooser.every_value(query, parameter, key)


def _groups(query: Operation) -> list[list[Parameter]]:
    """An id and its token come from the same call, but the two accounts of a transfer do not."""
    groups: list[list[Parameter]] = []
    by_origin: dict[str, list[Parameter]] = {}
    for parameter in query.parameters:
        source = parameter.source
        group = by_origin.get(source.operation) if isinstance(source, Earlier) else None
        if group is None or any(other.source == source for other in group):
            group = []
            groups.append(group)
        group.append(parameter)
        if isinstance(source, Earlier):
            by_origin[source.operation] = group
    return groups


def _crossed(query: Operation, key: Any, dimensions: list[list[Arguments]]) -> Iterator[Read]:
    for options in product(*dimensions):
        merged = {name: value for option in options for name, value in option.items()}
        yield Read(query.name, key, {parameter.name: merged[parameter.name] for parameter in query.parameters})
