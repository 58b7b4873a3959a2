"""The factor of ``--slower`` reaches the nodes, which inherit none of the shell's own variables."""

import json
import subprocess
import sys

import pytest

from benchmarks.own_paxos.catalogue import GROUPS
from harness.backends.probe.abilities import why_no_virtual_time
from nemesis.plan import SECOND


@pytest.mark.slow
@pytest.mark.sampled
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")
def test_slower_program_has_a_longer_takeover(tmp_path):
    options = [*GROUPS["correct"][0].options("20"), "--backend=virtual", "--duration=60s", f"--store={tmp_path}"]
    subprocess.run([sys.executable, "-m", "harness", "run", "--seed=0", *options], check=False, timeout=300)
    plan = json.loads(next(tmp_path.rglob("plan.json")).read_text())
    assert plan["pace"]["takeover_ns"] > 5 * SECOND
