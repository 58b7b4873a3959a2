"""Which failed runs count as finds of a fixed bug."""

import re
import shlex
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from harness.devtools.known_bugs.releases import scoring
from harness.devtools.known_bugs.releases.catalogue import Bug, bugs_in_view, bugs_set_aside, read_releases
from harness.devtools.known_bugs.releases.signs import find_sign
from harness.devtools.known_bugs.releases.tables import sections, totals
from harness.devtools.known_bugs.state import BugResult, Score
from harness.failures.reproducing.retest import PlanRetest
from harness.record.own_commit import PACKAGE_ROOT
from harness.record.results import CheckResult, Verdict, Violation
from harness.record.rows import FaultEvent
from harness.systems.loading.find import load, named

LOST = "durability/lost-write"
OUTAGE = "recovery/node-lost"
PANIC = "crash/panic"
BUG = Bug(id="bug", buggy="store-1", fixed="store-2", shows=(LOST,))


@pytest.fixture
def failed(tmp_path, monkeypatch):
    """Makes failed runs of three nodes, ten processor seconds apart. A pause and a kill precede the violations."""
    results = {}
    begun = {"pause": 1, "kill": 2, "power": 9}
    faults = [FaultEvent(time_ns, "begin", 0, kind, (), {}) for kind, time_ns in begun.items()]
    monkeypatch.setattr(scoring, "read_results", results.get)
    monkeypatch.setattr(scoring, "load_plan", lambda path: SimpleNamespace(cluster=SimpleNamespace(nodes=3)))
    monkeypatch.setattr(scoring, "RecordedRun", lambda path: SimpleNamespace(faults=lambda: faults))

    def make(*rules):
        seed = len(results) + 1
        directory = tmp_path / str(seed)
        (directory / "logs").mkdir(parents=True)
        (directory / "logs/n1.1.log").write_text("compacting")
        violations = tuple(Violation(rule, "it failed", time_ns=5) for rule in rules)
        checks = [CheckResult("check", Verdict.FAIL, "", violations)]
        results[directory] = SimpleNamespace(checks=checks, violations=violations, faults=(), started_ns=0)
        return scoring.FailedRun(seed, 10.0 * seed, directory)

    return make


def passing(run, fixed):
    return PlanRetest("plan")


def failing_as(failure):
    return lambda run, fixed: PlanRetest("plan", run=str(failure.directory))


def times(bugs, runs, retest=passing):
    by_bug, _ = scoring.score(bugs, runs, retest)
    return [result.found_s for result in by_bug.values()]


def score_of(bug, result):
    return Score(bug.buggy, (), "abc", "hash", "storm", 600, {"FAIL": 1}, {bug.id: result}, ())


def test_first_run_with_the_symptom_is_the_find_and_other_failures_are_listed(failed):
    by_bug, unmatched = scoring.score([BUG], [failed(OUTAGE), failed(LOST), failed(LOST), failed(OUTAGE)], passing)
    assert by_bug == {"bug": BugResult(20.0, 2, LOST)}
    assert [(other.seed, other.runs) for other in unmatched] == [(1, 2)]


def test_symptom_that_the_fixed_release_shares_is_no_find(failed):
    by_bug, unmatched = scoring.score([BUG], [failed(LOST) for _ in range(5)], failing_as(failed(LOST)))
    assert by_bug == {"bug": BugResult(refuted=scoring.MAX_REFUTED)}
    assert [other.runs for other in unmatched] == [5]


def test_find_is_unconfirmed_if_the_fixed_release_fails_in_another_way(failed):
    by_bug, _ = scoring.score([BUG], [failed(LOST)], failing_as(failed(OUTAGE)))
    assert "found 0 of 1 bugs; 1 more unconfirmed" in totals([BUG], [score_of(BUG, by_bug["bug"])])


def test_later_run_confirms_a_find_whose_retest_failed_in_another_way(failed):
    outage = failed(OUTAGE)
    runs = [failed(LOST), failed(LOST)]
    by_bug, _ = scoring.score(
        [BUG], runs, lambda run, fixed: (passing if run == runs[1].directory else failing_as(outage))(run, fixed)
    )
    assert by_bug == {"bug": BugResult(30.0, 3, LOST, doubtful=1)}


def test_find_needs_the_sign_of_the_bug(failed, monkeypatch):
    runs = [failed(LOST), failed(LOST)]
    monkeypatch.setattr(scoring, "find_sign", lambda name: lambda violation, run: run == runs[1].directory)
    assert times([replace(BUG, sign="store.second")], runs) == [20.0]


@pytest.mark.parametrize(
    ("condition", "met", "not_met"),
    [
        ("after", "pause.*kill", "kill.*pause"),
        ("after", "kill", "power"),
        ("not_after", "power", "kill"),
        ("logged", "compacting", "restoring"),
        ("nodes", 3, 1),
    ],
)
def test_find_needs_every_condition_of_the_bug(condition, met, not_met, failed):
    runs = [failed(LOST)]
    assert times([replace(BUG, **{condition: met})], runs) == [10.0]
    assert times([replace(BUG, **{condition: not_met})], runs) == [None]


def test_bugs_that_look_alike_do_not_share_a_failure(failed):
    vague = replace(BUG, id="vague", tell_apart="read the run")
    specific = replace(vague, id="specific", logged="compacting")
    assert times([vague, specific], [failed(LOST), failed(LOST)]) == [None, 10.0]


def test_crash_hides_no_wrong_data_and_its_outage_is_no_second_bug(failed):
    crash = replace(BUG, id="crash", shows=(PANIC,))
    outage = replace(BUG, id="outage", shows=(OUTAGE,))
    loss = replace(BUG, tell_apart="read the run")
    assert times([crash, outage, loss], [failed(PANIC, OUTAGE, LOST), failed(OUTAGE)]) == [10.0, 20.0, 10.0]


def test_page_names_a_bug_that_is_set_aside_only_once_it_is_scored():
    def named_on_page(*scores):
        page = "".join(sections(scores))
        return sum(bug.id in page for bug in bugs_set_aside())

    before = named_on_page(score_of(bugs_in_view()[0], BugResult()))
    after = named_on_page(score_of(bugs_set_aside()[0], BugResult()))
    assert (before, after) == (0, 1)


def test_each_bug_has_two_releases_of_one_program_and_valid_conditions():
    """It has no case for each bug, because their ids would reveal those that are set aside."""
    releases = read_releases()
    bugs = [*bugs_in_view(), *bugs_set_aside()]
    assert len({bug.id for bug in bugs}) == len(bugs)
    for bug in bugs:
        assert bug.buggy != bug.fixed
        assert releases[bug.buggy].system == releases[bug.fixed].system
        assert bug.link and bug.defect and bug.evidence
        for pattern in (bug.sentence, bug.logged, bug.after, bug.not_after):
            re.compile(pattern)
        assert bug.plan or bug.triggered != "yes"
        assert bool(bug.obstacle) == (bug.triggered == "no")
        assert not bug.sign or callable(find_sign(bug.sign))
        assert all((PACKAGE_ROOT / word).is_file() for word in shlex.split(bug.plan) if "/" in word)


def test_bundled_systems_have_the_settings_of_each_release():
    for release in read_releases().values():
        assert load(named(release.system, release.settings)).name == release.system
