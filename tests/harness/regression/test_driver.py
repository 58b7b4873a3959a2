"""Which measurements the gate asks for, on fake revisions."""

import pytest

from harness.record.figures import Figures
from harness.regression.decision import RECOVERY
from harness.regression.driver import RecoveryRounds, confirm_costs, cost_comparisons
from harness.regression.samples import Cost, Scenario

SYNCS = Cost("syncs", "", 0.05)
ROUNDS = (range(12), range(18), range(24))


class FakeCosts:
    """The base makes one sync in every scenario. ``syncs`` has those of the head: in the first pair, and later."""

    def __init__(self, *, with_faults=(), failing=(), **syncs):
        self.asked = []
        self._syncs = syncs
        self._failing = failing
        self._scenarios = [Scenario(name, [SYNCS], steady=name not in with_faults) for name in syncs]
        for scenario in self._scenarios:
            self._add_pair(scenario)

    def _add_pair(self, scenario):
        first, later = self._syncs[scenario.name]
        scenario.base.append({"syncs": {"": 1.0}})
        scenario.head.append({"syncs": {"": later if scenario.head else first}})

    def _add_pairs(self, scenario, seeds):
        assert (scenario.name, seeds) not in self.asked
        self.asked.append((scenario.name, seeds))
        if scenario.name in self._failing:
            return False
        for _ in seeds:
            self._add_pair(scenario)
        return True

    def decisions(self, accepted=()):
        confirm_costs(self._scenarios, self._add_pairs, 100, accepted)
        (comparison,) = cost_comparisons(self._scenarios)
        return [finding.decision for finding in comparison.findings]


def test_only_suspects_are_measured_again_and_with_new_seeds():
    costs = FakeCosts(equal=(1, 1), outlier=(1.2, 1))
    assert costs.decisions() == ["same", "same"]
    assert costs.asked == [("outlier", [102, 103]), ("outlier", [104, 105])]


def test_first_clear_suspect_without_faults_is_confirmed_and_ends_the_measuring():
    costs = FakeCosts(faulty=(2, 2), slight=(1.1, 1.1), clear=(1.3, 1.3), larger=(2, 2), with_faults=["faulty"])
    assert costs.decisions() == ["unknown", "unknown", "worse", "unknown"]


def test_accepted_regression_does_not_hide_another():
    costs = FakeCosts(accepted=(2, 2), other=(2, 2))
    assert costs.decisions() == ["worse", "unknown"]
    assert costs.decisions(accepted=["(accepted)"]) == ["worse", "worse"]


def test_suspect_that_cannot_be_measured_again_stays_undecided():
    assert FakeCosts(broken=(2, 2), other=(2, 2), failing=["broken"]).decisions() == ["unknown", "worse"]


class FakePlans:
    """The head's recovery time is the base's times each of ``ratios`` in turn. None makes the plan fail."""

    def __init__(self, *ratios, budget=100, **options):
        self.ran = []
        self._ratios = ratios
        self._budget = budget
        self.rounds = RecoveryRounds(self._run_plans)
        self.rounds.run(ROUNDS, **options)

    def _run_plans(self, numbers, at_least):
        for number in numbers[: max(at_least, self._budget - len(self.ran))]:
            self.ran.append(number)
            ratio = self._ratios[number % len(self._ratios)]
            yield number, ratio and (recovering_in(10**9), recovering_in(int(ratio * 10**9)))

    @property
    def recovery(self):
        return next(finding for finding in self.rounds.comparison.findings if finding.metric == RECOVERY)


def recovering_in(recovery_ns):
    return Figures(1, recovery_ns, 1, 0, 1000, 1, 0, 0, 100, 90)


@pytest.mark.parametrize(("ratio", "decision"), [(1, "same"), (2, "worse")])
def test_clear_result_needs_one_round(ratio, decision):
    plans = FakePlans(ratio, eager=True)
    assert (plans.recovery.decision, plans.ran) == (decision, list(range(12)))


@pytest.mark.parametrize(("enough", "within_noise"), [(25, True), (24, False)])
def test_undecided_metric_gets_every_plan_and_is_noise_only_with_too_few(enough, within_noise):
    plans = FakePlans(0.25, 4, enough=enough)
    assert plans.ran == list(range(24))
    assert (plans.recovery.decision, plans.recovery.within_noise) == ("unknown", within_noise)
    assert plans.rounds.first_round.notes == ("0 of 12 plans ran exactly as in the base",)


def test_budget_stops_an_undecided_metric_after_the_minimum():
    plans = FakePlans(0.25, 4, budget=0, at_least=6)
    assert (plans.ran, plans.rounds.first_round) == (list(range(6)), None)


@pytest.mark.parametrize(("eager", "runs"), [(False, 12), (True, 24)])
def test_eager_rounds_exceed_the_budget_for_a_metric_that_looks_worse(eager, runs):
    plans = FakePlans(1.0, 1.12, budget=12, eager=eager)
    assert (plans.recovery.decision, len(plans.ran)) == ("same", runs)


def test_failed_plans_are_left_out_and_not_run_again():
    plans = FakePlans(0.25, 4, None)
    assert (plans.ran, len(plans.rounds.pairs), plans.rounds.first_round) == (list(range(24)), 16, None)
    assert FakePlans(None).rounds.comparison is None
