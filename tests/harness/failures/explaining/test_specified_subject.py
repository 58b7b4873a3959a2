"""What the explanation of a result that a specification rejects takes into account."""

import pytest

from harness.checkers.recording import Recording
from harness.failures.explaining.subject import subject_of, with_blamed_calls
from harness.failures.findings.symptoms import failures_in
from tests.harness.programs.checks.recordings import Run
from tests.harness.programs.servers.specifications import specifications


@pytest.fixture
def run(tmp_path):
    made = Run(tmp_path, model=f"{specifications.__file__}:Hotel.specification")
    made.history.clear()
    made.op(1, "n1", "book()", {"room": "k1", "guest": "v1"}, True, key="k1")
    made.op(2, "n1", "book()", {"room": "k2", "guest": "v2"}, True, key="k2")
    made.fault("power", 3, 4, "n1")
    made.fault("pause", 9, 11, "n2")
    made.op(10, "n1", "guests()", {"room": "k1"}, [], key="k1")
    return made


def test_value_of_another_key_is_not_followed(run):
    run.results()
    subject = subject_of(run.directory)
    assert list(subject.following(("v1", "v2")).values) == ["v1"]
    assert not subject.following(("v2",)).values


def test_fault_that_ended_before_the_wrong_call_is_listed_as_earlier(run):
    at_that_time, earlier = run.violation().sentence.partition("Faults at that time:")[2].split("Earlier:")
    assert "paused" in at_that_time
    assert "power" not in at_that_time
    assert "power" in earlier


def test_stale_read_cites_the_fault_that_has_cut_its_node_off_and_names_the_call(run):
    run.fault("partition", 8, 12, "n1")
    run.fault("power", 9, 9.5, "n3")
    run.op(13, "n2", "guests()", {"room": "k1"}, ["v1"], key="k1")
    assert "During the guests that began at 10.000 s, n1 was partitioned" in run.violation().sentence


def test_wrong_result_leads_although_the_digests_have_differed_before_it(tmp_path):
    body = "def digest(self, node, cluster): ..."
    run = Run(tmp_path, body, model=f"{specifications.__file__}:Hotel.specification")
    run.history.clear()
    run.op(1, "n1", "book()", {"room": "k1", "guest": "v1"}, True, key="k1")
    run.note(21, "digests", digests={"n1": "a", "n2": "b", "n3": "b"}, errors={}, stable=True, waited_s=5)
    run.op(22, "n1", "guests()", {"room": "k1"}, ["v1", "v1"], key="k1")
    results = run.results()
    assert results.sentence.startswith("`book` applied twice")
    (failure,) = failures_in(results.violations, tmp_path, results.started_ns)
    (divergence,) = failure.consequences
    assert (failure.symptom.anomaly, divergence.anomaly) == ("`book` applied twice", "Divergence")
    assert list(with_blamed_calls(subject_of(tmp_path, divergence)).blamed_values) == ["v1"]


@pytest.mark.parametrize(("transports", "is_listed"), [(["TCP"], False), (["TCP", "UDP"], True), (None, True)])
def test_duplication_is_left_out_if_no_program_can_have_seen_a_copy(run, transports, is_listed):
    run.fault("duplicate", 0, 20, "n1")
    run.rows[-1].evidence["duplicated"] = 9
    if transports:
        run.note(25, "network", transports=transports)
    assert ("duplicate" in [fault.kind for fault in Recording(run.case()).faults]) == is_listed
    assert ("were duplicated" in run.violation().sentence) == is_listed
