"""Validity fails exactly if a learned item was not submitted before."""

from random import Random

import pytest

from harness.programs.consensus.checkers import validity
from harness.programs.consensus.checkers.step_order.uncertainty import Gap, Uncertainty
from harness.programs.consensus.checkers.submission_times import Submissions
from harness.record import rewrites
from harness.record.results import Verdict
from harness.record.rows import FaultEvent, Operation
from nemesis.plan import SECOND
from tests.harness.programs.consensus.checkers.test_checks import NODES, Record, ns
from tests.harness.programs.consensus.checkers.test_printed_record import submit

ITEMS = ("a", "b", "c")


@pytest.fixture
def record(tmp_path):
    return Record(tmp_path)


@pytest.mark.parametrize("has_load", [False, True])
@pytest.mark.parametrize("seed", range(2))
def test_first_item_that_was_not_submitted_in_time_is_reported(has_load, seed, tmp_path):
    random = Random(seed)
    for number in range(20):
        (tmp_path / str(number)).mkdir()
        record = Record(tmp_path / str(number))
        record.declared |= {"has_load": has_load, "no_op": "NOOP", "items": r"\w+"}
        outcomes = ("ok", "ok", "info", "fail") if has_load else ("ok",)
        offers = sorted((random.choice((1, 1, 1, 5)), item, random.choice(outcomes), None) for item in ITEMS)
        if has_load:
            record.declared["submitted"] = ""
            submit(record, offers)
        else:
            for at_s, item, *_ in offers:
                record.log(at_s, f"submitting {item}")
        batches = {at_s: random.sample((*ITEMS, *ITEMS, "NOOP", "invented"), random.randint(1, 2)) for at_s in (3, 7)}
        for at_s, batch in batches.items():
            record.log(at_s, f"learned {at_s} {','.join(batch)}", NODES[1:])

        submitted_s = {item: at_s for at_s, item, outcome, _ in offers if outcome != "fail"} | {"NOOP": 0}
        invalid = [(at_s, item) for at_s in batches for item in batches[at_s] if submitted_s.get(item, 99) > at_s]
        result = validity.check(record.case())
        assert result.verdict is (Verdict.FAIL if invalid else Verdict.PASS), (offers, batches)
        assert result.coverage.checked == len({item for batch in batches.values() for item in batch} - {"NOOP"})
        assert not result.excused
        for violation, (at_s, item) in zip(result.violations, invalid[:1], strict=True):
            assert violation.details["instance"] == str(at_s)
            assert f"`{item}`" in violation.sentence
            assert ("no_op" in violation.sentence) == (item == "invented")
            assert ("refused" in violation.sentence) == (item in ITEMS and item not in submitted_s)


def test_invented_value_is_not_mistaken_for_one_that_was_refused(record):
    record.declared |= {"has_load": True, "submitted": ""}
    submit(record, [(1, "a", "fail", None), (2, "c", "fail", None)])
    record.log(3, "learned 0 b")
    assert "no_op" in validity.check(record.case()).summary


@pytest.mark.parametrize(("incarnation", "names_instance"), [(1, True), (2, False)])
def test_invented_value_fails_although_its_instance_is_unknown(record, incarnation, names_instance):
    record.declared["learned"] = r"learned (?P<value>.*)"
    record.log(1, "submitting a")
    record.log(2, "learned b", ("n2",), incarnation)
    (violation,) = validity.check(record.case()).violations
    assert ("instance" in violation.sentence) == names_instance


@pytest.mark.parametrize(
    ("declared", "has_learned", "expected"),
    [
        ({"submitted": ""}, True, Verdict.PASS),
        ({}, True, Verdict.INCONCLUSIVE),
        ({}, False, Verdict.PASS),
        ({"has_load": True}, True, Verdict.FAIL),
        ({"has_load": True, "submitted": ""}, True, Verdict.FAIL),
    ],
)
def test_run_without_any_submission_fails_only_if_the_harness_makes_the_values(record, declared, has_learned, expected):
    record.declared |= declared
    if has_learned:
        record.log(1, "learned 0 a")
    result = validity.check(record.case())
    assert result.verdict is expected
    assert expected is not Verdict.PASS or result.coverage.checked == 0


@pytest.mark.parametrize(
    ("learned_s", "expected"), [(0.999998, Verdict.FAIL), (0.999999, Verdict.PASS), (1.5, Verdict.PASS)]
)
def test_value_exists_from_its_first_offer_if_any_was_taken(record, learned_s, expected):
    """A line's time is rounded down to a microsecond."""
    record.declared |= {"has_load": True, "submitted": ""}
    submit(record, [(1, "a", "fail", None), (2, "a", "ok", None)])
    record.log(learned_s, "learned 0 a")
    assert validity.check(record.case()).verdict is expected


class Doubts(Uncertainty):
    """A submission may be printed a second late, unless its node also prints the decision."""

    def __init__(self, gaps):
        self._gaps = gaps

    def earliest_ns(self, step):
        return step.time_ns - SECOND

    def keeps_order(self, first, second):
        return first.line.node == second.line.node

    def gaps(self, agent):
        return self._gaps if agent == "n1" else ()


def gap(known_s, until_s, has_replied=True):
    return Gap(known_s * SECOND, until_s * SECOND, has_replied)


@pytest.mark.parametrize(
    ("submitted_s", "node", "gaps", "expected"),
    [
        ([4], "n1", [], "valid"),
        ([4, 9], "n1", [], "valid"),
        ([6], "n1", [], "excused"),
        ([6, 9], "n1", [], "excused"),
        ([6.1], "n1", [], "invalid"),
        ([6], "n2", [], "invalid"),
        ([], "n1", [gap(5, 6)], "excused"),
        ([], "n1", [gap(5.1, 6)], "invalid"),
        ([], "n1", [gap(4, 4.5), gap(7, 8)], "excused"),
        ([], "n1", [gap(4, 4.5, has_replied=False)], "invalid"),
        ([9], "n1", [gap(4, 8)], "excused"),
        ([9], "n1", [gap(4, 9)], "invalid"),
    ],
)
def test_submission_is_excused_only_if_its_line_may_be_late_or_missing(
    record, submitted_s, node, gaps, expected, monkeypatch
):
    monkeypatch.setattr(Submissions, "_uncertainty", Doubts(gaps))
    record.log(1, "submitting other")
    record.log(5, "learned 0 a", ("n2",))
    for at_s in submitted_s:
        record.log(at_s, "submitting a", (node,))
    result = validity.check(record.case())
    assert (bool(result.violations), bool(result.excused)) == (expected == "invalid", expected == "excused")


def test_late_line_moves_only_the_earliest_time_of_its_value(record, monkeypatch):
    monkeypatch.setattr(Submissions, "_uncertainty", Doubts([]))
    record.log(3, "submitting a")
    record.log(6, "submitting a")
    submissions = Submissions(record.case())
    assert (submissions.recorded_ns("a"), submissions.earliest_ns("a")) == (3 * SECOND, 2 * SECOND)


@pytest.mark.parametrize(
    ("learned", "declared", "advised"),
    [
        ("1000003,1000005", {}, "items"),
        ("1000003,1000005", {"items": r"\d{6}"}, "items"),
        ("NOOP", {}, "no_op"),
        ("NOOP", {"no_op": "noop"}, "no_op"),
    ],
)
def test_invented_value_names_the_pattern_that_may_be_missing(record, learned, declared, advised):
    record.declared |= declared
    record.log(1, "submitting 1000003")
    record.log(2, "submitting 1000005")
    record.log(3, f"learned 0 {learned}")
    (violation,) = validity.check(record.case()).violations
    assert {name for name in ("items", "no_op") if name in violation.sentence} == {advised}


@pytest.mark.parametrize(("learned_s", "is_invalid"), [(13.9, True), (14, False)])
def test_changes_after_the_final_reads_need_no_recorded_submission(record, learned_s, is_invalid):
    record.decide(1, 0, "a")
    record.rows.append(FaultEvent(ns(14), "note", -1, rewrites.BEGIN, (), {}))
    record.log(learned_s, "learned 1 rewritten", NODES)
    assert bool(validity.check(record.case()).violations) == is_invalid


# -- the values of clients

STORED, REFUSED, LATER, INVENTED = "1000001", "1000002", "1000003", "1000009"
WRITE_ONLY = {"workload": "write-only"}


def check_with_clients(record, entries, workload="register", items="", first_outcome="ok"):
    """The entries are learned at 5 s. Of three writes, the first two have ended by then, and the second was refused."""
    record.declared |= {"has_load": True, "has_clients": True, "submitted": "", "items": items}
    record.rows.append(FaultEvent(ns(0), "note", -1, "workload", (), {"name": workload}))
    for client, (at_s, value, outcome) in enumerate(
        [(1, STORED, first_outcome), (2, REFUSED, "fail"), (7, LATER, "info")]
    ):
        record.history.append(Operation("invoke", ns(at_s), client, 0, "write", "k", value))
        record.history.append(Operation(outcome, ns(at_s + 0.1), client, 0, "write", "k", value))
    for instance, entry in enumerate(entries):
        record.log(5, f"learned {instance} {entry}", NODES)
    return validity.check(record.case())


@pytest.mark.parametrize(
    ("entry", "options", "expected"),
    [
        pytest.param("get k", {}, Verdict.PASS, id="a read"),
        pytest.param("get k", WRITE_ONLY, Verdict.FAIL, id="no value, although the clients only write"),
        pytest.param(f"put {STORED}", WRITE_ONLY, Verdict.PASS, id="a value within a command"),
        pytest.param(INVENTED, {}, Verdict.FAIL, id="an invented value"),
        pytest.param(f"get k {INVENTED}", {}, Verdict.PASS, id="a word like a value"),
        pytest.param(f"put k {INVENTED}", {"items": r"\d{7}"}, Verdict.FAIL, id="an invented item"),
        pytest.param(LATER, {}, Verdict.FAIL, id="a value before its write"),
        pytest.param(f"get k {LATER}", {}, Verdict.PASS, id="a word like a later value"),
        pytest.param(f"put k {REFUSED}", WRITE_ONLY, Verdict.FAIL, id="a refused value"),
        pytest.param(f"put k {REFUSED}", {}, Verdict.PASS, id="a command that was refused after it was logged"),
        pytest.param(f"put {INVENTED} {REFUSED}", WRITE_ONLY, Verdict.INCONCLUSIVE, id="one of two words was refused"),
    ],
)
def test_entry_is_invalid_only_if_it_certainly_holds_a_value_that_no_client_has_sent(record, entry, options, expected):
    assert check_with_clients(record, [f"put k {STORED}", entry], **options).verdict is expected


@pytest.mark.parametrize(
    ("entries", "options", "is_suspicious"),
    [
        pytest.param(["digest"], {}, False, id="a workload need not print its values"),
        pytest.param(["digest"], {"items": r"\d{7}"}, True, id="items promises them"),
        pytest.param(["digest"], WRITE_ONLY, True, id="nothing else checks them"),
        pytest.param(["digest"], WRITE_ONLY | {"first_outcome": "info"}, False, id="none was stored"),
        pytest.param([], WRITE_ONLY, False, id="nothing was learned"),
    ],
)
def test_log_without_the_values_of_the_clients_is_no_evidence(record, entries, options, is_suspicious):
    result = check_with_clients(record, entries, **options)
    assert ("let them print those" in result.summary) == is_suspicious
    assert not result.violations
    assert result.verdict is Verdict.INCONCLUSIVE or not result.coverage.checked


def test_no_other_check_stands_in_if_a_program_without_clients_submits_nothing(record):
    assert not validity.demand(record.case()).stand_ins
