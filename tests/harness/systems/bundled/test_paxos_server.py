"""The library's TCP server, searched from outside like any other program."""

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time

pytestmark = pytest.mark.skipif(bool(why_no_virtual_time()), reason=why_no_virtual_time() or "")


@pytest.mark.nightly
def test_short_campaign_finds_nothing(tmp_path):
    result = harness.simulate("paxos_server", runs=4, duration="8s", rate=30, jobs=1, store=tmp_path)
    assert (result.verdict, result.runs) == ("PASS", 4), result.sentence
    assert result.situations["failover"] > 0
