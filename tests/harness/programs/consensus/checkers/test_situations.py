"""The situations that a verdict counts: each with a record that has it, and a near miss."""

import json
import re

import pytest
from msgspec.structs import replace

from harness.programs.consensus.checkers.registry import not_tried
from harness.programs.consensus.checkers.situations import count_ballot_situations, counts
from harness.record import situations
from harness.record.rows import SUBMISSIONS, Operation, RowWriter
from harness.record.scope import Scope
from harness.record.situations import never_happened, situation_lines
from harness.record.wire import WIRE
from tests.harness.programs.consensus.checkers.paxos_variants import Model, Variant
from tests.harness.programs.consensus.checkers.test_checks import NODES, VOTES, Record, ns

OF_VOTES = (
    situations.SECOND_BALLOT,
    situations.AFTER_CHOICE,
    situations.RIVAL_VALUES,
    situations.AFTER_RIVAL_VALUES,
    situations.AFTER_RESTART,
)


@pytest.fixture
def record(tmp_path):
    return Record(tmp_path)


def reached(record):
    return counts(record.case())["reached"]


@pytest.mark.parametrize(
    ("votes", "expected"),
    [
        ([("n1", 1, "x"), ("n2", 1, "x")], [0, 0, 0, 0, 0]),
        ([("n1", 1, "x"), ("n2", 2, "x"), ("n3", 2, "x")], [1, 0, 0, 0, 0]),
        ([("n1", 1, "x"), ("n2", 1, "x"), ("n2", 2, "x")], [1, 1, 0, 0, 0]),
        ([("n1", 1, "x"), ("n2", 2, "y")], [1, 0, 1, 0, 0]),
        ([("n1", 1, "x"), ("n2", 2, "y"), ("n3", 3, "y")], [1, 0, 1, 1, 0]),
        ([("n1", 1, "x"), ("n1", 2, "x", 2)], [1, 0, 0, 0, 1]),
        ([("n1", 1, "x"), ("n1", 1, "x", 2)], [0, 0, 0, 0, 0]),
    ],
)
def test_votes_of_one_instance(record, votes, expected):
    record.declared |= VOTES | {"restarts": True}
    record.log(0.5, "promised 1", NODES)
    record.log(0.6, "promised 9", NODES)  # it holds for all instances, so it is no rival in this one
    for second, (node, ballot, value, *incarnation) in enumerate(votes, 1):
        record.log(second, f"accepted 0 {ballot} {value}", (node,), *incarnation)
    assert [reached(record)[name] for name in OF_VOTES] == expected


def test_situations_that_the_lines_cannot_show_have_no_count(record):
    record.decide(1, 0, "x")
    assert reached(record).keys().isdisjoint(OF_VOTES)
    record.declared |= VOTES
    assert [name for name in OF_VOTES if name not in reached(record)] == [situations.AFTER_RESTART]


def test_ignored_votes_lead_to_a_disagreement_only_in_a_counted_situation():
    disagreements = 0
    for seed in range(60):
        model = Model(Variant(mistake="ignores votes"), seed)
        if model.learners_disagree():
            disagreements += 1
            found = count_ballot_situations(model.printed["promised"], model.printed["accepted"], 2)
            assert found[situations.AFTER_CHOICE], seed
    assert disagreements


@pytest.mark.parametrize(("decided_s", "expected"), [(2.2, 0), (3, 1), (5, 0)], ids=["older value", "during", "after"])
def test_only_a_new_value_is_decided_without_an_absent_node(record, decided_s, expected):
    record.fault("partition", "n1", 2, 4)
    record.decide(decided_s, 0, "x", ("n2", "n3"))
    found = reached(record)
    assert found[situations.DURING_ABSENCE] == found[situations.WITHOUT + "n1"] == expected
    assert ("without n1" in never_happened(found, is_search=True)) == (not expected)


@pytest.mark.parametrize(
    ("voters", "voted_s", "expected"),
    [(("n2", "n3"), 2.5, 1), (("n1", "n2"), 2.5, 0), (("n2", "n3"), 1.9, 0)],
    ids=["the others", "with the absent node", "before the fault"],
)
def test_votes_decide_whether_an_old_value_is_decided_without_a_node(record, voters, voted_s, expected):
    record.declared |= VOTES
    record.fault("partition", "n1", 2, 4)
    record.log(1, "submitting x")
    record.log(voted_s, "accepted 0 1 x", voters)
    record.log(3, "learned 0 x", ("n2", "n3"))
    assert reached(record)[situations.WITHOUT + "n1"] == expected


@pytest.mark.parametrize(("arrived_s", "expected"), [(2.01, 1), (2.99, 0)])
def test_without_votes_an_old_value_counts_after_the_last_message_of_the_node(record, arrived_s, expected):
    record.fault("partition", "n1", 2, 4)
    record.log(1, "submitting x")
    record.log(3, "learned 0 x", ("n2", "n3"))
    (record.directory / WIRE).parent.mkdir()
    (record.directory / WIRE).write_text(json.dumps(["message", ns(1.9), ns(arrived_s), "n1", "n2", 1, "x"]) + "\n")
    assert reached(record)[situations.WITHOUT + "n1"] == expected


def test_without_messages_a_weaker_count_replaces_the_lower_ballots(record):
    record.declared |= VOTES | {"restarts": True}
    record.log(1, "promised 1", NODES)
    record.log(2, "promised 2", ("n2", "n3"))
    for instance in range(5):
        record.log(3, f"accepted {instance} 1 x{instance}")
    found = reached(record)
    assert (found[situations.LOWER_BALLOT], found[situations.VOTE_BELOW_PROMISE]) == (0, 1)
    assert not any("lower ballot" in line.situation for line in situation_lines(found))
    assert "promise" not in never_happened(found | {situations.SECOND_BALLOT: 1}, is_search=True)


@pytest.mark.parametrize(("first_voters", "is_adopted"), [(("n1", "n2"), True), ((), False)])
def test_without_messages_an_adopted_value_is_not_denied(record, first_voters, is_adopted):
    record.declared |= VOTES
    record.log(1, "promised 1", NODES)
    record.log(2, "accepted 0 1 x", first_voters)
    record.log(3, "promised 2", NODES)
    record.log(4, "accepted 0 2 x", NODES)
    found = reached(record)
    lines = {line.situation: line.times for line in situation_lines(found) if "adopt" in line.situation}
    if is_adopted:
        assert lines == {"a later ballot had to adopt a value": 1}
    else:
        assert lines == {"a rival proposer had to adopt a value": 0}
    assert ("tell the proposers apart" in never_happened(found, is_search=True)) == is_adopted


@pytest.mark.parametrize("absent", [situations.WITHOUT + "n1", situations.DURING_ABSENCE, situations.SECOND_BALLOT])
def test_no_warning_denies_a_takeover_that_the_trial_has_seen(absent):
    found = {situations.DURING_ABSENCE: 5, situations.SECOND_BALLOT: 5, absent: 0}
    denials = re.compile("Nothing was decided|No ballot ever")
    assert denials.search(never_happened(found, is_search=True))
    assert not denials.search(never_happened(found, is_search=True, scope=Scope("", has_takeover=True)))


@pytest.mark.parametrize(("others_s", "expected"), [(1.9, 0), (3, 1), (5, 0)])
def test_instance_is_handed_over_if_others_learn_it_while_its_first_learner_is_away(record, others_s, expected):
    record.decide(1.8, 0, "x", ("n1",))
    record.fault("partition", "n1", 2, 4)
    record.log(others_s, "learned 0 x", ("n2",))
    assert reached(record)[situations.HANDED_OVER] == expected


@pytest.mark.parametrize(("taker", "is_missed"), [("n1", False), ("n2", True)])
def test_hand_overs_are_not_expected_of_separate_learners(record, taker, is_missed):
    record.declared |= {"roles": {"n1": "proposer", "n2": "learner", "n3": "learner"}, "takers": (taker,)}
    record.decide(1, 0, "x", ("n2", "n3"))
    assert ("only one learner" in never_happened(reached(record), is_search=True)) == is_missed


@pytest.mark.parametrize(
    ("numbers", "phrase"),
    [
        ((0, 0), "No ballot ever had a rival"),
        ((3, 0), "No ballot followed a chosen value"),
        ((), "Only the learners were checked"),
    ],
)
def test_weak_pass_says_what_never_happened(numbers, phrase):
    found = {situations.DURING_ABSENCE: 5} | dict(zip(OF_VOTES, numbers, strict=False))
    assert never_happened(found, is_search=True).startswith(phrase)


def test_pass_warns_if_and_only_if_a_count_is_zero():
    names = [*situations.MISTAKES, *OF_VOTES, situations.COMPETING, situations.DURING_ABSENCE, situations.HANDED_OVER]
    full = dict.fromkeys([*names, situations.WITHOUT + "n1"], 4)
    for is_search in (False, True):
        assert not never_happened(full, is_search=is_search)
        assert all(never_happened(full | {name: 0}, is_search=is_search) for name in full)
    for name in full.keys() - {situations.SECOND_BALLOT}:
        assert "could pass even if it" in never_happened(full | {name: 0}, is_search=False)
    for name, mistake in situations.MISTAKES.items():
        assert mistake in never_happened(full | {name: 0}, is_search=True)
    assert "No kill" in never_happened(full, is_search=True, not_tried=("kill",))


def test_earlier_results_list_their_own_counts():
    found = {situations.DURING_ABSENCE: 5, situations.SECOND_BALLOT: 3, situations.AFTER_CHOICE: 1}
    assert situation_lines(found) == [("a second ballot", 3), ("a ballot after a value was chosen", 1)]


def test_other_systems_have_no_situations():
    assert not never_happened({}, is_search=True, not_tried=("kill",))
    assert not situation_lines({})


def test_search_without_faults_gets_no_advice_on_situations():
    found = dict.fromkeys([situations.DURING_ABSENCE, situations.COMPETING, situations.SKIPS], 0)
    calm = Scope("", is_without_faults=True)
    assert "longer" not in never_happened(found, is_search=True, not_tried=("kill",), scope=calm)
    assert "No kill" in never_happened(found, is_search=True, not_tried=("kill",), scope=calm.merged(Scope("")))


@pytest.mark.parametrize(("pace", "advice"), [("", "without `--plan`."), ("a takeover in 1 s", "search for longer.")])
def test_a_written_plan_is_not_helped_by_a_longer_search(pace, advice):
    found = {situations.DURING_ABSENCE: 5, situations.SKIPS: 0}
    scope = Scope("", transports=("UDP",), pace=pace)
    assert never_happened(found, is_search=True, not_tried=("kill",), scope=scope).endswith(advice)


@pytest.mark.parametrize(("takers", "advice"), [(["n1"], "give values to several"), (NODES, "search for longer")])
def test_more_proposers_are_advised_only_if_there_is_one(takers, advice):
    found = {situations.DURING_ABSENCE: 5, situations.COMPETING: 0} | {situations.WITHOUT + node: 1 for node in takers}
    assert f"at the same time: {advice}" in never_happened(found, is_search=True)


def test_checks_of_the_clients_are_not_denied():
    text = never_happened({situations.DURING_ABSENCE: 5}, is_search=True, scope=Scope("", has_clients=True))
    assert "Only the learners" not in text
    assert "`accepted`" in text


@pytest.mark.parametrize(("error", "is_counted"), [("", True), ("Refused: not the leader", False)])
def test_values_cannot_compete_if_followers_refuse_them(record, error, is_counted):
    record.declared |= {"has_load": True, "submitted": "", "takers": NODES}
    row = Operation("invoke", ns(1), 0, 1, "submit", "", "1000001", node=0)
    rows = [row, replace(row, type="fail", error=error)] if error else [row]
    case = record.case()
    writer = RowWriter(record.directory / SUBMISSIONS)
    writer.write(rows)
    writer.close()
    assert (situations.COMPETING in counts(case)["reached"]) == is_counted


@pytest.mark.parametrize(("transport", "untried"), [("TCP", ["delay"]), ("UDP", ["delay", "drop", "duplicate"])])
def test_faults_that_cannot_affect_streams_are_not_listed_as_untried(record, transport, untried):
    record.declared["kinds"] = ("delay", "drop", "duplicate")
    case = record.case()
    case.notes("network")[-1].evidence["transports"] = [transport]
    assert list(not_tried(case, record.declared["kinds"], ())) == untried


WITHOUT_RESTARTS = (situations.ADOPTED, situations.DIFFERENT_REPORTS, situations.VOTE_SHORT, situations.LOWER_BALLOT)
STAND_INS = {situations.ADOPTED_BY_ANYONE: 3, situations.VOTE_BELOW_PROMISE: 3}


@pytest.mark.parametrize(
    ("possible", "reached", "text"),
    [
        (situations.MISTAKES, {}, ""),
        (situations.MISTAKES, {situations.VOTE_SHORT: 9}, "tests for 1 of 6 classic Paxos mistakes"),
        (WITHOUT_RESTARTS, dict.fromkeys(WITHOUT_RESTARTS, 9) | STAND_INS, "tests for 4 of 4 classic Paxos mistakes"),
        (situations.MISTAKES, STAND_INS, "tests for 0 of 6 classic Paxos mistakes, and weaker ones for 2"),
    ],
)
def test_tested_mistakes_are_counted_among_the_possible_ones(possible, reached, text):
    assert situations.tested_mistakes(dict.fromkeys(possible, 0) | reached) == text
