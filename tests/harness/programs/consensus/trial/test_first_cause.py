"""The trial waits for a slow first election. If it refuses a system, it names the first cause."""

import pytest

from harness.backends.python_command import ROOT
from harness.errors import UserError
from harness.programs.consensus.trial import trial_runs
from harness.programs.consensus.trial.trial_runs import try_out
from harness.runs.execute import execute
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.plan import SECOND
from tests.harness.programs.consensus.harmed_system import LOADS, harmed_system

pytestmark = pytest.mark.slow


def pace_of(folder, harm, load, recovery_s=3):
    plan = plan_for(PlanOptions(harmed_system(folder, harm, load, recovery_s), seed=0, virtual=True))
    return try_out(plan, "in-process", folder / "store").options["pace"]


@pytest.mark.parametrize("load", LOADS)
@pytest.mark.parametrize("recovery_s", [150, 8], ids=["declared", "longer than declared"])
def test_slow_first_election_is_waited_for(tmp_path, monkeypatch, load, recovery_s):
    monkeypatch.setattr("harness.programs.consensus.trial.pace._removals", lambda _: [])
    assert 24 < pace_of(tmp_path, "elects for 25 s", load, recovery_s).start_ns / SECOND < 27


def test_crash_comes_before_the_patterns(tmp_path):
    """The learners have agreed on a no-op, so it might seem that `items` is missing."""
    with pytest.raises(UserError, match="AssertionError") as refusal:
        pace_of(tmp_path, "crashes at the first value", "submit")
    assert "`items`" not in str(refusal.value)


@pytest.mark.parametrize("load", LOADS)
def test_silence_comes_before_the_refusals_of_followers(tmp_path, load):
    with pytest.raises(UserError, match="the agents printed nothing") as refusal:
        pace_of(tmp_path, "silent", load)
    assert ("succeeded" in str(refusal.value)) == (load == "connect")


def test_takeover_is_not_measured_if_a_crash_comes_first(tmp_path):
    pace = pace_of(tmp_path, "crashes at the first value", "connect")
    assert (pace.is_partial, pace.waited_ns, pace.takeover_ns) == (True, 0, 0)


@pytest.mark.parametrize("bug", ["ignore_accepted", "accept_always", "minority"])
def test_trial_of_a_script_ends_although_a_violation_cuts_each_run_short(tmp_path, monkeypatch, bug):
    plans = []

    def counted(plan, *arguments, **keywords):
        plans.append(plan)
        assert len(plans) <= 8
        return execute(plan, *arguments, **keywords)

    monkeypatch.setattr(trial_runs, "execute", counted)
    system = ROOT / "benchmarks/own_paxos/programs/queues/system.py"
    plan = plan_for(PlanOptions(str(system), settings=(f"bug={bug}",), seed=0, virtual=True))
    assert try_out(plan, "in-process", tmp_path).options["pace"].script_ns > 0
