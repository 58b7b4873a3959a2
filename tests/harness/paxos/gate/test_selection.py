"""Which tests and planted bugs a change gets."""

from types import SimpleNamespace

import pytest

from benchmarks.own_paxos.catalogue import GROUPS
from harness.errors import UserError
from harness.paxos.gate import arms, planted_bugs
from harness.paxos.gate.entered_functions import RECORD, EnteredFunctions
from harness.paxos.gate.nearest_tests import NearestTests
from harness.paxos.gate.planted_mistakes import listed_mistakes
from harness.paxos.gate.search import Search
from harness.paxos.gate.sources import Scope
from harness.paxos.gate.unit_tests import QUICK, UnitTestStage
from harness.paxos.meters import planted_mistakes
from harness.paxos.meters.planted_bugs import missing
from harness.paxos.meters.requests import FindBug, FindMistake
from harness.record.own_commit import PACKAGE_ROOT
from harness.regression.changed_lines import Line

TESTS = {
    "nemesis/test_aim.py": "",
    "nemesis/test_links.py": "",
    "harness/test_run.py": "from nemesis import (\n    aim,\n    links,\n)",
    "harness/test_other.py": "from nemesis.plan import links",
    "paxos_impl/test_a.py": "",
    "paxos_impl/test_b.py": "log.compact()",
}


@pytest.mark.parametrize(
    ("files", "names"),
    [
        (["nemesis/links.py"], ["links", "run", "aim"]),
        (["nemesis/faults/drop.py"], ["aim", "links"]),
        (["paxos_impl/disk.py", "nemesis/links.py"], ["b", "links", "a", "run", "aim"]),
    ],
)
def test_each_changed_file_gets_its_nearest_test_first(files, names, tmp_path):
    for path, text in TESTS.items():
        (tmp_path / "tests" / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "tests" / path).write_text(text)
    ordered = NearestTests(tmp_path).of_change(files, [("paxos_impl/disk.py", "Log.compact")])
    assert [path.rpartition("/test_")[2].removesuffix(".py") for path in ordered] == names


def scope_in(module, function, is_confined=True):
    path = f"paxos_impl/{module}.py"
    return Scope([path], [Line(path, 1, function, changed=True)], is_confined)


@pytest.mark.parametrize(
    ("scope", "names"),
    [
        pytest.param(scope_in("log", "sync"), "cd", id="known function"),
        pytest.param(scope_in("log", "sync", is_confined=False), "cdab", id="more than functions"),
        pytest.param(scope_in("log", "new"), "bcd", id="new function"),
        pytest.param(scope_in("new", "new"), "abcd", id="new module"),
    ],
)
def test_tests_that_entered_the_change_or_were_edited_come_first(scope, names, tmp_path):
    (tmp_path / RECORD).parent.mkdir(parents=True)
    entered = {"a": ("node", "step"), "b": ("log", "read"), "c": ("log", "sync"), "d": ("node", "step")}
    for name, (module, function) in entered.items():
        test = f"tests/paxos_impl/test_{name}.py"
        (tmp_path / test).touch()
        EnteredFunctions(tmp_path).record(test, [(f"paxos_impl/{module}.py", function)])
    (tmp_path / "tests/paxos_impl/test_d.py").write_text("edited = True")
    batches = []
    search = SimpleNamespace(run_tests=batches.extend, finish=lambda: None, finished_tests=batches)
    session = SimpleNamespace(until_late_s=100, limit_s=100, scratch=tmp_path)
    UnitTestStage(session, scope, search, NearestTests(tmp_path), tmp_path).run_nearest()
    assert [file for batch in batches for file in batch.files] == [f"tests/paxos_impl/test_{name}.py" for name in names]

    batches.clear()
    UnitTestStage(session, scope, search, NearestTests(tmp_path), tmp_path).run_reaching(QUICK)
    assert sum(len(batch.files) for batch in batches) == (len(names) if scope.is_confined else 2)


@pytest.mark.parametrize("text", ["<<<<<<<", "[]", '{"functions": {}, "tests": {"a.py": "no number"}}'])
def test_damaged_record_of_entered_functions_is_reported(text, tmp_path):
    (tmp_path / RECORD).parent.mkdir(parents=True)
    (tmp_path / RECORD).write_text(text)
    with pytest.raises(UserError, match="make baseline"):
        EnteredFunctions(tmp_path)


@pytest.mark.parametrize(
    ("is_confined", "by_others", "goes_on"), [(True, [0], False), (True, [], True), (False, [0], True)]
)
def test_arm_that_never_enters_the_change_leaves_its_time_to_one_that_does(
    is_confined, by_others, goes_on, monkeypatch
):
    monkeypatch.setattr("harness.paxos.gate.search._why_unavailable", lambda arm: None)
    session = SimpleNamespace(seed=0, notes=[], until_late_s=100, left_s=lambda until: 100)
    search = Search(session, scope_in("log", "sync", is_confined))
    search._accounts[arms.SIMULATOR.name].tally.record(by_others)
    orders = search._accounts[arms.ORDERS.name]
    orders.started = orders.tally.tries = 10
    assert (search._next_account([orders], 1.0) is orders) == goes_on


@pytest.mark.slow
@pytest.mark.parametrize(("bug", "checks"), planted_bugs.CHECKS.items())
def test_planted_bug_fails_its_checks_as_soon_as_a_base_must(bug, checks, tmp_path):
    tries = int(planted_bugs.BASE_SHARE * planted_bugs.TRIES_FOR_CHECKS)
    assert missing(FindBug(bug, tries, checks, store=str(tmp_path))) == ()


def test_kill_matrix_has_an_easy_bug_for_the_main_rules():
    rules = {request.rule for request in planted_bugs.easiest_bugs(PACKAGE_ROOT / planted_bugs.MATRIX)}
    assert {"vote/two-values", "promise/broken", "decision/no-quorum"} <= rules


def test_each_planted_mistake_of_the_gate_is_in_the_catalogue():
    subjects = [subject for group in GROUPS.values() for subject in group]
    known = {tuple(one.options()) for subject in subjects for one in (subject, subject.with_learners_only())}
    listed = {request.options for request in listed_mistakes(PACKAGE_ROOT)}
    assert listed
    assert listed <= known


@pytest.mark.parametrize(
    ("changed", "guard"),
    [
        (
            "harness/programs/consensus/checkers/printed_record.py",
            "tests/harness/programs/consensus/checkers/test_learned_lines.py",
        ),
        ("harness/checkers/printed_steps.py", "tests/harness/programs/consensus/checkers/test_printed_record.py"),
        ("nemesis/faults/power.py", "tests/nemesis/faults/test_overlapping_faults.py"),
    ],
)
@pytest.mark.slow
def test_change_to_a_check_or_a_fault_gets_the_tests_of_its_behaviour(changed, guard):
    assert guard in NearestTests(PACKAGE_ROOT).of_change([changed], [])


@pytest.mark.parametrize(
    ("campaigns", "rule", "runs"),
    [
        ([(2, ["crash/exit", "vote/two-values"])], "vote/two-values", 2),
        ([(2, ["crash/exit"]), (3, ["vote/two-values"])], "vote/two-values", 5),
        ([(2, ["crash/exit"]), (4, ["crash/exit"])], "", 6),
        ([(6, [])], "", 6),
        ([(0, [])], "", 0),
    ],
)
def test_search_for_a_mistake_goes_on_after_another_finding(campaigns, rule, runs, monkeypatch):
    waiting = list(campaigns)
    seeds = []

    def campaign(request, seed, tries):
        ran, rules = waiting.pop(0)
        seeds.extend(range(seed, seed + ran))
        assert ran <= tries
        return {"runs": ran, "findings": [{"rule": rules[0], "other_rules": rules[1:]}] if rules else []}

    monkeypatch.setattr(planted_mistakes, "_campaign", campaign)
    found = planted_mistakes.find(FindMistake("bug", (), ("vote/",), tries=6, seed=10))
    assert (found.rule, found.runs, seeds) == (rule, runs, list(range(10, 10 + runs)))
