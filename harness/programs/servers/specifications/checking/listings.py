"""Finds the values of ``unique()`` arguments in results: in lists, in records, and inside joined strings."""

import re
from collections import Counter, deque
from collections.abc import Iterable, Iterator
from dataclasses import is_dataclass
from itertools import chain
from typing import Any

from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.workloads.specified.declarations import Unique
from harness.workloads.specified.values import fields_of, plain_key


class Unordered(Exception):
    """A specification's result matches several listings, as a set or ``ANY`` does."""


def unique_arguments(invocation: Invocation) -> dict[str, str | int]:
    """The values of the call's ``unique()`` parameters, by parameter name."""
    names = (parameter.name for parameter in invocation.operation.parameters if isinstance(parameter.source, Unique))
    return {name: invocation.arguments[name] for name in names if type(invocation.arguments[name]) in (str, int)}


class Listings:
    """Maps results to the calls whose unique values they list. Two results that match list the same calls."""

    def __init__(self, invocations: Iterable[Invocation]) -> None:
        brought = [(value, one) for one in invocations for value in unique_arguments(one).values()]
        counts = Counter(value for value, _ in brought)
        self.origins: dict[Any, Invocation] = {value: one for value, one in brought if counts[value] == 1}
        """Each value that only one call has sent -> that call."""
        self._by_text = {str(value): one for value, one in self.origins.items()}
        forms = {re.sub(r"\d+", r"\\d+", re.escape(text)) for text in self._by_text}
        self._pattern = re.compile("|".join(sorted(forms, key=lambda form: (-len(form), form))))

    def listed(self, result: Any) -> list[Invocation]:
        """The calls in the order of their first mention. Raises Unordered."""
        return list(dict.fromkeys(self._mentions(result)))

    def sequences(self, result: Any) -> Iterator[list[Invocation]]:
        """Like ``listed``, for each field of a recorded result. The order of the fields means nothing."""
        if type(result) is dict:
            yield from chain.from_iterable(map(self.sequences, _contents(result)))
        elif listed := self.listed(result):
            yield listed

    def _mentions(self, value: Any) -> Iterable[Invocation]:
        if type(value) is str:
            return filter(None, map(self._by_text.get, self._pattern.findall(value)))
        if value is None or type(value) in (int, float, bool):
            return [self.origins[value]] if value in self.origins else []
        if type(value) in (list, tuple, deque):
            try:
                return list(map(self.origins.__getitem__, value))
            except KeyError, TypeError:  # not a flat list of unique values
                return chain.from_iterable(map(self._mentions, value))
        if isinstance(value, dict):
            return self._mentions(_contents(value))
        if is_dataclass(value):
            return self._mentions(fields_of(value))
        raise Unordered


def _contents(fields: dict[Any, Any]) -> list[Any]:
    """The values in the order of their keys, with numbers in their natural order."""
    by_name = {plain_key(key): value for key, value in fields.items()}
    return [by_name[name] for name in sorted(by_name, key=lambda name: (len(name), name))]
