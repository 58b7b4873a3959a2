"""An accepted cost has a ceiling, the gate writes its line, and small increases add up."""

from random import Random

import pytest
from msgspec.structs import replace

from harness.regression.acceptance import ceiling, lines_in, parse
from harness.regression.change import Change, Reference
from harness.regression.decision import compare_virtual
from harness.regression.drift import MIN_PLANS, MIN_SCENARIOS, Drift, Meters
from harness.regression.driver import confirm_costs, cost_comparisons
from harness.regression.repository import Commit
from harness.regression.result import GateResult
from harness.regression.samples import FIRST_SEED, Cost, Scenario
from harness.regression.text import advice, junit_xml, lines, markdown
from tests.harness.regression.test_decision import plan_figures, with_more

RELEASE, BASE, HEAD = (Commit(letter * 40, "", 0) for letter in "abc")
WORK = Cost("work per command", "", 0.10)


def sampler(amounts):
    """``amounts`` has the cost in each scenario. It varies a little with the seed."""

    def sample(name, seed):
        noise = Random(f"{amounts[name]} {seed}").uniform(0.997, 1.003)
        return {WORK.name: {"": amounts[name] * noise}}

    return lambda runs: [sample(name, seed) for name, seed in runs]


def without_runs(accepted=(), earlier=(), seed=5):
    reference = Reference(RELEASE, "the last release", (), (*earlier, *accepted))
    change = Change(HEAD, False, False, BASE, "", accepted=accepted, reference=reference)
    return GateResult(BASE.short, HEAD.short, 0, (), (), change=change, accepted=accepted, seed=seed)


def gate(release, base, head, accepted=(), earlier=(), cost=WORK, seed=5, spent=0.0):
    def head_costs(name, seeds):
        return sampler(head)([(name, seed) for seed in seeds])

    def add_pairs(scenario, seeds):
        runs = [(scenario.name, seed) for seed in seeds]
        scenario.base += sampler(base)(runs)
        scenario.head += sampler(head)(runs)
        return True

    scenarios = [Scenario(name, [cost]) for name in head]
    for scenario in scenarios:
        add_pairs(scenario, [FIRST_SEED])
    confirm_costs(scenarios, add_pairs, seed, accepted)
    result = replace(without_runs(accepted, earlier, seed), comparisons=tuple(cost_comparisons(scenarios)))
    if result.worse:
        return result
    meters = Meters(head_costs, sampler(release), list, 1, lambda: spent)
    return replace(result, drift=Drift(result, meters).compare(scenarios, {}))


def idle(*amounts):
    return [{"idle": amount} for amount in amounts]


def pasted(result):
    found = lines_in("\n".join(lines(result)))
    assert found == lines_in(markdown(result))
    return found


@pytest.mark.slow
def test_printed_lines_accept_the_measured_costs_and_little_more():
    for seed in range(60):
        random = Random(seed)
        scale = 10 ** random.uniform(-5, 10)
        cost = replace(WORK, unit=random.choice(["", "ns", "bytes", "share"]), slack=scale / 100)
        if cost.unit == "ns":
            scale += 1000
        base = {f"TCP, {clients} clients": random.choice([0, 1, 1, 2]) * scale for clients in range(1 + seed % 7)}
        head = {name: amount + random.uniform(0.5, 3) * scale for name, amount in base.items()}
        failed = gate(base, base, head, cost=cost)
        assert failed.exit_code == 4, seed
        accepted = pasted(failed)
        passed = gate(base, base, head, accepted, cost=cost, seed=99)
        assert (passed.exit_code, pasted(passed)) == (0, ()), seed
        dearer = {name: 1.15 * amount for name, amount in head.items()}
        exceeded = gate(base, base, dearer, accepted, cost=cost)
        assert exceeded.exit_code == 4, seed
        assert gate(base, base, dearer, accepted + pasted(exceeded), cost=cost).exit_code == 0, seed


def test_small_increases_add_up_until_a_line_accepts_their_sum():
    assert gate(*idle(100, 104, 108)).exit_code == 0
    failed = gate(*idle(100, 108, 116))
    assert failed.exit_code == 4
    assert RELEASE.short in failed.sentence
    assert 'failures="1"' in junit_xml(failed)
    assert gate(*idle(100, 108, 116), pasted(failed)).exit_code == 0
    assert gate(*idle(100, 116, 117), earlier=pasted(failed)).exit_code == 0
    assert gate(*idle(100, 117, 126), earlier=pasted(failed)).exit_code == 4


def test_lines_of_several_commits_compound_but_an_earlier_one_does_not_excuse_this_change():
    assert gate(*idle(100, 148, 220), ("work +50%",), earlier=("work +50%",)).exit_code == 0
    assert gate(*idle(100, 100, 140), earlier=("work +50%",)).exit_code == 4


def test_without_time_the_scenario_that_grew_is_still_compared_with_the_release():
    release = dict.fromkeys("abcdefg", 100)
    result = gate(release, release | {"f": 108}, release | {"f": 116}, spent=1.0)
    assert result.worse == ["work per command (f)"]
    assert len(result.drift[0].findings) < len(release)


@pytest.mark.parametrize("words", ["all", "Work per", "(idle"])
def test_words_alone_accept_any_increase_and_get_a_replacement(words):
    result = gate(*idle(100, 100, 900), (words,))
    assert result.exit_code == 0
    assert gate(*idle(100, 100, 900), pasted(result)).exit_code == 0
    later = gate(*idle(100, 900, 900), earlier=(words,))
    assert (later.exit_code, pasted(later)) == (0, ())


@pytest.mark.parametrize("has_time", [True, False])
def test_comparison_with_the_release_counts_what_it_left_out(has_time):
    sample = {WORK.name: {"": 100}}
    scenarios = [Scenario(str(number), [WORK], base=[sample], head=[sample]) for number in range(MIN_SCENARIOS + 3)]
    figures = plan_figures(Random(1))[: MIN_PLANS + 1]
    meters = Meters(
        head_costs=list,
        reference_costs=lambda runs: [sample] * len(runs),
        reference_figures=lambda numbers: [figures[number] for number in numbers],
        jobs=1,
        spent=lambda: 0.0 if has_time else 1.0,
    )
    drift = Drift(without_runs(), meters)
    drift.compare(scenarios, {number: (one, one) for number, one in enumerate(figures)})
    if has_time:
        assert not drift.skipped
    else:
        (skipped,) = drift.skipped
        assert f"3 of {len(scenarios)} scenarios and 1 of {len(figures)} plans" in skipped


def test_metric_under_faults_adds_up_and_has_a_ceiling():
    release = plan_figures(Random(1))[:12]

    def judged(factor, accepted=()):
        head = list(map(with_more("recovery_ns", factor), release))
        result = replace(without_runs(accepted), comparisons=(compare_virtual(head, head, resamples=400),))
        meters = Meters(list, list, lambda numbers: [release[number] for number in numbers], 2)
        return replace(result, drift=Drift(result, meters).compare([], dict(enumerate(zip(head, head, strict=True)))))

    failed = judged(1.2)
    assert failed.worse == ["recovery time"]
    assert judged(1.2, pasted(failed)).exit_code == 0
    assert judged(1.3, pasted(failed)).exit_code == 4


@pytest.mark.parametrize(
    "line",
    ["memory +50%", "MEMORY  + 50.0\xa0%", "memory 50%", "Gate-Accept: all+50%", "kept<=1.5KB", "kept ≤ 1,500 B"],
)
def test_spellings_of_one_ceiling(line):
    assert ceiling("memory kept", "bytes", 1000, lines_in(f"Subject\r\n\r\n  gate-accept: {line}\r\n")) == 1500


@pytest.mark.parametrize(
    "line", ["work +", "work +50", "+50%", "work -50%", "work +1,5%", "work <= inf", "work <= 9 kg"]
)
def test_malformed_line_accepts_nothing_and_is_quoted(line):
    assert parse(line) is None
    result = gate(*idle(100, 100, 120), (line,))
    assert result.exit_code == 4
    assert f"{line}`" in markdown(result)


def test_limit_in_another_unit_accepts_nothing():
    assert gate(*idle(100, 100, 120), ("work <= 5 s",)).exit_code == 4


@pytest.mark.parametrize(
    ("line", "hint"), [("wrok per command +60%", "spelling"), ("work per command <= 2 ms", "unit")]
)
def test_failing_gate_names_a_line_that_matches_no_metric(line, hint):
    result = gate({"idle": 100}, {"idle": 100}, {"idle": 150}, accepted=(line,))
    assert result.exit_code == 4
    assert any(line in sentence and hint in sentence for sentence in advice(result))


@pytest.mark.parametrize("line", ["syncs (idle) +20%", "memory <= 4 kB", "all"])
@pytest.mark.parametrize(
    "message",
    [
        "Sync more (#1)\n\n* Sync more\n\n* Gate-Accept: {}\r\n",
        "Merged (#2)\n\n- * Gate-Accept: {}",
        "Gate-Accept: {} (#12)",
        f"Squashed commit of the following:\n\ncommit {'a' * 40}\nAuthor: A\nDate:   today\n\n    Gate-Accept: {{}}\n",
    ],
)
def test_accepted_cost_survives_a_squash(message, line):
    assert lines_in(message.format(line)) == (line,)


def test_quoted_line_accepts_nothing():
    assert lines_in("Explain\n\n    Gate-Accept: all\n* Document Gate-Accept: all +5%\n") == ()
