from harness.failures.bundles.description import _faults
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import MILLISECOND, Plan


def test_fault_without_an_end_is_described_in_words():
    delay = Fault("delay", "all", 0, duration_ns=UNTIL_THE_END, params={"delay_ns": 2 * MILLISECOND})
    (line,) = _faults(Plan(faults=(delay,), final_power_cut=False))
    assert "2 ms" in line
    assert "until the end" in line
