"""Runs a fixed fifth of the cases of each ``sampled`` test as marked, and moves the others to the next tier.

The other cases of a quick test become ``slow``. Those of a slow test become ``costly``, as does a slow test that has
only one case. ``tools/selection`` chooses among the costly tests, and `make nightly` runs them all.
"""

import hashlib
import math
from collections import defaultdict

import pytest

SHARE = 5


def _hashed(name):
    return hashlib.sha256(name.encode()).digest()


def cases_that_stay(names, *, is_slow):
    """The cases of one test that run as they are marked. A hash of their names keeps similar cases apart."""
    if is_slow and len(names) == 1:
        return set()
    return set(sorted(names, key=_hashed)[: math.ceil(len(names) / SHARE)])


@pytest.hookimpl(tryfirst=True)  # before -m selects the tests
def pytest_collection_modifyitems(items):
    tables = defaultdict(list)
    for item in items:
        marks = {mark.name for mark in item.iter_markers()}
        if "sampled" in marks and "nightly" not in marks:
            tables[item.function, "slow" in marks].append(item)
    for (_, is_slow), cases in tables.items():
        kept = cases_that_stay([case.name for case in cases], is_slow=is_slow)
        next_tier = ("costly", "nightly") if is_slow else ("slow",)
        for case in cases:
            if case.name not in kept:
                for mark in next_tier:
                    case.add_marker(mark)
