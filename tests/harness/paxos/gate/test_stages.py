"""The order of the gate's stages, and what each may leave out, on revisions whose runs only take up time."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness.api.listener import Listener
from harness.paxos.gate import judge, planted_bugs, planted_mistakes, search
from harness.paxos.gate.cost_schedule import CostSchedule
from harness.paxos.gate.revision import Answer
from harness.paxos.gate.session import Moment, Session
from harness.paxos.gate.sources import Scope, scope_of
from harness.paxos.meters.requests import Checked, CheckTests, FindBug, FindMistake
from harness.record.own_commit import PACKAGE_ROOT
from harness.regression.result import GateResult

CHANGED = "nemesis/links.py"
TESTS = [f"tests/nemesis/test_{number}.py" for number in range(40)]
MODELS = {"tests/models/test_far.py": False, "tests/models/test_near.py": True}
"""File -> whether it reaches the change."""
COSTS = "costs"


class Recorder(Listener):
    """It is each revision, and the listener."""

    def __init__(self, misses=()):
        self.misses = misses
        self.processor_s = 0.0
        self.requests = []
        self.progress = []

    def ask(self, request):
        self.requests.append(request)
        took_s = 1
        value = () if isinstance(request, FindBug) else Checked()
        if isinstance(request, FindMistake) and request.bug not in self.misses:
            took_s = planted_mistakes.TYPICAL_S
            value = Checked(request.rules[0])
        if isinstance(request, CheckTests):
            took_s = 3 * len(request.files)
            value = Checked(passed_tests={f"{file}::test": MODELS[file] for file in request.files if file in MODELS})
        self.processor_s += took_s
        return Answer(value, frozenset(), took_s)

    def work_progress(self, work):
        self.progress.append(work)

    def files_run(self, marks):
        return {
            file for one in self.requests if isinstance(one, CheckTests) and one.marks == marks for file in one.files
        }


@pytest.fixture
def judged(monkeypatch, tmp_path):
    for test in (*TESTS, *MODELS):
        (tmp_path / test).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / test).write_text("from nemesis import links\n@pytest.mark.slow" * (test in TESTS))
    monkeypatch.setattr(planted_bugs, "MATRIX", PACKAGE_ROOT / planted_bugs.MATRIX)
    monkeypatch.setattr(search, "_why_unavailable", lambda arm: None)
    monkeypatch.setattr(CostSchedule, "conclude", lambda self: None)
    monkeypatch.setattr(judge._Gate, "_measure_recovery", lambda self: None)

    def run(budget_s, *, is_complete):
        recorder = Recorder()
        monkeypatch.setattr(judge._Gate, "_measure_costs", lambda self: recorder.requests.append(COSTS))
        scope = Scope([CHANGED], [], is_confined=False, harness=[CHANGED])
        with ThreadPoolExecutor(4) as threads:
            session = Session(Recorder(), recorder, None, tmp_path, 1, budget_s, recorder, threads, Moment.now(), 7)
            session.is_complete = is_complete
            gate = judge._Gate(session, scope, GateResult("base", "head", 0, (), ()), tmp_path, {CHANGED: ""})
            return recorder, gate.run(judge.Options(Path(), budget_s, 1))

    return run


def test_complete_gate_begins_with_the_models_skips_nothing_and_ends_with_the_costs(judged):
    recorder, result = judged(100, is_complete=True)
    first, second, *_, last = recorder.requests
    assert set(first.files) == set(MODELS)
    assert second.files == ("tests/models/test_near.py::test",)
    assert dict(second.variables) == {"MODEL_SEED": "7", "MODEL_FACTOR": "40"}
    assert recorder.files_run(judge.QUICK) == recorder.files_run(judge.SLOW) == set(TESTS)
    bugs = [request for request in recorder.requests if isinstance(request, FindBug)]
    assert len(bugs) == len(planted_bugs.CHECKS) + len(list(planted_bugs.easiest_bugs(planted_bugs.MATRIX)))
    assert last == COSTS
    assert (result.exit_code, result.skipped) == (0, ())
    assert all(work.done < work.total for work in recorder.progress)


def test_verdict_of_a_short_gate_names_what_it_left_out(judged):
    _, result = judged(10, is_complete=False)
    assert result.exit_code == 0
    for left_out in ("examples of 1 model", "planted bugs", "tests in"):
        assert left_out in result.sentence


def test_verdict_of_a_complete_gate_names_the_tests_that_its_limit_left_out(judged, monkeypatch):
    monkeypatch.setattr("harness.paxos.gate.unit_tests.LIMIT_SHARE_AFTER_TESTS", 1)
    _, result = judged(100, is_complete=True)
    assert "tests in" in result.sentence


MISTAKES = [one.bug for one in planted_mistakes.listed_mistakes(PACKAGE_ROOT)]
CHECKER = "harness/programs/consensus/checkers/votes.py"


@pytest.fixture
def judged_change(monkeypatch, tmp_path):
    """Returns the requests to the newer code, and the result."""
    monkeypatch.setattr(planted_mistakes, "LIST", PACKAGE_ROOT / planted_mistakes.LIST)
    monkeypatch.setattr(planted_mistakes, "why_no_virtual_time", lambda: None)
    monkeypatch.setattr(search, "_why_unavailable", lambda arm: None)

    def run(*paths, budget_s=None, misses=(), base_misses=()):
        head = Recorder(misses)
        changed = dict.fromkeys(paths, "")
        scope = scope_of(changed, tmp_path)
        head.close = lambda: None
        with ThreadPoolExecutor(4) as threads:
            session = Session(
                head, head, Recorder(base_misses), tmp_path, 1, budget_s or 100, head, threads, Moment.now(), 7
            )
            session.is_complete = not budget_s
            gate = judge._Gate(session, scope, GateResult("base", "head", 0, (), ()), tmp_path, changed)
            return head.requests, gate.run(judge.Options(Path(), session.budget_s, 1, keeps_evidence=False))

    return run


@pytest.mark.parametrize(
    "path", [CHECKER, "harness/programs/consensus/strategy/chains.py", "nemesis/scheduling/episodes/a.py"]
)
def test_change_to_the_search_of_a_consensus_gets_the_mistakes_and_no_run_of_the_built_in_paxos(path, judged_change):
    requests, result = judged_change(path)
    assert {type(request) for request in requests} == {FindMistake}
    assert [(request.bug, request.seed) for request in requests] == [(bug, 7) for bug in MISTAKES]
    assert (result.exit_code, result.skipped, result.comparisons) == (0, (), ())


@pytest.mark.parametrize("path", ["harness/programs/consensus/explaining/story.py", "reports/plots.py"])
def test_change_that_no_search_reaches_gets_no_mistakes(path, judged_change):
    requests, _ = judged_change(path)
    assert requests == []


def test_mistake_that_only_the_base_finds_fails_the_gate(judged_change):
    _, result = judged_change(CHECKER, misses=MISTAKES[-1:])
    (broken,) = result.broken
    assert (result.exit_code, broken.rule) == (1, planted_bugs.RULE)
    assert f"bug={MISTAKES[-1]}" in broken.sentence


def test_verdict_counts_the_mistakes_that_neither_revision_finds_or_that_had_no_time(judged_change):
    _, result = judged_change(CHECKER, misses=MISTAKES[:1], base_misses=MISTAKES[:1])
    assert (result.exit_code, result.skipped) == (0, ("1 planted mistake",))
    requests, result = judged_change(CHECKER, budget_s=1)
    assert len(requests) == judge.MIN_PLANTED_MISTAKES
    assert result.skipped == (f"{len(MISTAKES) - len(requests)} planted mistakes",)
