"""Agreement fails exactly if two lines give one instance different values, whatever those values mean."""

from collections import defaultdict
from itertools import combinations_with_replacement
from random import Random
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from harness.checkers.agreement import MAX_SIDES, LearnedValues
from harness.programs.consensus.checkers import learned_lines
from harness.programs.consensus.checkers.printed_record import record_of
from harness.programs.consensus.checkers.unmatched_patterns import no_match
from harness.record.results import Verdict
from harness.record.rows import FaultEvent
from tests.harness.programs.consensus.checkers.test_checks import NODES, Record, ns
from tests.harness.programs.consensus.checkers.test_printed_record import cut_last_line, submit

VALUES = ("a", "b", "NOOP", "a,b", "b,a", "a,NOOP")
DECLARATIONS = {"plain": {}, "no-ops": {"no_op": "NOOP"}, "batches": {"no_op": "NOOP", "items": r"\w+"}}


class Line(NamedTuple):
    at_s: int
    node: str
    incarnation: int
    instance: str
    value: str


def random_lines(random):
    """Most values agree, so that runs pass too."""
    usual = {instance: random.choice(VALUES) for instance in "012"}
    restarts_s = {node: random.randrange(12) for node in NODES}
    lines = []
    for at_s in range(1, random.randint(1, 8)):
        node = random.choice(NODES)
        instance = random.choice("012")
        value = usual[instance] if random.random() < 0.75 else random.choice(VALUES)
        lines.append(Line(at_s, node, 1 + (at_s > restarts_s[node]), instance, value))
    return lines


def checked(directory, lines, **declared):
    directory.mkdir()
    record = Record(directory)
    record.declared |= declared
    for line in lines:
        record.log(line.at_s, f"learned {line.instance} {line.value}", (line.node,), line.incarnation)
    return learned_lines.check(record.case())


@pytest.mark.parametrize("declared", DECLARATIONS)
def test_any_two_different_values_disagree(declared, tmp_path):
    for number, (first, second) in enumerate(combinations_with_replacement(VALUES, 2)):
        lines = [Line(1, "n1", 1, "0", first), Line(2, "n2", 1, "0", second)]
        result = checked(tmp_path / str(number), lines, **DECLARATIONS[declared])
        assert result.verdict is (Verdict.PASS if first == second else Verdict.FAIL), lines


@pytest.mark.parametrize("declared", DECLARATIONS)
def test_verdict_and_counts_follow_from_the_lines(declared, tmp_path):
    random = Random(declared)
    for number in range(25):
        lines = random_lines(random)
        result = checked(tmp_path / str(number), lines, **DECLARATIONS[declared])
        by_instance = defaultdict(list)
        for line in lines:
            by_instance[line.instance].append(line)
        disputed = {instance for instance, own in by_instance.items() if len({line.value for line in own}) > 1}
        compared = sum(len({line.node for line in own}) > 1 for own in by_instance.values())
        assert {violation.details["instance"] for violation in result.violations} == disputed, lines
        assert (result.stats["slots"], result.stats["compared"]) == (len(by_instance), compared), lines
        assert not (compared and result.coverage.why), lines
        undisputed = Verdict.PASS if compared else Verdict.INCONCLUSIVE
        assert result.verdict is (Verdict.FAIL if disputed else undisputed), lines
        for violation in result.violations:
            first, *later = by_instance[violation.details["instance"]]
            assert violation.values == (first.value, next(one.value for one in later if one.value != first.value))


@pytest.mark.parametrize(
    ("first", "second", "blames_restart"),
    [
        (("n1", 1), ("n1", 2), True),
        (("n1", 2), ("n1", 1), True),
        (("n1", 1), ("n1", 1), False),
        (("n1", 1), ("n2", 2), False),
        (("n2", 1), ("n1", 2), False),
    ],
)
def test_restart_is_mentioned_only_if_a_learner_contradicts_its_earlier_self(first, second, blames_restart, tmp_path):
    result = checked(tmp_path / "run", [Line(1, *first, "0", "a"), Line(2, *second, "0", "b")])
    assert ("restart" in result.summary) == blames_restart


def test_sides_of_a_dispute_hold_each_learner_under_each_of_its_values():
    random = Random(0)
    for _ in range(100):
        learned = LearnedValues()
        sides = defaultdict(lambda: defaultdict(set))
        added = [(random.choice(NODES), random.randrange(3), random.choice("aaabc")) for _ in range(7)]
        for learner, instance, value in added:
            learned.add(learner, instance, value, None)
            sides[instance][value].add(learner)
        assert learned.count == len(added)
        assert learned.sides == {instance: list(own.items()) for instance, own in sides.items() if len(own) > 1}
        for learner in NODES:
            own = {instance for name, instance, _ in added if name == learner}
            assert learned.missed_by(learner) == [instance for instance in sides if instance not in own]


def test_number_of_sides_is_bounded():
    learned = LearnedValues()
    for value in range(2 * MAX_SIDES):
        learned.add("n1", 0, value, None)
    assert [side.value for side in learned.sides[0]] == list(range(MAX_SIDES))


@pytest.fixture
def record(tmp_path):
    return Record(tmp_path)


def summary(record):
    return learned_lines.check(record.case()).summary


def test_pass_names_only_the_learners_that_lag_and_counts_the_values_without_an_instance(record):
    record.declared["learned"] = r"learned (?P<value>.*)"
    record.log(1, "learned a", ("n1", "n2"))
    without_restart = summary(record)
    assert [node for node in NODES if node in without_restart] == ["n3"]
    for at_s in range(2, 9):
        record.log(at_s, "learned b", incarnation=2)
    assert "7" in summary(record).removeprefix(without_restart)
    assert "`instance`" not in without_restart


def test_values_whose_instance_is_unknown_are_not_compared(record):
    record.declared["learned"] = r"learned (?P<value>.*)"
    record.log(1, "learned a", ("n1",), incarnation=2)
    record.log(2, "learned b", ("n2",), incarnation=2)
    result = learned_lines.check(record.case())
    assert (result.verdict, result.stats["slots"]) == (Verdict.INCONCLUSIVE, 0)


def test_each_reason_for_comparing_nothing_gets_its_own_advice(record):
    reasons = [summary(record)]
    record.declared["has_load"] = True
    submit(
        record, [(0.1, "a", "info", "rare error"), (0.2, "b", "info", "usual error"), (0.3, "c", "info", "usual error")]
    )
    reasons.append(summary(record))
    assert "usual error" in reasons[-1]
    record.log(1, "learned 0 a")
    reasons.append(summary(record))
    assert "n1" in reasons[-1]
    assert "(?P<agent>" not in reasons[-1]
    record.declared["roles"] = {"n1": "learner", "n2": "acceptor", "n3": "acceptor"}
    reasons.append(summary(record))
    assert "(?P<agent>" in reasons[-1]
    record.log(2, "learned 1 b", ("n2",))
    reasons.append(summary(record))
    assert "n1" not in reasons[-1]
    generated = record.case()
    generated.plan = replace(generated.plan, strategy="generated")
    reasons.append(learned_lines.check(generated).summary)
    assert "lossy_links" in reasons[-1]
    assert len(set(reasons)) == len(reasons)


def test_buffering_is_suspected_only_of_a_silent_node(record):
    redirected = {"n1": ["printer"], "n2": ["silent"]}
    record.rows.append(FaultEvent(ns(15), "note", -1, "redirected_output", (), redirected))
    assert summary(record).count("flush") == 1
    record.log(1, "learned 0 a")
    assert "`silent`" in summary(record)


def test_unmatched_pattern_points_to_a_line_that_lacks_its_newline(record):
    record.log(1, "learned 0 a")
    cut_last_line(record, "n1")
    assert "newline" in summary(record)


def test_only_the_hint_for_learned_prefers_the_lines_of_the_declared_learners(record):
    record.declared |= {"roles": {"n1": "client", "n2": "sink", "n3": "sink"}, "learner_roles": ("sink",)}
    record.declared["has_load"] = True
    record.log(1, "submit the value")
    record.log(2, "got 1001", ("n2",))
    assert "`got 1001`" in summary(record)
    submit(record, [(0.1, "1001", "ok", None)])
    hint = no_match(record_of(record.case()), "submitted")
    assert "`submit the value`" in hint
    assert "1001" not in hint


def test_blank_lines_count_as_silence(record):
    silence = summary(record)
    record.log(1, " ")
    assert summary(record) == silence


@pytest.mark.parametrize(
    ("lines", "has_load", "quoted"),
    [
        (["learned: (instance) value", "cannot parse 1001"], True, 2),
        (["learned: (instance) value", "cannot parse 1001"], False, 1),
        (["learned: (instance) 1001", "stop"], True, 1),
        (["learned: (instance) value", "stop"], True, 1),
    ],
)
def test_unmatched_pattern_quotes_what_became_of_the_first_value(record, lines, has_load, quoted):
    record.declared |= {"has_load": has_load, "submitted": r"parse (?P<value>\d+)"}
    submit(record, [(0.1, "1001", "ok", None)])
    for at_s, line in enumerate(lines, 1):
        record.log(at_s, line)
    assert [summary(record).count(line) for line in lines] == [1, quoted - 1]
