"""The evidence of faults, in words."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nemesis.faults import Fault
from nemesis.wording.planned_faults import parameters_in_words
from reports.text.fault_evidence import _PHRASES, evidence_text
from tests.any_text import any_text

PAUSED = {"state": "stopped", "ms": 0.2, "state_at_end": "sleeping", "ms_at_end": 0.3}


@pytest.mark.parametrize(
    ("evidence", "words"),
    [
        (
            {"links": 4, "messages": 430, "dropped": 22, "taken_first": 12, "taken_by": [0]},
            "dropped 22 of 430 messages on 4 links; fault 0 had already dropped 12 more",
        ),
        ({"links": 2, "messages": 0, "delayed": 0, "untouched": "no message was sent"}, "no message was sent"),
        ({"r1": PAUSED, "r2": PAUSED}, "each of r1 and r2 was seen stopped and ran again"),
        (
            {"r0": {"state": "gone", "unsynced_bytes": 900, "lost_bytes": 512, "incarnation": 2, "pid": 7}},
            "r0 lost 512 of 900 unsynced bytes and restarted as incarnation 2",
        ),
        ({"stopped": {"n1": {"exit_code": 0}}}, "n1 exited with code 0"),
        ({"in_force": ["+r3 -r1"]}, "completed adding r3 and removing r1"),
        ({"new_counter": 3}, "new counter: 3"),
        ({}, "none"),
    ],
)
def test_evidence_reads_as_a_sentence(evidence, words):
    assert evidence_text(evidence) == words


KEYS = st.sampled_from([*_PHRASES, "n1", "messages", "dropped", "links", "lost_bytes", "taken_first", "taken_by"])
VALUES = st.recursive(
    st.none() | st.integers(-9, 10**12) | any_text(max_size=5),
    lambda values: st.lists(values, max_size=3) | st.dictionaries(KEYS, values, max_size=4),
    max_leaves=6,
)


@pytest.mark.slow
@settings(derandomize=True, deadline=None, max_examples=60)
@given(st.dictionaries(KEYS, VALUES, max_size=5))
def test_any_stored_evidence_becomes_one_line(evidence):
    assert len(evidence_text(evidence).splitlines()) == 1


def test_parameters_leave_out_what_says_nothing():
    delay = Fault("delay", params={"delay_ns": 570_389_000, "jitter_ns": 5, "way": "out", "peer": "", "limit": 0})
    assert parameters_in_words(delay) == "by 570.4 ms, only outgoing"
