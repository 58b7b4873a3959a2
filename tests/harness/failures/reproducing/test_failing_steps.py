"""The retest of an unshrunk plan demands exactly the steps that its failing run reached."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

import harness
from harness.api.listener import Listener
from harness.campaigns.retester import Retester
from harness.failures.reproducing.trials import Trials
from harness.record.results import CheckResult, FaultResult, Results, Verdict, Violation, write_results
from nemesis.faults import Fault
from nemesis.plan import SECOND, encode_plan
from nemesis.plan.reproducer import Reproducer
from nemesis.wording.planned_faults import describe
from tests.harness.failures.reproducing.bug_model import LOST, BugModel, plan_of

RENAME = Fault("kill", "it", trigger="file:rename a -> b", from_ns=SECOND, duration_ns=SECOND, scenario="1")
DELETE = replace(RENAME, trigger="file:remove c")
FULL_DISK = Fault("disk_full", "agent:n1", at_ns=SECOND, duration_ns=SECOND)
PLAN = replace(plan_of("pause"), faults=(RENAME, DELETE, FULL_DISK))
ALL = {0, 1, 2}


class Fixed(BugModel):
    """Passes every plan. Only the faults with the indexes ``reached`` take effect, and the full disk always begins."""

    in_memory = True

    def __init__(self, reached):
        super().__init__()
        self.reached = reached

    def attempt(self, plan, scratch, **_):
        attempt = super().attempt(plan, scratch)
        begun = {
            index: replace(one, landed=index in self.reached)
            for index, one in attempt.begun.items()
            if index in self.reached or not plan.faults[index].trigger
        }
        return replace(attempt, begun=begun)


def store_run(run, reached, *, plan=PLAN, verdict=Verdict.FAIL):
    """A run of ``PLAN``, whose plan file now holds ``plan``."""
    faults = []
    for index, fault in enumerate(PLAN.faults):
        begin_ns = SECOND if index in reached or not fault.trigger else None
        sentence = describe(fault, index)
        faults.append(FaultResult(index, fault.kind, (), sentence, begin_ns, None, {}, index in reached, 0, 0, 0, 0))
    violations = (Violation(LOST.rule, "lost"),) if verdict is Verdict.FAIL else ()
    checks = (CheckResult("durability", verdict, "", violations),)
    heading = (1, "run", verdict, 1, "", False, 0, "boxes", "system", None, 0, SECOND, None, "")
    write_results(run, Results(*heading, checks, tuple(faults), {}, {}, {}, {}))
    (run / "env.json").write_text("{}")
    (run / "plan.json").write_bytes(encode_plan(plan))


@pytest.fixture
def retest(tmp_path, monkeypatch):
    def run(reached):
        monkeypatch.setattr("harness.api.retesting.runner_for", lambda _: Fixed(reached))
        options = {"store": tmp_path / "store", "jobs": 1, "changed": "a fix", "listener": Listener()}
        return harness.retest(tmp_path, backend="virtual", **options).plans[0]

    return run


@pytest.mark.parametrize("then", [set(), {0}, {1, 2}, ALL], ids=str)
@pytest.mark.parametrize("now", [{0}, {0, 1}, {1, 2}], ids=str)
def test_retest_passes_if_it_reaches_what_the_failing_run_reached(tmp_path, retest, then, now):
    store_run(tmp_path, then)
    result = retest(now)
    assert result.verdict == ("PASS" if then <= now else "INCONCLUSIVE")
    assert len(result.not_reached) == len(then - now)


@pytest.mark.parametrize(
    "difference",
    [
        pytest.param({"verdict": Verdict.PASS}, id="the run has passed"),
        pytest.param({"plan": replace(PLAN, faults=(DELETE, RENAME, FULL_DISK))}, id="the plan was edited"),
        pytest.param({"plan": replace(PLAN, reproducer=Reproducer((LOST,), "virtual", 9, 9, 9))}, id="it has a rate"),
    ],
)
def test_all_steps_are_demanded_if_the_run_does_not_show_which_matter(tmp_path, retest, difference):
    store_run(tmp_path, {0, 2}, **difference)
    assert retest({0, 2}).verdict == "INCONCLUSIVE"


def test_campaign_demands_the_same_of_an_unshrunk_finding(tmp_path, monkeypatch):
    monkeypatch.setattr("harness.campaigns.retester.Trials", in_this_process)
    store_run(tmp_path, {0})
    finding = SimpleNamespace(directory=tmp_path, plan="", best_plan="", other_plans=(), symptoms=(LOST,), state="")
    for reached, verdict in (({0}, "PASS"), ({1, 2}, "INCONCLUSIVE")):
        retester = Retester(Fixed(reached), 1, None, tmp_path, PLAN, lambda *_: None)
        outcome, _ = retester.retest(finding, (), limit_s=600)
        assert outcome.verdict == verdict


def in_this_process(*arguments, isolated):
    return Trials(*arguments)
