"""A stored plan with fixed timeouts replays exactly, so changes to the built-in Paxos must leave those runs alone."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import harness
from harness.paxos.backends.simulated.simulation import simulate
from nemesis.plan import decode_plan

ROOT = Path(harness.__file__).parent.parent
RECORDER = """
import itertools, sys
import msgspec
from harness.paxos.backends.simulated.simulation import simulate
from nemesis.strategies import generate
from nemesis.strategies.frame import Frame

plans = (generate("portfolio", seed, Frame()) for seed in itertools.count())
for plan in itertools.islice((plan for plan in plans if not plan.timing.adaptive), int(sys.argv[1])):
    print(simulate(plan).digest, msgspec.json.encode(plan).decode())
"""


@pytest.mark.parametrize(
    "count", [pytest.param(25, marks=pytest.mark.slow), pytest.param(300, marks=pytest.mark.nightly)]
)
def test_plans_of_the_last_release_keep_their_digests(count, tmp_path):
    release = (ROOT / ".last-release").read_text().split()[-1]
    command = ["git", "archive", release, "harness", "nemesis", "paxos_impl", "reports"]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True)
    if archive.returncode:
        pytest.skip("this clone has no history")
    subprocess.run(["tar", "x"], input=archive.stdout, cwd=tmp_path, check=True)
    environment = os.environ | {"PYTHONPATH": str(tmp_path)}
    runs = subprocess.check_output([sys.executable, "-c", RECORDER, str(count)], cwd=tmp_path, env=environment)
    assert len(runs.splitlines()) == count
    for run in runs.splitlines():
        digest, plan = run.split(maxsplit=1)
        assert simulate(decode_plan(plan)).digest == digest.decode(), plan
