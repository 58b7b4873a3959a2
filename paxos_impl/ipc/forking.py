"""Forks from a process that may have threads, as a user's application or pytest has."""

import warnings
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def forking() -> Iterator[None]:
    """Python warns after the fork. Where warnings are errors, the caller would lose its child."""
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "This process .* is multi-threaded", DeprecationWarning)
        yield
