"""A run of a search in which the faults let the program decide next to nothing."""

import pytest
from msgspec.structs import replace

from harness.checkers.case import Case
from harness.programs.consensus.checkers import learned_lines
from harness.programs.consensus.checkers.situations import counts
from harness.record.results import Verdict
from nemesis.plan import Pace
from nemesis.strategies.explored import HINDERED
from tests.harness.programs.consensus.checkers.test_checks import HEALED_S, Record
from tests.harness.programs.consensus.checkers.test_printed_record import submit


@pytest.mark.parametrize(
    ("learned", "pace", "verdict", "is_hindered"),
    [
        pytest.param(2, Pace(), Verdict.INCONCLUSIVE, True, id="almost none"),
        pytest.param(10, Pace(), Verdict.PASS, True, id="few"),
        pytest.param(30, Pace(), Verdict.PASS, False, id="those of one node in three"),
        pytest.param(2, None, Verdict.PASS, False, id="a plan of the user"),
    ],
)
def test_of_a_hundred_values(tmp_path, learned, pace, verdict, is_hindered):
    record = Record(tmp_path)
    record.declared["has_load"] = True
    submit(record, [(number / 20, f"v{number}", "ok", "") for number in range(100)])
    for number in range(100):
        record.decide(6 if number < learned else HEALED_S + 1, number, f"v{number}")
    case = record.case()
    case = Case(case.run, replace(case.plan, pace=pace))
    assert learned_lines.check(case).verdict is verdict
    assert (HINDERED in counts(case)["reached"]) == is_hindered
