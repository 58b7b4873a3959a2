"""Remembers results for the length of one run, whose parts would otherwise compute them again and again."""

from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

_RESULTS: ContextVar[dict[Hashable, Any] | None] = ContextVar("run_cache", default=None)


@contextmanager
def caching_for_run() -> Iterator[None]:
    """Blocks may nest, and then share their results."""
    outer = _RESULTS.get()
    token = _RESULTS.set({} if outer is None else outer)
    try:
        yield
    finally:
        _RESULTS.reset(token)


def cached_for_run[Result](key: Hashable, compute: Callable[[], Result]) -> Result:
    """The result for this key. Outside ``caching_for_run``, it is computed each time."""
    results = _RESULTS.get()
    if results is None:
        return compute()
    if key not in results:
        results[key] = compute()
    result: Result = results[key]
    return result


def mapped_for_run[Item, Result](key: Hashable, convert: Callable[[Item], Result], items: list[Item]) -> list[Result]:
    """Convert each item of a list that grows. If it begins with the last list of this key, only the rest is converted."""
    known_items: list[Item] = cached_for_run((mapped_for_run, "items", key), list)
    results: list[Result] = cached_for_run((mapped_for_run, "results", key), list)
    if items[: len(known_items)] != known_items:
        known_items.clear()
        results.clear()
    new_items = items[len(known_items) :]
    results += list(map(convert, new_items))
    known_items += new_items
    return results.copy()
