"""The functions of ``harness/_compat/replaced.py`` keep their behaviour under their released names."""

from harness.record.results import FaultResult
from harness.workloads.catalogue import WORKLOADS
from harness.workloads.workload import missing_methods
from reports.lanes import MAX_LANES, fault_lanes


def _fault(index: int, kind: str, begin: int | None, end: int | None) -> FaultResult:
    return FaultResult(index, kind, ("r0",), kind, begin, end, {}, True, 0, 0, None, None)


def test_overlapping_faults_of_a_kind_get_rows_of_their_own() -> None:
    lanes = fault_lanes(
        [
            _fault(0, "drop", 0, 10),
            _fault(1, "kill", 5, 8),
            _fault(2, "drop", 5, None),
            _fault(3, "drop", 10, 12),
            _fault(4, "kill", None, None),
        ],
        duration_ns=100,
    )
    assert [(lane.kind, [bar.fault for bar in lane.bars]) for lane in lanes] == [
        ("kill", [1]),
        ("drop", [0, 3]),
        ("drop", [2]),
    ]
    assert lanes[2].bars[0].end_ns == 100


def test_number_of_fault_lanes_is_limited() -> None:
    many = [_fault(index, "drop", 0, 100) for index in range(500)] + [_fault(500, "kill", 0, 1)]
    lanes = fault_lanes(many, 100)
    assert len(lanes) == MAX_LANES
    assert sum(len(lane.bars) for lane in lanes) == 501


def test_missing_client_method_is_reported() -> None:
    assert missing_methods(object(), WORKLOADS["bank"]) == ["transfer", "balances"]
