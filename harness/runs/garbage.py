"""Frees the garbage of one stage of a run before the next one begins, so that their memory does not add up."""

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager

GROWTH = 1.5
"""A collection visits all objects. It is worth that if their number has grown by this factor."""
COLLECT_AFTER = 20_000
"""Allocations between two collections within a stage. With Python's default, they take a fifth of a long check."""


@contextmanager
def collecting_garbage() -> Iterator[None]:
    """Decorates a function whose objects refer to each other, so that they outlive its return."""
    before = sys.getallocatedblocks()
    thresholds = gc.get_threshold()
    youngest, *older = thresholds
    gc.set_threshold(youngest and max(youngest, COLLECT_AFTER), *older)  # 0 turns the collections off
    try:
        yield
    finally:
        gc.set_threshold(*thresholds)
    if sys.getallocatedblocks() > GROWTH * before:
        gc.collect()
