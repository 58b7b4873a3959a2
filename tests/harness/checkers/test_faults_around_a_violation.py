"""A fault whose effects may have lasted until a violation is not dismissed."""

from types import SimpleNamespace

import pytest

from harness.checkers.anomalies.causes import describe, without_faults
from harness.checkers.recording import InjectedFault
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND

SLOW_SYNC = Fault("slow_sync", params={"delay_ns": 3 * SECOND})


@pytest.mark.parametrize(
    ("fault", "violation_ms", "expected"),
    [
        (SLOW_SYNC, 3000, "until 4.000 s"),
        (SLOW_SYNC, 4010, "until 4.000 s"),
        (SLOW_SYNC, 6000, "No fault was active"),
        (Fault("pause"), 1010, "10 ms before"),
        (Fault("pause"), 3000, "No fault was active"),
    ],
)
def test_fault_that_has_ended(fault, violation_ms, expected):
    run = SimpleNamespace(faults=[InjectedFault(fault.kind, ("n1",), start_ns=0, end_ns=SECOND, index=0)])
    at_ns = violation_ms * MILLISECOND
    causes = describe(run, at_ns, at_ns, reruns=None, planned=[fault])
    assert expected in causes.text
    assert expected in causes.note
    assert without_faults(f"Stale read. {causes.text}") == "Stale read."
