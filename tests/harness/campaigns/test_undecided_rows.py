"""The row of a run that ended without a record."""

from harness.campaigns.tasks import Task, undecided_row
from harness.record.results import Verdict
from nemesis.plan import Plan


def test_error_of_several_lines_becomes_one_sentence():
    error = "n1 exited; its last output:\n  need 3 nodes\n  this run has 1 node"
    row = undecided_row(Task("storm", 3, plan=Plan()), Verdict.INCONCLUSIVE, error)
    assert row.sentence == "n1 exited; its last output: need 3 nodes; this run has 1 node"
