"""The explanation of each planted bug claims only what the record shows. Those of stalls are in ``test_stalls.py``."""

import shutil
import subprocess
import sys
from itertools import chain

import pytest
from msgspec.structs import replace

import harness
from benchmarks.own_paxos.catalogue import GROUPS
from harness.devtools.kill_matrix.likely_seeds import read_likely_seeds
from harness.paxos.backends.simulated.simulation import simulate
from harness.paxos.explaining import explain_paxos
from harness.paxos.mutation.trial import ORDERS_PER_SCHEDULE, plan_for
from harness.paxos.planning import plant_of
from harness.paxos.simulated_run import write_simulated_run
from paxos_impl.mutants.registry import find
from reports.text.explanation import explanation_text
from tests.harness.failures.explaining.claims import false_claims

pytestmark = pytest.mark.slow
SEEDS = read_likely_seeds()
SUBJECTS = {subject.name: subject for name, group in GROUPS.items() if name != "correct" for subject in group}
SEARCHED_RUNS = 200


def explained_mutant(name, directory):
    """The seed that has killed it comes first."""
    mutants = find(name)
    for seed in range(SEEDS[name], SEEDS[name] + SEARCHED_RUNS):
        orders = (("message-orders", seed * ORDERS_PER_SCHEDULE + number) for number in range(ORDERS_PER_SCHEDULE))
        for strategy, own_seed in chain([("portfolio", seed)], orders):
            plan = replace(plan_for(strategy, own_seed, mutants), mutant=plant_of(name))
            if simulate(plan).violations:
                write_simulated_run(plan, directory)
                return explain_paxos(plan, directory, None, directory, lambda _: None)
    pytest.fail(f"{name} has survived")


@pytest.mark.nightly_except("A37", "B01", "C01", "L03")
@pytest.mark.parametrize("name", SEEDS)
def test_built_in_paxos(tmp_path, name):
    explanation = explained_mutant(name, tmp_path)
    assert explanation.events
    assert false_claims(tmp_path, explanation) == [], explanation_text(explanation)


@pytest.mark.nightly
@pytest.mark.parametrize("subject", SUBJECTS.values(), ids=SUBJECTS)
def test_other_programs(tmp_path, subject):
    if subject.runtime and not shutil.which(subject.runtime):
        pytest.skip(f"{subject.runtime} is not installed")
    subject.plant()
    options = [
        "--jobs=1",
        "--seed=1",
        "--for=5m",
        "--fail-fast",
        "--shrink-for=0",
        "--no-explain",
        f"--store={tmp_path}",
    ]
    subprocess.run([sys.executable, "-m", "harness", "simulate", *options, *subject.options()], check=False)
    failures = sorted(tmp_path.glob("campaign/latest/failure-*"))
    if not failures:
        pytest.xfail("the search has not found the bug, which the benchmark of the search measures")
    for directory in failures:
        explanation = harness.explain(directory)
        assert false_claims(directory, explanation) == [], explanation_text(explanation)
