"""Another version of the harness may run a plan differently. So its failures count, but its passes prove no fix."""

import json
import shutil
from collections import defaultdict
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

import harness
from harness.campaigns.retester import Retester
from harness.commands import bisect as bisect_command
from harness.failures.reproducing.runner import runner_for
from harness.paxos.planning import plant_of
from harness.paxos.simulated_run import write_simulated_run
from harness.stored.plans import load_plan
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Plan, Workload

pytestmark = pytest.mark.slow
OTHER = "0.0.7"
PLAN = Plan(
    duration_ns=300 * MILLISECOND,
    settle_ns=600 * MILLISECOND,
    workload=Workload(clients=2, rate=50.0),
    faults=(Fault("kill", "leader", at_ns=150 * MILLISECOND, duration_ns=50 * MILLISECOND),),
)


def edit(path, **fields):
    path.write_text(json.dumps(json.loads(path.read_text()) | fields))


@pytest.fixture
def failed_run(tmp_path):
    """Its digest is not this version's."""
    write_simulated_run(replace(PLAN, mutant=plant_of("P01")), tmp_path)
    edit(tmp_path / "plan.json", recorded_by=OTHER)
    edit(tmp_path / "env.json", version=OTHER, digest="0" * 32)
    return tmp_path


@pytest.fixture(scope="module")
def own_shrunk_plan(tmp_path_factory):
    return harness.shrink(PLAN, mutant="P01", explain=False, out=tmp_path_factory.mktemp("shrunk")).plan_file


@pytest.fixture
def shrunk_plan(own_shrunk_plan, tmp_path):
    path = tmp_path / "shrunk.json"
    shutil.copy(own_shrunk_plan, path)
    edit(path, recorded_by=OTHER)
    return path


def test_replay_compares_the_rule_instead_of_the_digest(failed_run):
    result = harness.replay(failed_run)
    assert (result.exit_code, result.exact, result.recorded_by) == (0, False, f"version {OTHER}")


def test_replay_without_the_failure_is_no_pass(failed_run):
    edit(failed_run / "plan.json", mutant=None)
    result = harness.replay(failed_run)
    assert (result.exit_code, result.verdict) == (3, "INCONCLUSIVE")
    assert OTHER in result.doubt


def test_replay_of_a_shrunk_plan_without_the_failure_is_no_pass(shrunk_plan):
    assert harness.replay(shrunk_plan).exit_code == 1
    edit(shrunk_plan, mutant=None)
    assert harness.replay(shrunk_plan).exit_code == 3


def test_retest_can_fail_but_passes_only_once_the_user_trusts_the_plan(shrunk_plan, tmp_path):
    options = {"store": tmp_path / "store", "jobs": 1}
    assert harness.retest(shrunk_plan, **options).verdict == "FAIL"
    result = harness.retest(shrunk_plan, mutant="none", **options)
    assert result.verdict == "INCONCLUSIVE"
    assert OTHER in result.sentence

    edit(shrunk_plan, recorded_by="")
    assert harness.retest(shrunk_plan, mutant="none", **options).verdict == "PASS"


def test_shrinking_renews_the_plan(shrunk_plan, tmp_path):
    renewed = harness.shrink(shrunk_plan, explain=False, out=tmp_path / "renewed")
    assert load_plan(Path(renewed.plan_file)).recorded_by == ""


def test_continued_campaign_does_not_confirm_the_fix(shrunk_plan, tmp_path):
    finding = SimpleNamespace(directory=str(tmp_path), plan=str(shrunk_plan), other_plans=(), state="new")
    retester = Retester(runner_for("simulator"), 1, None, tmp_path, today=Plan(), progress=lambda *_: None)
    outcome, _ = retester.retest(finding, others=(), limit_s=600)
    assert (outcome.verdict, outcome.would_pass) == ("INCONCLUSIVE", True)


def test_bisection_does_not_rely_on_the_failure_rate(shrunk_plan, monkeypatch):
    monkeypatch.setattr(bisect_command, "_is_built_in", lambda options: True)
    options = {"plan": shrunk_plan, "system": None, "settings": (), "build": None, "jobs": 1}
    target = bisect_command._finding("HEAD~", "HEAD", defaultdict(lambda: None, options))
    assert load_plan(shrunk_plan).reproducer.failed > 0
    assert (target.recorded_by, target.wanted.failed) == (OTHER, 0)


def test_fixture_skips_the_retest(shrunk_plan, tmp_path, torture):
    with pytest.raises(pytest.skip.Exception, match=OTHER):
        torture.retest(shrunk_plan, mutant="none", store=tmp_path / "store", jobs=1)
