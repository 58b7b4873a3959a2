"""When a cost is worse, and what the page says about it."""

import re
from itertools import cycle
from random import Random

import pytest
from msgspec.structs import replace

from harness.regression import history
from harness.regression.change import Change
from harness.regression.page import WEEK_S, write_gate_page
from harness.regression.repository import Commit
from harness.regression.result import Broken, Comparison, GateResult, Reach
from harness.regression.samples import USUAL_PAIRS, Cost, Scenario
from harness.regression.text import junit_xml, lines, markdown
from harness.regression.units import change_between, written
from reports.pages.index import write_index

SYNCS = Cost("syncs", "", 0.05)


def measured(base, head, cost=SYNCS):
    """Add pairs for as long as the scenario asks for them."""
    scenario = Scenario("small", [cost], [cost.name])
    while not scenario.head or scenario.suspicion():
        scenario.base.append({cost.name: base()})
        scenario.head.append({cost.name: head()})
    (finding,) = scenario.findings()
    return finding, len(scenario.head)


def test_equal_costs_need_one_pair():
    finding, pairs = measured(lambda: {"flush": 3.0}, lambda: {"renamed": 3.0})
    assert (finding.decision, pairs) == ("same", 1)


def test_growth_is_confirmed_and_names_its_cause():
    finding, pairs = measured(lambda: {"flush": 3.0, "open": 1.0}, lambda: {"flush": 3.0, "open": 2.0})
    assert (finding.decision, pairs) == ("worse", 3)
    assert finding.causes == ("open: +1.00",)


@pytest.mark.parametrize(
    ("steady", "after", "decision"), [(True, 2, "worse"), (True, 1.2, "unknown"), (False, 2, "unknown")]
)
def test_one_pair_decides_only_an_obvious_growth_without_faults(steady, after, decision):
    costs = [replace(SYNCS, is_mean=True)]
    scenario = Scenario("small", costs, steady=steady, base=[{"syncs": {"": 1.0}}], head=[{"syncs": {"": after}}])
    assert scenario.findings()[0].decision == decision


def test_huge_growth_is_confirmed_although_its_size_varies():
    leaks = iter([10.0, 400.0, 30.0])
    finding, pairs = measured(lambda: {"": 1.0}, lambda: {"": next(leaks)})
    assert (finding.decision, pairs) == ("worse", 3)


def test_accepted_cost_needs_no_confirmation():
    scenario = Scenario("small", [SYNCS], base=[{"syncs": {"": 1.0}}], head=[{"syncs": {"": 2.0}}])
    assert scenario.suspicion(["latency"]) > 0
    assert scenario.suspicion(["(small)"]) == 0


def test_growth_within_the_tolerance_or_the_slack_passes():
    assert measured(lambda: {"": 100.0}, lambda: {"": 104.0})[0].decision == "same"
    assert measured(dict, lambda: {"": 9.0}, replace(SYNCS, slack=10))[0].decision == "same"
    assert measured(dict, lambda: {"": 11.0}, replace(SYNCS, slack=10))[0].decision == "worse"


@pytest.mark.slow
def test_noise_far_above_the_tolerance_is_no_regression():
    random = Random(1)

    def noisy():
        return {"": random.lognormvariate(0, 0.3)}

    findings = [measured(noisy, noisy)[0] for _ in range(300)]
    assert sum(result_of(finding).exit_code != 0 for finding in findings) <= 1
    assert all(one.head_value <= 1.05 * one.base_value for one in findings if one.decision == "same")


@pytest.mark.slow
@pytest.mark.parametrize(("slowdown", "exit_code", "at_least"), [(1, 0, 200), (2.5, 4, 150)])
def test_bursts_of_load_neither_fail_a_change_nor_hide_a_slow_one(slowdown, exit_code, at_least):
    random = Random(3)
    latency = Cost("latency", "ns", 0.5, exact=False)
    exit_codes = []
    for _ in range(200):
        # The burst hits the head's first runs, and stalls hit either side.
        burst = iter([random.uniform(1.7, 10)] * random.randrange(6))

        def base():
            return {"": random.uniform(1, 1.1) * (random.uniform(1, 5) if random.random() < 0.1 else 1)}

        def head(burst=burst):
            return {"": slowdown * next(burst, 1) * base()[""]}

        finding, _ = measured(base, head, latency)
        exit_codes.append(result_of(finding).exit_code)
    assert exit_codes.count(exit_code) >= at_least


def test_slow_run_in_real_time_is_a_suspect_but_fails_nothing():
    scenario = Scenario("real", [replace(SYNCS, exact=False)], base=[{"syncs": {"": 1.0}}], head=[{"syncs": {"": 9.0}}])
    result = result_of(*scenario.findings())
    assert scenario.suspicion() > 0
    assert result.exit_code == 0
    assert "undecided" in result.sentence


def result_of(finding):
    return GateResult("base", "head", 9, (), (Comparison("costs", True, "pair of runs", (finding,)),))


@pytest.mark.parametrize("period", [3, 100])
def test_stall_that_only_the_head_has_gets_more_seeds_and_does_not_pass(period):
    latencies = cycle([5000.0] + [100.0] * (period - 1))
    finding, pairs = measured(lambda: {"": 100.0}, lambda: {"": next(latencies)})
    assert pairs > USUAL_PAIRS
    assert result_of(finding).exit_code == {3: 4, 100: 3}[period]


def test_growth_within_the_noise_of_the_base_passes_as_undecided():
    before = cycle([50.0, 100.0, 150.0])
    after = cycle([180.0, 60.0, 120.0])
    finding, pairs = measured(lambda: {"": next(before)}, lambda: {"": next(after)})
    result = result_of(finding)
    assert (finding.decision, pairs, result.exit_code) == ("unknown", USUAL_PAIRS, 0)
    assert "undecided" in result.sentence
    assert "<error" not in junit_xml(result)


def test_percentage_agrees_with_the_values_as_written():
    random = Random(2)
    for _ in range(300):
        before = 10 ** random.uniform(-2, 6)
        after = before * random.uniform(0.9, 1.1)
        shown_before, shown_after = (float(written(value, "").replace(",", "")) for value in (before, after))
        percent = float(change_between(before, after).removesuffix(" %"))
        assert percent == pytest.approx(100 * (shown_after / shown_before - 1), abs=0.051)


def judged(number, day, before, after):
    """The result for commit ``number``, whose base is the commit of the day before."""
    base = Commit(str(number - 1) * 40, "Earlier", (day - 1) * WEEK_S // 7)
    head = Commit(str(number) * 40, "<script>alert(1)</script>", day * WEEK_S // 7)
    finding, _ = measured(lambda: {"Log.flush in log.py": before}, lambda: {"Log.flush in log.py": after})
    comparison = Comparison("costs", True, "pair of runs", (finding,))
    change = Change(head, True, False, base, "the previous commit")
    return GateResult(base.short, head.short, 9, (), (comparison,), change=change, reach=Reach(9, 9, 1, 1, ()))


def page_after(results, store):
    directory = store / "gate"
    directory.mkdir(exist_ok=True)
    for result in results:
        history.add(directory, history.entries_of(result, "paxos"))
    return write_gate_page(directory, results[-1], history.read(directory, "paxos")).read_text()


def test_regression_fails_unless_it_is_accepted():
    result = judged(2, 2, 3.0, 6.0)
    assert result.exit_code == replace(result, accepted=("latency",)).exit_code == 4
    for text in ("\n".join(lines(result)), markdown(result), junit_xml(result)):
        assert "Log.flush in log.py" in text
    accepted = replace(result, accepted=("Syncs",))
    assert accepted.exit_code == 0
    assert "<failure" not in junit_xml(accepted)


@pytest.mark.slow
def test_page_shows_a_creep_that_no_single_commit_fails_for(tmp_path):
    results = [judged(2, 2, 1.0, 1.0), judged(3, 9, 1.0, 1.04), judged(4, 10, 1.04, 1.08)]
    assert {result.exit_code for result in results} == {0}
    page = page_after(results, tmp_path)
    assert "Since <code>22222222</code>" in page
    assert re.search(r"1\.00 → <b>1\.08</b>, \+8\.0 % <span[^>]*>worse", page)
    assert page.count("<circle") == 4
    assert "<script>alert" not in page
    assert 'href="gate/report.html"' in write_index(tmp_path).read_text()


def test_page_links_earlier_failures_and_survives_a_damaged_history(tmp_path):
    run = tmp_path / "gate" / "20260101T000000-7"
    run.mkdir(parents=True)
    (run / "report.html").write_text("")
    (tmp_path / "gate" / history.FILE).write_bytes(b"<<<<<<< \xff\n")
    failed = replace(judged(2, 2, 1.0, 1.0), broken=(Broken("seed 7", "agreement/two", "Two.", str(run)),))
    unaffected = replace(judged(3, 3, 1.0, 1.0), comparisons=(), reach=None, unaffected=True)
    page = page_after([failed, unaffected], tmp_path)
    assert f'href="{run.name}/report.html"' in page
    assert page.count("<circle") == 2
