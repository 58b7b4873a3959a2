"""What counts as a learner's skip, and as a fault during its transfer."""

import pytest

from harness.programs.consensus.checkers.situations import counts
from harness.record.situations import DISTURBED_SKIPS, SKIPS, never_happened, situation_lines
from nemesis.strategies.explored import skips_after
from tests.harness.programs.consensus.checkers.test_checks import NODES, Record


def counted(tmp_path, missed, faults=(), is_declared=True):
    """n3 is cut off until 5 s, and prints instance 80 at 8 s."""
    record = Record(tmp_path)
    record.declared["skips_instances"] = is_declared
    for instance in range(1, 81):
        record.decide(instance / 10, instance, f"v{instance}", NODES[:2] if instance in missed else NODES)
    for fault in (("partition", "n3", 0.5, 5), *faults):
        record.fault(*fault)
    return counts(record.case())["reached"]


@pytest.mark.parametrize(
    ("missed", "faults", "expected"),
    [
        pytest.param((), (), (0, 0), id="nothing missed"),
        pytest.param((79,), (), (0, 0), id="one lost line"),
        pytest.param(range(10, 80), (), (1, 0), id="skip"),
        pytest.param(range(10, 80), [("pause", "n1", 6, 7)], (1, 1), id="fault after the return"),
        pytest.param(range(10, 80), [("pause", "n1", 3, 4)], (1, 0), id="fault before the return"),
        pytest.param(range(10, 80), [("pause", "n1", 9, 10)], (1, 0), id="fault after the skip"),
        pytest.param(range(10, 81), (), (0, 0), id="still behind"),
    ],
)
def test_counts(tmp_path, missed, faults, expected):
    reached = counted(tmp_path, missed, faults)
    assert (reached[SKIPS], reached[DISTURBED_SKIPS]) == expected
    assert reached.get(skips_after(128), 0) == expected[0]


@pytest.mark.parametrize("is_declared", [True, False])
def test_pass_speaks_of_snapshots_only_if_a_learner_may_skip(tmp_path, is_declared):
    reached = counted(tmp_path, (), is_declared=is_declared)
    assert any("snapshot" in line.situation for line in situation_lines(reached)) == is_declared
    assert ("no snapshot was tested" in never_happened(reached, is_search=True)) == is_declared
