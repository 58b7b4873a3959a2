"""What the explanation of a result that a specification rejects takes into account."""

import pytest

from harness.failures.explaining.subject import subject_of
from tests.harness.checkers.blackbox.recordings import Run
from tests.harness.workloads.specified import specifications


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
