"""At a low rate, a stall needs probes in vain, and not only time."""

import pytest
from msgspec.structs import replace

from harness.checkers.case import Case
from harness.programs.consensus.checkers.liveness import check_catch_up, check_progress, probing_ns
from harness.record.results import Verdict
from harness.record.rows import SUBMISSIONS, Operation, RowWriter
from nemesis.plan import SECOND, Workload
from tests.harness.programs.consensus.checkers.test_checks import HEALED_S, NODES, Record, ns

SLOW = Workload(clients=1, rate=0.1)


def slow_run(directory, ended_s):
    """Two nodes learned one value before the faults ended. None learns the probes, which come every 10 s."""
    record = Record(directory)
    record.declared |= {"has_load": True, "takers": NODES, "submitted": ""}
    record.ended_s = ended_s
    record.log(1, "learned 0 1", NODES[:2])
    case = record.case()
    writer = RowWriter(directory / SUBMISSIONS)
    for seq, at_s in enumerate([0.5, *range(HEALED_S + 9, int(ended_s), 10)], 1):
        writer.write([Operation("invoke", ns(at_s), 0, seq, "submit", "", str(seq), node=seq % 3)])
    writer.close()
    return Case(case.run, replace(case.plan, workload=SLOW))


@pytest.mark.parametrize("ended_s", [16, 40, 69.5])
def test_no_stall_until_each_node_has_had_time_for_two_probes(tmp_path, ended_s):
    assert check_progress(slow_run(tmp_path, ended_s)).verdict is Verdict.INCONCLUSIVE


def test_stall_is_found_within_the_time_that_the_run_allows(tmp_path):
    allowed_s = probing_ns(replace(Record(tmp_path).case().plan, workload=SLOW), len(NODES)) / SECOND
    (tmp_path / "run").mkdir()
    [violation] = check_progress(slow_run(tmp_path / "run", HEALED_S + allowed_s)).violations
    assert violation.rule == "progress/stalled"


@pytest.mark.parametrize(
    ("ended_s", "verdict"), [(16, Verdict.INCONCLUSIVE), (23, Verdict.INCONCLUSIVE), (25, Verdict.FAIL)]
)
def test_learner_has_the_recovery_time_from_the_first_probe(tmp_path, ended_s, verdict):
    assert check_catch_up(slow_run(tmp_path, ended_s)).verdict is verdict
