"""The released functions that shrink the plans of black-box systems by running each several times."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.record.results import CheckResult, Verdict, Violation
from harness.reproducing.recorded_runner import RecordedRunner
from harness.reproducing.runner import Attempt
from harness.search.shrink_by_trying import TryingShrinker, earlier, kinds_of
from nemesis.faults import Fault
from nemesis.plan import SECOND, Cluster, Plan, SystemUsed


def plan(*faults: Fault) -> Plan:
    return Plan(duration_ns=30 * SECOND, cluster=Cluster("system", 3), system=SystemUsed("etcd"), faults=faults)


def times(plan: Plan) -> list[float]:
    return [(fault.at_ns or 0) / SECOND for fault in plan.faults]


def test_remaining_faults_move_earlier_and_keep_their_overlaps() -> None:
    moved = earlier(
        plan(
            Fault("partition", at_ns=10 * SECOND, duration_ns=3 * SECOND),
            Fault("kill", at_ns=12 * SECOND, duration_ns=4 * SECOND),
            Fault("pause", at_ns=25 * SECOND, duration_ns=SECOND),
        )
    )
    assert times(moved) == [1, 3, 9]
    assert moved.duration_ns == 12 * SECOND


def test_plan_without_faults_is_shortened_to_two_seconds() -> None:
    assert earlier(plan()).duration_ns == 2 * SECOND


def test_plan_with_triggers_is_not_moved_earlier() -> None:
    waits = plan(Fault("power", "it", trigger="9th agent n1 appended"), Fault("kill", at_ns=9 * SECOND))
    assert earlier(waits) == waits


@pytest.mark.parametrize(
    ("rules", "kinds"),
    [
        (["durability/lost-write", "linearizability/chain-order"], {"lost or wrong data"}),
        (["recovery/no-progress"], {"no recovery"}),
        (["recovery/node-lost"], {"no recovery", "lost or wrong data"}),
        ([], set()),
    ],
)
def test_shrinker_classifies_an_unusable_disk_as_data_loss(rules: list[str], kinds: set[str]) -> None:
    checks = [CheckResult(rule.split("/")[0], Verdict.FAIL, "", (Violation(rule, ""),)) for rule in rules]
    assert kinds_of(SimpleNamespace(checks=checks)) == kinds


def test_shrinker_preserves_the_violation_selected_by_the_callers_filter(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stale, gone = Violation("durability/lost-write", "stale"), Violation("durability/lost-write", "gone")

    def two_bugs(self: RecordedRunner, plan: Plan, scratch: Path) -> Attempt:
        check = CheckResult("durability", Verdict.FAIL, "", (stale, gone) if plan.final_power_cut else (stale,))
        facts = {"started_ns": 0, "healed_ns": 0, "counts": {}, "environment": {}, "sentence": "", "not_tested": {}}
        facts |= {"warnings": None, "excused": (), "not_tried": (), "refused_calls": (), "scope": None}
        facts["violations"] = check.violations
        return self.read(
            SimpleNamespace(checks=[check], faults=(), verifications=(), verdict=Verdict.FAIL, **facts), tmp_path
        )

    monkeypatch.setattr(RecordedRunner, "attempt", two_bugs)
    assert not TryingShrinker(plan(), 20, tmp_path).shrink(None).plan.final_power_cut
    shrinker = TryingShrinker(plan(), 20, tmp_path, wanted=lambda results, _: results.checks[0].violations[1:])
    shrunk = shrinker.shrink(None)
    assert (shrunk.plan.final_power_cut, shrunk.sentence) == (True, "gone")
