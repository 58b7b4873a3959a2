"""Each violation of safety that a run has recorded is reported, and before any crash or stall."""

import json
import re
import tempfile
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import msgspec
import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from harness.api import pytest_fixture
from harness.campaigns.campaign import run_campaign
from harness.campaigns.earlier import load_earlier
from harness.campaigns.tasks import Task
from harness.commands.campaign_output import campaign_summary
from harness.commands.make_torture.outcome import leading_outcome, outcome_of_campaign, outcome_of_run
from harness.commands.run_output import summary
from harness.failures.findings.known import Known
from harness.failures.findings.signature import Step
from harness.failures.findings.symptoms import failures_in
from harness.failures.reproducing.retest import Retest
from harness.failures.reproducing.trials import Trials
from harness.record.results import write_results
from harness.stored.plans import load_plan
from nemesis.plan.reproducer import Reproducer
from reports.formats.junit import junit_xml
from reports.formats.summary import github_annotations
from reports.loading import load
from reports.pages.campaign import write_campaign_page
from tests.harness.campaigns.provoked_bugs import BUGS, UNSAFE_RULES, InThisProcess, ProvokedBugs, results_with
from tests.harness.failures.reproducing.bug_model import plan_of

pytestmark = pytest.mark.usefixtures("unwatched_source")

ANY_RULE = re.compile("|".join(bug.rule for bug in BUGS.values()))
INDEPENDENT_RULES = {"validity/not-submitted", "assertion/always", "ledger/violated"}
kinds = st.sampled_from([*BUGS, "delay"])
runs = st.lists(kinds, min_size=1, max_size=4)
"""The faults of one run, each in an episode of its own."""
few_examples = settings(max_examples=40, suppress_health_check=list(HealthCheck))


@pytest.fixture(autouse=True)
def _in_this_process(monkeypatch):
    monkeypatch.setattr("harness.campaigns.campaign.local_executor", InThisProcess)
    monkeypatch.setattr("harness.failures.reproducing.trials.local_executor", InThisProcess)
    monkeypatch.setattr("harness.failures.reproducing.shrinking.output.runner_for", lambda _: ProvokedBugs())
    monkeypatch.setattr("harness.campaigns.campaign.can_find_causes", lambda *_: False)
    monkeypatch.setattr("os.fsync", lambda _: None)


def symptom_of(kind):
    (failure,) = failures_in([BUGS[kind].violation(1)], Path("/nonexistent"), 0)
    return failure.symptom


def search(store, faults_of_runs, runner, known_kinds=(), first_seed=0, **options):
    numbered = enumerate(faults_of_runs, first_seed)
    tasks = [Task("given", seed, plan=plan_of(*faults, seed=seed)) for seed, faults in numbered]
    known = [Known(f"known {kind}", (symptom_of(kind),), (Step(kind),)) for kind in known_kinds]
    return run_campaign(iter(tasks), store=Path(store), runner=runner, known=known, jobs=1, seconds=3600, **options)


def assert_reported(text, unsafe):
    named = ANY_RULE.findall(text)
    assert unsafe <= set(named)
    assert not unsafe or named[0] in unsafe


# -- one run


@few_examples
@given(st.lists(st.tuples(st.sampled_from(list(BUGS.values())), st.sampled_from([1, 6, 25])), min_size=1, max_size=5))
def test_every_view_of_a_run_begins_with_safety_and_names_each_such_rule(bugs):
    repeated = [bug for bug, times in bugs for _ in range(times)]
    results = results_with([(bug.check, bug.violation(time_ns)) for time_ns, bug in enumerate(repeated, 1)])
    unsafe = {bug.rule for bug in repeated if bug.is_unsafe}
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        write_results(directory, results)
        model = load(directory)
        assert_reported(json.dumps(summary(results, directory)["violations"]), unsafe)
        assert_reported(junit_xml(model), unsafe)
        assert_reported(pytest_fixture.failure(results, directory), unsafe)
        assert_reported(github_annotations(model), unsafe)
    assert not unsafe or ANY_RULE.search(results.sentence)[0] in unsafe


@few_examples
@given(st.lists(runs, min_size=2, max_size=3))
def test_summary_of_several_parts_leads_with_safety(parts):
    found = [list(ProvokedBugs().violations_of(plan_of(*faults))) for faults in parts]
    nowhere = {"directory": Path("/nonexistent/test/run"), "explanation": None}
    outcomes = [outcome_of_run("part", SimpleNamespace(results=results_with(one), **nowhere)) for one in found]
    unsafe = UNSAFE_RULES & {violation.rule for one in found for _, violation in one}
    assert not unsafe or ANY_RULE.search(leading_outcome(outcomes).sentence)[0] in unsafe


# -- searches


def unsafe_rules_of(runner, result):
    """Of the runs that the search has generated, and not of those that it made while shrinking."""
    rows = Path(result.directory, "rows.jsonl").read_text().splitlines()
    seeds = {json.loads(row)["seed"] for row in rows}
    first_runs = {plan.seed: rules for plan, rules in reversed(runner.recorded)}
    return UNSAFE_RULES & {rule for seed in seeds for rule in first_runs[seed]}


def assert_search_reports(result, unsafe):
    directory = write_campaign_page(Path(result.directory)).parent
    views = [(directory / name).read_text() for name in ("summary.md", "junit.xml", "report.html")]
    views = [view.replace("\\", "") for view in views]  # Markdown's escapes
    views.append(msgspec.json.encode(campaign_summary(result)["findings"]).decode())
    listed = {rule for finding in result.findings for rule in (finding.rule, *finding.other_rules)}
    assert unsafe <= listed
    for finding in result.findings:
        shown = finding.other_rules if finding.status == "known" else (finding.title, *finding.other_rules)
        assert not [(text, view[:40]) for text in shown for view in views if text not in view]
    new = [finding.rule in UNSAFE_RULES for finding in result.findings if finding.status == "new"]
    assert new == sorted(new, reverse=True)
    if any(new):
        assert result.exit_code == 1
        assert ANY_RULE.search(outcome_of_campaign("search", result).sentence)[0] in UNSAFE_RULES
        assert result.violations[0].rule in UNSAFE_RULES
        assert ET.parse(directory / "junit.xml").find(".//testcase").get("name") == result.findings[0].title


@pytest.mark.slow
@few_examples
@given(
    faults_of_runs=st.lists(runs, min_size=1, max_size=4),
    known_kinds=st.sets(st.sampled_from(list(BUGS)), max_size=2).map(sorted),
    backend=st.sampled_from(["virtual", "boxes"]),
    has_symptoms=st.booleans(),
    fail_fast=st.booleans(),
    continues_after=st.integers(0, 2),
)
def test_search_reports_each_violation_of_safety_first(
    faults_of_runs, known_kinds, backend, has_symptoms, fail_fast, continues_after
):
    runner = ProvokedBugs(backend, has_symptoms=has_symptoms)
    options = {"known_kinds": known_kinds, "fail_fast": fail_fast, "shrink_s": 0}
    earlier_runs, later_runs = faults_of_runs[:continues_after], faults_of_runs[continues_after:]
    with tempfile.TemporaryDirectory() as store:
        unsafe = set()
        if earlier_runs:
            result = search(store, earlier_runs, runner, **options)
            unsafe |= unsafe_rules_of(runner, result)
            options["earlier"] = load_earlier(Path(result.directory))
        if later_runs:
            result = search(store, later_runs, runner, first_seed=100, **options)
            unsafe = unsafe_rules_of(runner, result) | (set() if known_kinds else unsafe)
        assert_search_reports(result, unsafe)
    if unsafe and not any(BUGS[kind].is_unsafe for kind in known_kinds):
        assert result.findings[0].status == "new"
        assert result.findings[0].rule in UNSAFE_RULES
    if has_symptoms:  # these are never the consequence of another rule, known or not
        assert unsafe & INDEPENDENT_RULES <= {finding.rule for finding in result.findings}


@pytest.mark.slow
@settings(few_examples, max_examples=12)
@given(faults_of_runs=st.lists(runs, min_size=1, max_size=2), is_crash_known=st.booleans())
@example(faults_of_runs=[["disk_full", "duplicate", "io_error"]], is_crash_known=False)
@example(faults_of_runs=[["delay drop disk_full"]], is_crash_known=False)
def test_shrinking_keeps_each_finding_apart_and_drops_no_violation_of_safety(faults_of_runs, is_crash_known):
    runner = ProvokedBugs()
    with tempfile.TemporaryDirectory() as store:
        result = search(store, faults_of_runs, runner, ["disk_full"] if is_crash_known else [])
        assert_search_reports(result, unsafe_rules_of(runner, result))
        for finding in result.findings:
            if finding.status == "new":
                shown = {violation.rule for _, violation in runner.violations_of(load_plan(Path(finding.plan)))}
                assert finding.rule in shown or (finding.rule in UNSAFE_RULES and shown & UNSAFE_RULES)
    directories = [finding.directory for finding in result.findings]
    assert len(set(directories)) == len(directories)
    if any(rules & UNSAFE_RULES for _, rules in runner.recorded):
        assert result.findings[0].rule in UNSAFE_RULES


@pytest.mark.slow
@pytest.mark.parametrize("shrunk", ["disk_full", "partition", "io_error"])
@pytest.mark.parametrize("masked", ["drop", "reorder"], ids=["unsafe", "crash"])
def test_candidate_that_breaks_another_rule_is_a_finding(tmp_path, monkeypatch, shrunk, masked):
    monkeypatch.setitem(BUGS, "reorder", BUGS["pause"]._replace(masked_by="delay"))
    runner = ProvokedBugs()
    result = search(tmp_path, [[f"delay {masked} {shrunk}"]], runner)
    assert {finding.rule for finding in result.findings} == {BUGS[shrunk].rule, BUGS[masked].rule}
    for finding in result.findings:
        plan = load_plan(Path(finding.directory, "plan.json"))
        assert finding.rule in {violation.rule for _, violation in runner.violations_of(plan)}


class Unrepeatable(ProvokedBugs):
    def attempt(self, plan, scratch, **_):
        self.fixed = () if self.recorded else tuple(BUGS)
        return replace(super().attempt(plan, scratch), digest=str(len(self.recorded)))


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["duplicate", "disk_full", "partition"])
def test_violation_that_only_the_repeat_of_a_run_shows_is_a_finding(tmp_path, kind):
    result = search(tmp_path, [[kind]], Unrepeatable(), repeat_all=True, shrink_s=0)
    assert [finding.rule for finding in result.findings] == [BUGS[kind].rule]


@pytest.mark.slow
def test_violation_in_the_retest_of_an_inherited_crash_is_a_finding(tmp_path, monkeypatch):
    first = search(tmp_path, [["disk_full", "duplicate"]], ProvokedBugs(fixed=["duplicate"]), shrink_s=0)
    monkeypatch.setattr("harness.campaigns.history.History.fails", lambda *_: False)  # it is another build
    earlier = load_earlier(Path(first.directory))
    result = search(tmp_path, [["delay"]], ProvokedBugs(fixed=["disk_full"]), (), 100, earlier=earlier, shrink_s=0)
    assert [finding.rule for finding in result.findings] == ["agreement/two-values"]
    assert Path(result.findings[0].directory, "plan.json").is_file()


# -- retests


@few_examples
@given(faults=runs, retested=st.sampled_from(list(BUGS)), is_fixed=st.booleans())
def test_retest_names_a_violation_of_safety_first(faults, retested, is_fixed):
    plan = replace(plan_of(retested, *faults), reproducer=Reproducer((symptom_of(retested),), "virtual"))
    runner = ProvokedBugs(fixed=[retested] if is_fixed else [])
    with tempfile.TemporaryDirectory() as scratch, Trials(runner, runner.tactics(), 1, Path(scratch)) as trials:
        result = Retest("plan", plan, (), lambda *_: "kept").run(trials, runner.tactics(), 3, lambda _: None)
    unsafe = UNSAFE_RULES & {rule for _, rules in runner.recorded for rule in rules}
    if unsafe:
        assert result.verdict != "PASS"
        assert ANY_RULE.search(result.sentence.rpartition("did not recur")[2])[0] in unsafe
