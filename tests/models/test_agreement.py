"""The checks of agreement, on generated logs: they fail exactly if two lines contradict each other."""

import shutil
from collections import defaultdict
from itertools import combinations, product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.checkers.agreement import LearnedValues
from harness.programs.checks import log_agreement
from harness.programs.consensus.checkers import learned_lines, validity
from harness.record.results import Verdict
from tests.harness.programs.checks.recordings import Run
from tests.harness.programs.consensus.checkers.test_checks import Record
from tests.models.scripts import examples

NODES = ("n1", "n2", "n3")
KEYS = ("1", "2", "12")
LONG = "x" * 300
VALUES = ("a", "ab", "A", "a b", f"{LONG}a", f"{LONG}b")
PATTERNS = r"""
    agreement = {'entry': r'applied (?P<key>\d+): (?P<value>.*)', 'leader': r'leads term (?P<key>\d+)'}
    never_decreases = {'term': r'is in term (?P<value>\d+)'}
"""
COUNTER_PATTERNS = r"""
    never_decreases = {'durable': r'counter (?P<key>\w) is (?P<value>.*)'}
    never_decreases_until_restart = {'volatile': r'counter (?P<key>\w) is (?P<value>.*)'}
"""
RISING_NUMBERS = (
    ("9", "10", "11"),
    ("-2", "-1", "0"),
    ("1.25", "1.5", "2"),
    ("0x9", "0xA", "0x10"),
    ("1 9", "1 10", "2 1"),
    tuple(str(2**63 + offset) for offset in range(3)),
)
"""Three close numbers in each form that a program may print."""


@st.composite
def decision_lines(draw):
    """(node, incarnation, key, value), in the order of time. Most lines agree, so that one difference decides."""
    usual = dict(zip(KEYS, draw(st.tuples(*[st.sampled_from(VALUES)] * len(KEYS))), strict=True))
    choices = list(product(NODES, (False, False, True), KEYS, (None,) * 3 * len(VALUES) + VALUES))
    incarnations = dict.fromkeys(NODES, 1)
    lines = []
    for node, has_restarted, key, value in draw(st.lists(st.sampled_from(choices), min_size=1, max_size=8)):
        incarnations[node] += has_restarted
        lines.append((node, incarnations[node], key, value or usual[key]))
    return lines


def disputed(pairs):
    return {key for (key, one), (other_key, other) in combinations(pairs, 2) if key == other_key and one != other}


def values_of(lines):
    return [(key, value) for _, _, key, value in lines]


def nodes_of(lines):
    return [(key, node) for node, _, key, _ in lines]


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    return tmp_path_factory.mktemp("agreement") / "run"


def emptied(directory):
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    return directory


@examples(60)
@given(decision_lines())
def test_learned_values_name_each_conflict_and_its_sides(lines):
    learned = LearnedValues()
    for number, (node, _, key, value) in enumerate(lines):
        learned.add(node, key, value, number)
    assert learned.conflicts.keys() == disputed(values_of(lines))
    assert learned.compared == disputed(nodes_of(lines))
    for key, conflict in learned.conflicts.items():
        of_key = [(number, node, value) for number, (node, _, at, value) in enumerate(lines) if at == key]
        first_number, _, first_value = of_key[0]
        assert learned.first[key].evidence == first_number
        assert conflict.evidence == min(number for number, _, value in of_key if value != first_value)
        sides = {(node, side.value) for side in learned.sides[key] for node in side.learners}
        assert sides == {(node, value) for _, node, value in of_key}
    for node in NODES:
        own = {key for key, learner in nodes_of(lines) if learner == node}
        assert set(learned.missed_by(node)) == {key for key, _ in nodes_of(lines)} - own


@examples(40)
@given(lines=decision_lines())
def test_log_patterns_fail_exactly_for_contradicting_lines(directory, lines):
    run = Run(emptied(directory), PATTERNS.strip())
    for time_s, (node, incarnation, key, value) in enumerate(lines, 1):
        run.log(time_s, node, f"applied {key}: {value}\nleads term {key}\nis in term {key}", incarnation)
    result = log_agreement.check(run.case())
    found = {(violation.rule, violation.details["key"]) for violation in result.violations}
    expected = {("agreement/two-values", key) for key in disputed(values_of(lines))}
    expected |= {("agreement/two-claims", key) for key in disputed(nodes_of(lines))}
    for (earlier, node), (later, other_node) in combinations(nodes_of(lines), 2):
        if node == other_node and int(later) < int(earlier):
            expected.add(("agreement/decreased", ""))
    assert found == expected
    assert (result.verdict is Verdict.FAIL) == bool(expected)
    assert result.verdict is not Verdict.PASS or disputed(nodes_of(lines))


counter_line = st.sampled_from(list(product(NODES[:2], (False, False, True), "aab", range(3))))


@examples(40)
@given(numbers=st.sampled_from(RISING_NUMBERS), lines=st.lists(counter_line, min_size=4, max_size=6))
def test_counter_fails_exactly_if_it_decreases_for_one_node_and_key(directory, numbers, lines):
    run = Run(emptied(directory), COUNTER_PATTERNS.strip())
    incarnations = dict.fromkeys(NODES, 1)
    ranks = defaultdict(list)
    for time_s, (node, has_restarted, key, rank) in enumerate(lines, 1):
        incarnations[node] += has_restarted
        run.log(time_s, node, f"counter {key} is {numbers[rank]}", incarnations[node])
        ranks["durable", key, node].append(rank)
        ranks["volatile", key, (node, incarnations[node])].append(rank)
    violations = log_agreement.check(run.case()).violations
    found = {(violation.details["pattern"], violation.details["key"]) for violation in violations}
    assert found == {(pattern, key) for (pattern, key, _), printed in ranks.items() if printed != sorted(printed)}


@examples(40)
@given(lines=decision_lines(), not_submitted=st.sets(st.sampled_from(VALUES), max_size=1))
def test_consensus_fails_exactly_for_two_values_or_an_invented_one(directory, lines, not_submitted):
    record = Record(emptied(directory))
    for value in VALUES:
        if value not in not_submitted:
            record.log(0.5, f"submitting {value}")
    for time_s, (node, incarnation, key, value) in enumerate(lines, 1):
        record.log(time_s, f"learned {key} {value}", [node], incarnation)
    case = record.case()
    result = learned_lines.check(case)
    conflicts = disputed(values_of(lines))
    assert {violation.details["instance"] for violation in result.violations} == conflicts
    assert (result.verdict is Verdict.PASS) == (bool(disputed(nodes_of(lines))) and not conflicts)
    is_invented = any(value in not_submitted for _, value in values_of(lines))
    assert (validity.check(case).verdict is Verdict.FAIL) == is_invented
