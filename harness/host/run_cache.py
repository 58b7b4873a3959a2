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


def latest_for_run[Result](key: Hashable, inputs: object, compute: Callable[[], Result]) -> Result:
    """The last result for this key, if its inputs were equal. They must be all that it depends on, and never change."""
    latest: list[tuple[object, Result]] = cached_for_run((latest_for_run, key), list)
    if not latest or latest[0][0] != inputs:
        latest[:] = [(inputs, compute())]
    return latest[0][1]


def folded_for_run[Item, Result](
    key: Hashable, extended: Callable[[Result, list[Item]], Result], empty: Result, items: list[Item]
) -> Result:
    """The result for a list that grows. If it begins with the last list of this key, only the rest is processed.

    ``extended`` must leave its arguments unchanged, and the caller the result, because earlier callers may still use it.
    """
    results = _RESULTS.get()
    if results is None:
        return extended(empty, items)
    latest: tuple[list[Item], Result] = results.get((folded_for_run, key), ([], empty))
    known, result = latest
    if items[: len(known)] != known:
        known, result = [], empty
    if len(items) > len(known):
        result = extended(result, items[len(known) :])
    results[folded_for_run, key] = items.copy(), result
    return result


def mapped_for_run[Item, Result](key: Hashable, convert: Callable[[Item], Result], items: list[Item]) -> list[Result]:
    """Like ``folded_for_run``, to convert each item."""
    empty: list[Result] = []
    return folded_for_run(key, lambda known, new: [*known, *map(convert, new)], empty, items).copy()
