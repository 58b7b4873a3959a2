"""On random lines that leave nothing in doubt, the check of votes finds what the definitions of its rules say."""

from collections import Counter
from random import Random
from typing import NamedTuple

import pytest

from harness.programs.consensus.checkers import votes
from harness.record.results import Verdict
from nemesis.plan import SECOND
from tests.harness.programs.consensus.checkers.test_checks import NODES, VOTES, Record

QUORUM = 2
UNSAFE = {"vote/contradicts-quorum", "vote/unsafe-value"}
RULES = {"vote/two-values", "promise/broken", "promise/no-quorum", "decision/no-quorum", *UNSAFE}


class Line(NamedTuple):
    at_s: int
    node: str
    verb: str
    ballot: int
    value: str


def random_lines(random):
    """They begin with a correct ballot in part, and most later votes are for their ballot's value."""
    values = {ballot: random.choice("ab") for ballot in (1, 2, 3)}
    steps = [(node, "promised", 1) for node in NODES[: random.randint(1, 3)]]
    steps += [(node, "accepted", 1) for node in NODES[: random.choice((0, 1, 1, 2))]]
    for _ in range(random.randint(2, 5)):
        verb = random.choice(("promised", "promised", "promised", "accepted", "accepted"))
        steps.append((random.choice(NODES), verb, random.choice((1, 2, 2, 3))))
    steps.insert(random.randint(2, len(steps)), (random.choice(NODES), "accepted", 2))
    lines = [Line(0, *step, values[step[-1]] if random.random() < 0.93 else "c") for step in steps]
    if random.random() < 0.4:
        voted = random.choice([line for line in lines if line.verb == "accepted"])
        lines.insert(random.randint(3, len(lines)), voted._replace(verb="learned"))
    return [line._replace(at_s=at_s) for at_s, line in enumerate(lines, 1)]


class Definitions:
    def __init__(self, lines):
        self.promises, self.votes, self.decisions = (
            [line for line in lines if line.verb == verb] for verb in ("promised", "accepted", "learned")
        )
        self.proposals = {vote.ballot: vote for vote in reversed(self.votes)}
        """The first vote of each ballot."""

    def voters(self, ballot, value, until_s=99):
        return {one.node for one in self.votes if (one.ballot, one.value) == (ballot, value) and one.at_s <= until_s}

    def bound(self, ballot, at_s):
        """Those that have promised not to vote in it."""
        return {promise.node for promise in self.promises if promise.ballot > ballot and promise.at_s < at_s}

    def broken_rules(self):
        for vote in self.votes:
            if vote.value != self.proposals[vote.ballot].value:
                yield "vote/two-values"
            is_repeat = vote.node in self.voters(vote.ballot, vote.value, vote.at_s - 1)
            if vote.node in self.bound(vote.ballot, vote.at_s) and not is_repeat:
                yield "promise/broken"
        for proposal in self.proposals.values():
            yield from list(self.rivals_of(proposal)) or self.lack_of_promises(proposal)
        for decision in self.decisions:
            if all(len(self.voters(ballot, decision.value, decision.at_s)) < QUORUM for ballot in self.proposals):
                yield "decision/no-quorum"

    def rivals_of(self, proposal):
        for ballot, rival in self.proposals.items():
            voters = self.voters(ballot, rival.value)
            possible = voters | (set(NODES) - self.bound(ballot, proposal.at_s))
            if ballot < proposal.ballot and rival.value != proposal.value and len(possible) >= QUORUM:
                yield "vote/contradicts-quorum" if len(voters) >= QUORUM else "vote/unsafe-value"

    def lack_of_promises(self, proposal):
        is_new = all(vote.ballot >= proposal.ballot for vote in self.votes if vote.value == proposal.value)
        begun = [promise.ballot for promise in self.promises if promise.ballot < proposal.ballot]
        if is_new and begun and len(NODES) - len(self.bound(max(begun), proposal.at_s)) >= QUORUM:
            yield "promise/no-quorum"


def recorded(directory, lines, *, by_instance=False):
    directory.mkdir()
    record = Record(directory)
    record.declared |= VOTES
    if by_instance:
        record.declared["promised"] = r"promised (?P<ballot>\d+) in (?P<instance>\d+)"
        record.log(0.5, "promised 9 in 8", NODES)
    for line in lines:
        texts = {
            "promised": f"{line.ballot} in 7",
            "accepted": f"7 {line.ballot} {line.value}",
            "learned": f"7 {line.value}",
        }
        record.log(line.at_s, f"{line.verb} {texts[line.verb]}", (line.node,))
    return record


@pytest.mark.parametrize("by_instance", [False, True])
@pytest.mark.parametrize("seed", range(4))
def test_check_reports_the_rules_that_are_broken(seed, by_instance, tmp_path):
    random = Random(f"{seed} {by_instance}")
    for number in range(20):
        lines = random_lines(random)
        definitions = Definitions(lines)
        expected = set(definitions.broken_rules())
        case = recorded(tmp_path / str(number), lines, by_instance=by_instance).case()
        result = votes.check(case)
        found = [violation.rule for violation in result.violations]
        assert set(found) - UNSAFE == expected - UNSAFE, lines
        assert set(found) <= expected, lines
        assert UNSAFE.isdisjoint(found) == UNSAFE.isdisjoint(expected), lines
        assert result.verdict is (Verdict.FAIL if expected else Verdict.PASS)
        assert not result.excused
        assert result.coverage.checked == len(definitions.proposals)
        assert result.stats["contested"] == (len({vote.value for vote in definitions.proposals.values()}) > 1)
        assert all(violation.details["instance"] == "7" for violation in result.violations)
        breaches = votes.votes_in(case, "7").breaches
        assert [breach.rule for breach in breaches] == found
        times_ns = [max(step.time_ns for step in breach.steps) for breach in breaches]
        assert times_ns == sorted(times_ns)


def test_random_lines_break_every_rule_and_sometimes_none():
    random = Random(0)
    outcomes = Counter(
        rule for _ in range(200) for rule in set(Definitions(random_lines(random)).broken_rules()) or [""]
    )
    assert set(outcomes) == {"", *RULES}
    assert min(outcomes.values()) >= 5


@pytest.fixture
def record(tmp_path):
    record = Record(tmp_path)
    record.declared |= VOTES
    return record


def test_check_of_one_instance_leaves_out_the_others_and_later_votes(record):
    assert votes.votes_in(record.case(), "1") is None
    for instance in (0, 1, 2):
        record.log(1, f"accepted {instance} 1 a")
    for instance in (0, 2):
        record.log(2, f"accepted {instance} 1 b", ("n2",))
        record.log(3, f"learned {instance} a")
    assert votes.votes_in(record.case(), "1") == (3, 2, [])
    rules = [[one.rule for one in votes.votes_in(record.case(), "0", at_s * SECOND).breaches] for at_s in (1, 2)]
    assert rules == [["decision/no-quorum"], ["vote/two-values", "decision/no-quorum"]]
    record.declared["vote_quorum"] = 4
    assert votes.votes_in(record.case(), "1") is None


def test_decisions_without_numbers_are_not_compared_with_votes(record):
    record.declared["learned"] = r"learned (?P<value>.*)"
    record.log(1, "accepted 1 1 a")
    record.log(2, "learned b")
    assert votes.check(record.case()).verdict is Verdict.PASS
    assert votes.votes_in(record.case(), "1").breaches == []


@pytest.mark.parametrize(
    ("declared", "ballots", "expected"),
    [
        ({}, [], Verdict.INCONCLUSIVE),
        ({}, [1], Verdict.PASS),
        ({}, [1, 2], Verdict.INCONCLUSIVE),
        ({"promised": ""}, [1, 2], Verdict.PASS),
        ({"accepted": ""}, [], Verdict.PASS),
    ],
)
def test_declared_patterns_must_match_but_the_first_ballot_needs_no_promise(record, declared, ballots, expected):
    record.declared |= declared
    for ballot in ballots:
        record.log(ballot, f"accepted 0 {ballot} a")
    assert votes.check(record.case()).verdict is expected


NAMED = {name: rf"(?P<agent>\w+): {pattern}" for name, pattern in VOTES.items()}
ONE_NODE = {"roles": {"n1": ""}}


@pytest.mark.parametrize(
    ("declared", "names", "expected"),
    [
        ({}, "x", (3, 2)),
        ({"acceptors": 3, "vote_quorum": 3}, "x", (3, 3)),
        ({"vote_quorum": 3}, "x", (3, 3)),
        ({"vote_quorum": 4}, "x", "`vote_quorum`"),
        ({"acceptors": 2}, "x", "`acceptors`"),
        ({"acceptors": 4}, "x", "(?P<agent>"),
        (NAMED, "xy", "acceptors = 4"),
        (NAMED | {"acceptors": 6, "vote_quorum": 5}, "xy", (6, 5)),
        (ONE_NODE, "x", "(?P<agent>"),
        (ONE_NODE | NAMED, "x", "acceptors = 1"),
        (ONE_NODE | NAMED | {"acceptors": 5}, "xy", (5, 3)),
        (ONE_NODE | NAMED | {"acceptors": 5, "promised": VOTES["promised"]}, "xy", "(?P<agent>"),
        (ONE_NODE | NAMED | {"acceptors": 5, "promised": ""}, "xy", (5, 3)),
    ],
)
def test_acceptors_and_their_quorum_are_known_or_the_check_says_what_to_declare(record, declared, names, expected):
    record.declared |= declared
    for name in names:
        record.log(1, f"{name}: accepted 0 1 a")
    result = votes.check(record.case())
    if isinstance(expected, str):
        assert result.verdict is Verdict.INCONCLUSIVE
        assert expected in result.summary
    else:
        assert votes.votes_in(record.case(), "0")[:2] == expected


def test_votes_at_the_moment_of_a_decision_count_for_it(record):
    record.log(1, "accepted 0 1 a", NODES[:2])
    record.log(1, "learned 0 a", NODES[2:])
    result = votes.check(record.case())
    assert (result.verdict, result.excused) == (Verdict.PASS, ())
