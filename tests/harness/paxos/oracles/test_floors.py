"""What a promise may call cut."""

import pytest

from tests.harness.checkers.conftest import Trace


@pytest.mark.parametrize(("floor", "wrong"), [(5, False), (6, True)])
def test_a_floor_is_covered_by_a_snapshot(floor, wrong):
    trace = Trace(learners=(0, 1, 2))
    trace(2, "snapshot", slot=5)
    trace(2, "told_floor", (1, 0), floor)
    assert ("promise/floor" in trace.rules) == wrong
