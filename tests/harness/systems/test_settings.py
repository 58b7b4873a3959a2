"""Settings that vary between generated plans."""

import pickle

import pytest

from harness import Between, OneOf, UserError
from harness.runs.system_plan import PlanOptions, plan_for
from harness.systems.loading.from_plan import system_of
from harness.systems.settings import drawn_settings
from nemesis.plan import Plan, SystemUsed


def settings(seed, *fixed):
    return plan_for(PlanOptions("etcd", fixed, seed=seed)).system.settings


@pytest.mark.slow
def test_generated_plans_store_their_settings_and_the_set_option_overrides_one():
    drawn = [settings(seed) for seed in range(8)]
    assert len({one["snapshot_count"] for one in drawn}) > 4 and "reads" not in drawn[0]
    assert [settings(seed, "snapshot_count=7") for seed in range(8)] == [one | {"snapshot_count": "7"} for one in drawn]


def test_setting_missing_from_the_plan_gets_its_default():
    system = system_of(Plan(system=SystemUsed("etcd")))
    assert (system.setting("snapshot_count"), system.setting("padding")) == ("100000", "0")


def test_every_value_of_a_range_or_choice_is_generated():
    declared = pickle.loads(pickle.dumps({"size": Between(0, 4), "mode": OneOf("a", 2)}))
    drawn = [drawn_settings(declared, seed) for seed in range(100)]
    assert {one["size"] for one in drawn} == set("01234") and {one["mode"] for one in drawn} == {"a", "2"}


def test_lowest_value_of_a_wide_range_is_generated_often():
    drawn = [drawn_settings({"batch": Between(10, 100_000)}, seed)["batch"] for seed in range(200)]
    assert 30 < drawn.count("10") < 80


def test_invalid_settings_are_refused():
    with pytest.raises(UserError, match="whole number"):
        settings(1, "snapshot_count=many")
    with pytest.raises(ValueError, match="lowest <= highest"):
        Between(5, 1)
