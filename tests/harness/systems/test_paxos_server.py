"""The library's TCP server, searched from outside like any other program."""

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from harness.examples.job_queue import JobQueue

pytestmark = pytest.mark.skipif(bool(why_no_virtual_time()), reason=why_no_virtual_time() or "")


@pytest.mark.nightly
def test_short_campaign_finds_nothing(tmp_path):
    result = harness.simulate("paxos_server", runs=4, duration="8s", rate=30, jobs=1, store=tmp_path)
    assert (result.verdict, result.runs) == ("PASS", 4), result.sentence
    assert result.situations["failover"] > 0


@pytest.mark.slow
def test_job_queue_is_its_own_specification(tmp_path):
    result = harness.simulate(JobQueue, runs=1, seed=1, duration="2s", rate=50, faults="kill", jobs=1, store=tmp_path)
    assert (result.verdict, result.runs) == ("PASS", 1), result.sentence
