"""Frees the garbage of one stage of a run before the next one begins, so that their memory does not add up."""

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager

GROWTH = 1.5
"""A collection visits all objects. It is worth that if their number has grown by this factor."""


@contextmanager
def collecting_garbage() -> Iterator[None]:
    """Decorates a function whose objects refer to each other, so that they outlive its return."""
    before = sys.getallocatedblocks()
    yield
    if sys.getallocatedblocks() > GROWTH * before:
        gc.collect()
