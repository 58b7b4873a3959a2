"""The gate says what a change has survived, searches on while that is little, and does not pass a lost situation."""

import json
from pathlib import Path

import msgspec
import pytest

from harness.backends.probe.abilities import why_no_virtual_time
from harness.commands.cli import main
from harness.record import situations
from harness.regression import text
from harness.regression.result import GateResult, Reach
from harness.regression.survival import OFTEN, RARE, Reached, survived
from harness.regression.system.build import BASE_SHARE
from harness.regression.system.search import Order, Searched, _Budget
from tests.harness.regression import standby
from tests.harness.regression.repositories import commit, new_repository

FIRST, SECOND, *_ = situations.MISTAKES
((IN_WORDS, _),) = situations.situation_lines({FIRST: 0})


def reached(times, runs_with=3, others=None):
    counts = {FIRST: times, SECOND: 50} if others is None else others
    return Reached(4, counts, dict.fromkeys(counts, runs_with))


def result_of(base, head, accepted=()):
    counted = survived(base, head, "Search for longer.")
    return GateResult("old", "new", 9, (), (), survived=counted, accepted=accepted)


@pytest.mark.parametrize(
    ("base", "head", "exit_code"),
    [
        (reached(OFTEN), reached(0), 3),
        (reached(OFTEN), reached(1), 0),
        (reached(OFTEN - 1), reached(0), 0),
        (reached(100, runs_with=1), reached(0), 0),
        (None, reached(0), 0),
        (reached(OFTEN), reached(0, others={situations.DURING_ABSENCE: 50}), 3),
        (reached(0, others={situations.COMPETING: 50}), reached(0, others={FIRST: 0, situations.COMPETING: 9}), 0),
    ],
    ids=["lost", "rarer", "rare in the base", "one lucky run", "no base", "votes no longer read", "votes newly read"],
)
def test_change_must_reach_what_the_base_reaches_often(base, head, exit_code):
    assert result_of(base, head).exit_code == exit_code


def test_lost_situation_is_named_and_can_be_accepted():
    lost = result_of(reached(OFTEN), reached(0))
    assert IN_WORDS in lost.sentence
    assert 'type="cannot tell"' in text.junit_xml(lost)
    assert any(f"Gate-Accept: {IN_WORDS}" in sentence for sentence in text.advice(lost))
    assert result_of(reached(OFTEN), reached(0), accepted=(IN_WORDS,)).exit_code == 0


@pytest.mark.parametrize(("base_runs", "is_advised"), [(5, False), (8, True)])
def test_lost_situation_after_a_short_search_asks_for_a_higher_budget(base_runs, is_advised):
    lost = result_of(msgspec.structs.replace(reached(OFTEN), runs=base_runs), reached(0))
    assert any("--budget" in sentence for sentence in text.advice(lost)) is is_advised


@pytest.mark.parametrize(("times", "is_rare"), [(8, True), (RARE - 1, True), (RARE, False)])
def test_pass_says_for_which_situations_the_budget_ended_too_early(times, is_rare):
    result = result_of(None, reached(times))
    assert result.exit_code == 0
    assert ("budget ended" in result.sentence) is is_rare
    assert msgspec.to_builtins(result)["survived"]["rare"] == ((IN_WORDS,) if is_rare else ())
    for output in (" ".join(text.lines(result)), text.markdown(result).replace("\\", "")):
        assert (f"{IN_WORDS} ({times})" in " ".join(output.split())) is is_rare


def test_counts_of_both_sides_are_on_the_screen_in_the_summary_and_in_json():
    result = result_of(reached(17), reached(23))
    for lines in (list(text.lines(result)), text.markdown(result).replace("|", "").splitlines()):
        assert [*IN_WORDS.split(), "17", "23"] in map(str.split, lines)
        assert any("Search for longer" in line for line in lines)
    (first, _) = msgspec.to_builtins(result)["survived"]["situations"]
    assert (first["base"], first["head"]) == (17, 23)


@pytest.mark.parametrize(
    ("counts", "spent_s", "goes_on"),
    [
        ({FIRST: RARE}, 400, True),
        ({FIRST: RARE}, 600, False),
        ({FIRST: RARE - 1}, 900, True),
        ({FIRST: 0}, 1000, False),
        ({}, 900, True),
    ],
)
def test_search_goes_on_within_its_budget_while_a_situation_is_rare(counts, spent_s, goes_on):
    budget = _Budget(Order(None, Path(), seed=0, jobs=1, budget_s=1000))
    budget.state.situation_counts.update(counts)
    budget.state.processor_s = spent_s
    assert (budget.search_left_s() > 0) is goes_on


@pytest.mark.slow
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")
@pytest.mark.parametrize(("times", "exit_code"), [(0, 3), (1, 0)], ids=["lost", "reached"])
def test_base_gets_its_whole_search_only_if_the_change_misses_a_situation(
    tmp_path, monkeypatch, capsys, times, exit_code
):
    """The base needs all of its share of the budget to reach the situation often."""
    whole_budget_s = 100

    def search_change(*_):
        reach = Reach(runs=4, runs_on_change=4, real_runs=0, lines=0, missed=())
        return Searched((), "", reach, reached(times), "", {}, [], "", {})

    def search_base(_build, _seed, budget_s, _max_runs):
        return reached(int(OFTEN * budget_s / (BASE_SHARE * whole_budget_s)))

    stages = "harness.regression.system.stages"
    monkeypatch.setattr(f"{stages}.search", search_change)
    monkeypatch.setattr(f"{stages}.Build.reached", search_base)
    monkeypatch.setattr(f"{stages}.Stages._compare_recovery", lambda *_: None)
    monkeypatch.setattr(f"{stages}.SCENARIOS", [])
    monkeypatch.setenv("TORTURE_PICTURES", "0")
    monkeypatch.chdir(tmp_path)
    commit(new_repository(tmp_path), standby.files())
    standby.write(tmp_path, timeout_s=0.51)
    options = f"--system standby.py --build true --base HEAD --budget {whole_budget_s}s --jobs 1 --json"
    with pytest.raises(SystemExit):
        main(["gate", *options.split()])
    result = json.loads(capsys.readouterr().out)
    first, _ = result["survived"]["situations"]
    assert result["exit_code"] == exit_code
    assert (first["base"] < OFTEN) is bool(times)


@pytest.mark.nightly
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")
@pytest.mark.parametrize("base", [("--build", "true", "--base", "HEAD"), ()], ids=["build", "baseline"])
def test_gate_passes_a_comment_and_fails_a_failover_that_is_twice_as_slow(tmp_path, monkeypatch, capsys, base):
    def gate(*words):
        with pytest.raises(SystemExit):
            main(["gate", "--system", "standby.py", "--jobs", "1", "--json", *words])
        result = json.loads(capsys.readouterr().out)
        assert "error" not in result, result["error"]
        return result

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("harness.regression.system_plans.PLANS", 8)
    commit(new_repository(tmp_path), standby.files(timeout_s=1))
    if not base:
        assert gate("--write-baseline", "--salts", "1")["exit_code"] == 0
    Path("agent.py").write_text(Path("agent.py").read_text() + "# The end.\n")
    # The baseline had a whole search, and one run need not reach what that has reached.
    passed = gate(*base, "--budget", "1ms") if base else gate()
    assert passed["exit_code"] == 0
    assert passed["survived"]["base_runs"] and passed["head_failovers"][0]["node"] == "n1"
    standby.write(tmp_path, timeout_s=2)
    slower = gate(*base, "--budget", "1ms")
    assert slower["exit_code"] == 4
    assert "recovery time (failover)" in slower["sentence"]
    if not base:
        file = Path("baselines/standby/metrics.json")
        released = {
            name: value
            for name, value in json.loads(file.read_text()).items()
            if name not in ("fit", "reached", "scope")
        }
        released["costs"] = {name: released["costs"][name] for name in ("steady load", "heavy load")}
        file.write_text(json.dumps(released))
        standby.write(tmp_path, timeout_s=1)
        with_old_baseline = gate("--budget", "1ms")
        assert with_old_baseline["exit_code"] == 0
        assert "write it again" in with_old_baseline["recovery_not_measured"]
