"""An instance that nobody learns: the gaps that are blamed, and those of correct programs."""

import ast
import json
import random
import re
from pathlib import Path

import pytest

import harness
from harness.record.excuses import UNLEARNED_INSTANCE
from harness.record.results import Verdict
from tests.guilty_twins import guilty_twin
from tests.harness.programs.consensus.checkers.test_checks import NODES, VOTES, Record

BLAMED = "catch-up/gap"
WARNED = "warning"
HOLE = 3
LATE = range(6, 26)
"""The instances after the faults."""


@pytest.fixture
def record(tmp_path):
    record = Record(tmp_path)
    record.declared["no_op"] = "NOOP"
    record.ended_s = 18
    record.fault("partition", "n1", 0.5, 8)
    return record


def decide_all(record, missing=(HOLE,), numbered=lambda number: number, early=range(6), late=LATE):
    for number in (*early, *late):
        if number not in missing:
            at_s = 1 + number if number in early else 11 + (number - LATE[0]) / 4
            record.decide(at_s, numbered(number), f"v{number}")


def outcome(record):
    check = record.check("catch-up")
    if check.verdict is Verdict.PASS and [excuse.rule for excuse in check.excused] == [UNLEARNED_INSTANCE]:
        return WARNED
    return record.outcome("catch-up")


@guilty_twin("state/unlearned-instance", "unconfirmed/gap")
def test_gap_that_the_faults_have_left_is_blamed(record):
    decide_all(record)
    assert outcome(record) == BLAMED
    assert f"instance {HOLE}," in record.check("catch-up").summary
    assert record.check("catch-up").violations[0].details == {"instance": str(HOLE)}


@pytest.mark.parametrize(("voted", "is_advised"), [("NOOP", True), ("lost", False)])
def test_advice_to_print_no_ops_depends_on_the_vote_in_the_gap(record, voted, is_advised):
    record.declared |= VOTES
    record.log(4, f"accepted {HOLE} 1 {voted}", NODES[:1])
    decide_all(record)
    assert ("leave out no-ops" in record.check("catch-up").summary) == is_advised


@pytest.mark.parametrize(("filled_s", "expected"), [(14, Verdict.PASS), (None, Verdict.INCONCLUSIVE)])
def test_gap_has_the_recovery_time_to_be_filled(record, filled_s, expected):
    decide_all(record, late=LATE[:12])
    record.ended_s = 15
    if filled_s:
        record.log(filled_s, f"learned {HOLE} v", NODES)
        record.log(1, "submitting v")
    assert outcome(record) is expected


@pytest.mark.parametrize("seed", range(12))
def test_numbering_with_regular_gaps_is_not_blamed(record, seed):
    draw = random.Random(seed)
    first, period, skipped = draw.choice((0, 1, 1000)), draw.randint(1, 5), draw.randint(1, 9)
    decide_all(record, missing=(), numbered=lambda number: first + number + number // period * skipped)
    assert outcome(record) == WARNED


def test_gap_without_any_fault_is_only_named(record):
    record.rows, record.faults = [], []
    decide_all(record)
    assert outcome(record) == WARNED
    assert f"instance {HOLE}," in record.check("catch-up").excused[0].example


def test_gap_needs_instances_without_a_fault_to_compare_with(record):
    decide_all(record, late=LATE[:3])
    assert outcome(record) is Verdict.INCONCLUSIVE


@pytest.mark.parametrize("declared", [{}, VOTES])
def test_gap_is_not_proven_if_neither_no_ops_nor_votes_are_printed(record, declared):
    record.declared |= declared | {"no_op": ""}
    decide_all(record)
    assert outcome(record) is Verdict.INCONCLUSIVE
    assert "declare `no_op`" in record.check("catch-up").summary
    assert [excuse.rule for excuse in record.check("catch-up").excused] == ["unconfirmed/gap"]


def test_program_that_has_left_out_its_first_entry_is_not_blamed(record):
    decide_all(record, missing=(0, 1, HOLE))
    assert outcome(record) == WARNED


def test_instance_under_way_at_the_end_is_no_gap(record):
    decide_all(record, missing=())
    record.decide(17.9, LATE[-1] + 2, "last")
    assert outcome(record) is Verdict.PASS


@pytest.mark.parametrize(
    ("value", "voters", "expected"),
    [
        ("NOOP", NODES, Verdict.PASS),
        ("add-member", NODES, Verdict.PASS),
        ("v2", NODES, Verdict.PASS),
        ("awaited", NODES, BLAMED),
        ("NOOP", ("n1",), BLAMED),
    ],
)
def test_votes_show_what_a_gap_holds(record, value, voters, expected):
    record.declared |= VOTES | {"no_op": "NOOP"}
    record.log(3, "submitting awaited")
    decide_all(record)
    record.log(4, f"accepted {HOLE} 1 {value}", voters)
    assert outcome(record) == expected


@pytest.mark.parametrize(("takes_numbers", "expected"), [(True, Verdict.PASS), (False, BLAMED)])
def test_batch_explains_a_gap_only_if_all_batches_take_several_numbers(record, takes_numbers, expected):
    record.declared["items"] = r"\w+"
    decide_all(record, missing=(0, HOLE - 1, HOLE))
    record.log(1, "learned 0 a" if takes_numbers else "learned 0 a b", NODES)
    record.log(3, f"learned {HOLE - 1} c d", NODES)
    assert outcome(record) == expected


@pytest.mark.parametrize(("has_lone_vote", "expected"), [(False, WARNED), (True, BLAMED)])
def test_snapshot_may_hide_the_line_that_a_crash_has_cost(record, has_lone_vote, expected):
    record.declared |= VOTES | {"skips_instances": True}
    decide_all(record)
    record.fault("kill", "n1", 4, 4.1)
    record.log(3.9, f"accepted {HOLE} 1 x", ("n1",) if has_lone_vote else ())
    assert outcome(record) == expected


def test_restart_of_all_learners_may_cost_the_line(record):
    for number in range(HOLE):
        record.decide(1 + number, number, f"v{number}")
    for node in NODES:
        record.fault("power", node, 4, 4.1)
    for number in range(HOLE + 1, LATE[-1]):
        record.log(10 + number / 4, f"submitting v{number}", incarnation=2)
        record.log(10.1 + number / 4, f"learned {number} v{number}", NODES, incarnation=2)
    assert outcome(record) == WARNED


def with_gap(record):
    decide_all(record)


def with_lagging_learner(record):
    decide_all(record, missing=(HOLE,))
    record.log(4, f"learned {HOLE} v", ("n1", "n2"))


def with_stall(record):
    decide_all(record, missing=(), late=())
    record.log(11, "submitting y")


def with_lost_request(record):
    record.declared["received"] = r"received (?P<value>.*)"
    record.log(0.2, "received x")
    decide_all(record, missing=())


@pytest.mark.parametrize(
    ("write", "check", "other"),
    [
        (with_gap, "catch-up", "progress"),
        (with_lagging_learner, "catch-up", "progress"),
        (with_stall, "progress", "gaps"),
        (with_lost_request, "progress", "gaps"),
    ],
)
@pytest.mark.parametrize("has_other", [False, True])
def test_each_finding_says_how_to_waive_it(record, write, check, other, has_other):
    record.declared["waived"] = (other,) * has_other
    write(record)
    [violation] = record.check(check).violations
    waived = ast.literal_eval(re.search(r"waived = (\(.*\))", violation.sentence)[1])
    assert (other in waived) == has_other
    assert ("gaps" if write is with_gap else check) in waived
    record.declared["waived"] = waived
    assert not record.check(check).violations
    assert not record.check(check).excused


@pytest.mark.slow
@pytest.mark.parametrize(("retry_s", "expected"), [("3", []), ("inf", [BLAMED])])
def test_run_waits_for_a_proposal_that_was_lost(tmp_path, retry_s, expected):
    plan = {
        "duration": "1s",
        "faults": [{"kind": "partition", "target": "agent:n1", "at": "300ms", "duration": "300ms"}],
    }
    (tmp_path / "plan.json").write_text(json.dumps(plan))
    system = Path(__file__).with_name("fixed_leader.py")
    options = {"backend": "in-process", "seed": 0, "store": tmp_path / "store", "settings": {"retry_s": retry_s}}
    result = harness.run(str(system), plan=tmp_path / "plan.json", **options)
    assert [violation.rule for violation in result.violations] == expected
    assert result.verdict == ("FAIL" if expected else "PASS")
