"""The generated schedules find deep mistakes in modelled programs, and leave the correct ones alone."""

from itertools import islice

import pytest

from benchmarks.schedules.campaign import first_violation, runs_of
from benchmarks.schedules.subjects import SUBJECTS

pytestmark = pytest.mark.slow
BY_NAME = {subject.name: subject for subject in SUBJECTS}
BUDGET_S = 180
"""Three times the benchmark's, so that a change of the random draws does not matter."""


@pytest.mark.parametrize("name", BY_NAME)
def test_correct_program_breaks_no_rule(name):
    runs = list(islice(runs_of(BY_NAME[name], "none", first_seed=0), 4))
    assert not any(run.violation for run in runs)
    assert len({state for run in runs for state in run.states}) > 50


@pytest.mark.parametrize(
    ("name", "mistake"),
    [
        pytest.param("peers-3-tcp", "keeps_old_ballot", id="four ballots"),
        pytest.param("roles-3-udp", "loads_first_vote", id="four ballots and a restart"),
        pytest.param("peers-3-udp", "promise_not_saved", id="an old request after a restart"),
        pytest.param("roles-3-udp", "stale_promise", id="late replies"),
        pytest.param("roles-3-udp", "replies_before_sync", id="a crash before a sync"),
        pytest.param("peers-3-udp", "rewrites_in_place", id="a crash in a write"),
        pytest.param("roles-3-udp", "double_ack", id="duplicates"),
        pytest.param("leader-3-tcp", "commit_blind", id="a missed message on TCP"),
        pytest.param("leader-3-tcp", "compaction_drops_promise", id="a restart at a replaced file"),
        pytest.param("leader-3-udp", "late_accept_cuts_log", id="a dense load"),
    ],
)
def test_search_finds_a_mistake_that_needs(name, mistake):
    assert first_violation(runs_of(BY_NAME[name], mistake, first_seed=0), BUDGET_S)
