"""The evidence for and against a single gap in the learned instances. ``test_instance_gaps.py`` has the verdicts."""

import pytest

from harness.programs.consensus.checkers.instance_gaps import CONTROL_INSTANCES, Gaps
from nemesis.plan import SECOND, Plan
from tests.harness.programs.consensus.checkers.test_checks import NODES, VOTES, Record

FAULT_S = 5
RECOVERED_S = 11
SEEN_S = 30
TIMEOUT_S = Plan().timing.operation_timeout_ns / SECOND


@pytest.fixture
def record(tmp_path):
    record = Record(tmp_path)
    record.declared |= VOTES | {"items": r"\w+", "no_op": "NOOP"}
    record.fault("partition", "n1", FAULT_S, 8)
    record.fault("partition", "n2", 8, 9)
    return record


def gaps_of(record, learned_s=(), seen_s=SEEN_S):
    for number, at_s in dict(learned_s).items():
        record.log(at_s, f"learned {number} v{number}", NODES)
    return Gaps(record.case(), RECOVERED_S * SECOND, seen_s * SECOND)


def limits(gaps):
    return [(gap.before, gap.after) for gap in gaps]


def test_gaps_lie_between_the_numbers_in_whatever_order_they_were_learned(record):
    gaps = gaps_of(record, {10: 6, -1: 6.1, 2: 6.2, 0: 6.3, 3: 6.4})
    assert limits(gaps.unexplained) == [(0, 2), (3, 10)]
    single, several = (gap.in_words for gap in gaps.unexplained)
    assert " 1," in single
    assert " 4 " in several
    assert " 9," in several


@pytest.mark.parametrize("learned", [r"learned \d+ (?P<value>.*)", r"learned (?P<instance>\w+) (?P<value>.*)"])
def test_instances_without_numbers_have_no_gaps(record, learned):
    record.declared["learned"] = learned
    assert gaps_of(record, {0: 6, 2: 7, "a": 8}).unexplained == []


@pytest.mark.parametrize(
    ("learned_s", "is_old"),
    [
        ({0: 6, 2: SEEN_S - TIMEOUT_S}, True),
        ({0: 6, 2: SEEN_S - TIMEOUT_S + 0.001}, False),
        ({0: 6, 3: RECOVERED_S, 2: SEEN_S}, True),
        ({0: 6, 3: RECOVERED_S + 0.001, 2: SEEN_S}, False),
    ],
)
def test_gap_may_be_under_way_until_a_timeout_unless_it_dates_from_the_faults(record, learned_s, is_old):
    assert bool(gaps_of(record, learned_s).unexplained) == is_old


@pytest.mark.parametrize(
    ("learned_s", "suspects"),
    [
        ({0: 1, 2: FAULT_S - TIMEOUT_S}, [(0, 2)]),
        ({0: 1, 2: FAULT_S - TIMEOUT_S - 0.001}, []),
        ({0: 6, 2: RECOVERED_S}, [(0, 2)]),
        ({0: 6, 2: RECOVERED_S + 0.001}, []),
        ({0: 6, 2: 7, 4: 12}, []),
        ({0: 6, 2: 7, 3: 12, 5: 13}, []),
    ],
)
def test_gap_is_suspect_only_if_the_faults_can_have_caused_all_gaps(record, learned_s, suspects):
    assert limits(gaps_of(record, learned_s).suspects) == suspects


@pytest.mark.parametrize(("pairs", "has_control"), [(CONTROL_INSTANCES - 1, False), (CONTROL_INSTANCES, True)])
def test_control_is_the_consecutive_instances_before_and_after_the_faults(record, pairs, has_control):
    before = {0: 0.1, 1: 0.2, 2: 0.3}
    during = {3: 6, 4: 7, 6: 8}
    after = {7 + number: 12 + number for number in range(pairs - 2)}
    assert gaps_of(record, before | during | after).has_control == has_control


@pytest.mark.parametrize(("learned_s", "filled_s"), [({0: 6, 2: 7, 3: 20}, RECOVERED_S), ({0: 6, 2: 7, 1: 14}, 14)])
def test_only_filling_an_old_gap_gives_more_time(record, learned_s, filled_s):
    assert gaps_of(record, learned_s).last_filled_ns == filled_s * SECOND


@pytest.mark.parametrize(
    ("values", "unexplained"),
    [
        ({0: "a b c", 3: "d"}, []),
        ({0: "a", 3: "b c d"}, []),
        ({0: "a b", 3: "c"}, [(0, 3)]),
        ({0: "a", 3: "b c"}, [(0, 3)]),
        ({0: "a b c", 2: "d"}, [(0, 2)]),
        ({0: "a", 2: "b c d"}, [(0, 2)]),
        ({1: "a b", 3: "c", 4: "d"}, []),
        ({1: "a b", 3: "c d", 4: "e"}, []),
        ({0: "a", 1: "b c", 3: "d e", 4: "f"}, [(1, 3)]),
    ],
)
def test_batch_may_take_the_numbers_after_its_own_or_those_before(record, values, unexplained):
    for number, value in values.items():
        record.log(6, f"learned {number} {value}")
    assert limits(gaps_of(record).unexplained) == unexplained


TWO = NODES[:2]


@pytest.mark.parametrize(
    ("declared", "votes", "is_explained"),
    [
        ({}, {"1 1 NOOP": TWO, "2 1 NOOP": TWO}, True),
        ({}, {"1 1 NOOP": TWO, "2 1 NOOP": NODES, "x 1 lost": TWO, "7 1 lost": TWO}, True),
        ({}, {"1 1 NOOP": TWO}, False),
        ({}, {"0 1 NOOP": TWO, "1 1 NOOP": TWO, "3 1 NOOP": TWO}, False),
        ({}, {"1 1 NOOP": TWO, "2 1 NOOP": ("n1",), "2 2 NOOP": ("n2",)}, False),
        ({}, {"1 1 NOOP": TWO, "2 1 lost": TWO}, False),
        ({}, {"1 1 NOOP": TWO, "2 1 lost": ("n3",), "2 2 v3": TWO}, True),
        ({"vote_quorum": 3}, {"1 1 NOOP": TWO, "2 1 NOOP": TWO}, False),
        ({"acceptors": 5}, {"1 1 NOOP": TWO, "2 1 NOOP": TWO}, False),
    ],
)
def test_votes_explain_a_gap_if_each_of_its_instances_has_chosen_nothing_new(record, declared, votes, is_explained):
    record.declared |= declared | {"accepted": VOTES["accepted"].replace(r"\d+", r"\w+", 1)}
    for value in ("lost", "v3"):
        record.log(1, f"submitting {value}")
    for text, voters in votes.items():
        record.log(5, f"accepted {text}", voters)
    assert (not gaps_of(record, {0: 6, 3: 7}).unexplained) == is_explained


@pytest.mark.parametrize(
    ("first", "voted", "is_suspect"), [(1, None, True), (2, None, False), (2, 3, True), (2, 2, False), (2, 50, False)]
)
def test_program_that_skips_its_first_entries_is_suspect_only_for_a_gap_with_votes(record, first, voted, is_suspect):
    record.log(1, "submitting lost")
    record.log(5, f"accepted {voted} 1 lost", NODES if voted else ())
    assert bool(gaps_of(record, {first: 6, 50: 7}).suspects) == is_suspect


@pytest.mark.parametrize("skips_instances", [False, True])
@pytest.mark.parametrize(("second_learner", "is_suspect"), [("n1", True), ("n2", False)])
def test_one_learner_must_have_printed_both_sides_of_the_gap(record, skips_instances, second_learner, is_suspect):
    record.declared["skips_instances"] = skips_instances
    record.log(6, "learned 0 a")
    record.log(7, "learned 2 b", (second_learner,))
    assert bool(gaps_of(record).suspects) == is_suspect


@pytest.mark.parametrize("learned_s", [{0: 6, 2: 7}, {2: 6, 0: 7}])
@pytest.mark.parametrize(
    ("skips_instances", "crashes_s", "is_suspect"),
    [(False, [6.5], True), (True, [5.9], True), (True, [5.9, 6], False), (True, [8], True)],
)
def test_snapshot_can_hide_only_a_line_that_was_due_at_a_crash(
    record, learned_s, skips_instances, crashes_s, is_suspect
):
    record.declared["skips_instances"] = skips_instances
    for crash_s in crashes_s:
        record.fault("kill", "n3", crash_s, crash_s + 0.05)
    assert bool(gaps_of(record, learned_s).suspects) == is_suspect


def test_gap_below_the_first_value_after_the_faults_is_due_at_once(record):
    assert limits(gaps_of(record, {0: 6, 2: RECOVERED_S}, seen_s=RECOVERED_S).unexplained) == [(0, 2)]


def test_huge_gap_is_not_searched_number_by_number(record):
    record.log(5, "accepted 6 1 NOOP", NODES)
    assert limits(gaps_of(record, {5: 6, 7: 6, 10**17: 7}).unexplained) == [(7, 10**17)]


def test_votes_without_a_quorum_make_a_gap_suspect_whatever_the_learners_show(record):
    record.log(6, "learned 0 a")
    record.log(7, "learned 2 b", ("n2",))
    record.log(5, "accepted 1 1 x")
    assert limits(gaps_of(record).suspects) == [(0, 2)]
