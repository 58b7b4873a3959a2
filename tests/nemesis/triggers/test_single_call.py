"""The names of steps, and the triggers that aim at them."""

import random
import string
import uuid

import pytest
from msgspec.structs import replace

from nemesis.plan import Plan, PlanError, validate
from nemesis.triggers import TriggerError, Triggers, parse_trigger
from nemesis.triggers.file_names import FileNames, shape_of
from nemesis.triggers.single_call import FILE_WAYS, aimed, cell_of
from nemesis.triggers.sites import BEFORE, SiteWatcher, file_site, matches

SERIES = (
    lambda dice: f"db/{dice.randrange(10**6):06}.log",
    lambda dice: f"wal/{dice.getrandbits(64):016x}-{dice.randrange(99):016x}.wal",
    lambda dice: f"open-{dice.randrange(999)}",
    lambda dice: f"segment{dice.randrange(999)}",
    lambda dice: f"{dice.randrange(999)}",
    lambda dice: f"parts/{uuid.UUID(int=dice.getrandbits(128))}/data",
)


def fires(step, path):
    watcher = SiteWatcher()
    watcher.watch([f"before file:sync {step}"])
    return bool(watcher.file_call(0, [BEFORE], "sync", (path,)))


def after_saving(paths):
    names = FileNames()
    for path in paths:
        names.observe("write", path)
        names.observe("sync", path)
    return names


def test_a_step_fits_its_series_under_any_seed_and_no_other_file():
    dice = random.Random(1)
    for series in SERIES:
        paths = [series(dice) for _ in range(4)]
        (step,) = set(map(after_saving(paths).name, paths))
        for other in SERIES * 50:
            assert fires(step, other(dice)) == (other is series)
        assert not fires(step, "metadata1")


def test_any_path_fits_its_own_step():
    dice = random.Random(2)
    for _ in range(500):
        path = "x" + "".join(dice.choices("aZ09é#*-_./ \n\ufffd", k=dice.randrange(12)))
        trigger = parse_trigger(aimed(f"file:sync {shape_of(path)}", "eio-once").trigger)
        assert fires(trigger.kind.removeprefix("before file:sync "), path)


@pytest.mark.parametrize("stem", ["metadata", "log-"])
def test_use_decides_whether_numbered_files_are_one_step(stem):
    first, second, third = (f"{stem}{number}" for number in (1, 2, 3))
    side_by_side = after_saving([first, second] * 4)
    assert [side_by_side.name(first), side_by_side.name(second)] == [first, second]
    sealed_late = after_saving([first, first, second, first, second, third, second, third])
    assert {sealed_late.name(path) for path in (first, second, third)} == {f"{stem}#"}


@pytest.mark.parametrize("letters", [string.ascii_lowercase + string.digits + "_", string.ascii_lowercase])
@pytest.mark.parametrize("template", ["db/state.{}", "db/state_{}.new"])
def test_random_names_that_replace_one_file_are_one_step(letters, template):
    dice = random.Random(3)
    for _ in range(20):
        names = FileNames()
        paths = [template.format("".join(dice.choices(letters, k=8))) for _ in range(30)]
        for path in paths:
            names.observe("rename", path, "db/state")
        assert set(map(names.name, paths)) == {template.format("*")}
        assert names.name("db/state") == "db/state"


def test_a_learned_site_does_not_match_every_file():
    for path in ("metadata1", "17"):
        assert not matches(file_site("sync", (path,)), "file:sync open-7")


@pytest.mark.parametrize("way", FILE_WAYS)
def test_a_fault_gives_back_its_cell(way):
    fault = aimed("file:write my log/#", way, "role before", nth=3)
    assert cell_of(fault) == ("file:write my log/#", way)
    assert cell_of(replace(fault, after_ns=1)) is None


@pytest.mark.parametrize("text", ["before log:x", "before synced", "before growing file:sync x", "file:read x"])
def test_impossible_moments_are_refused(text):
    with pytest.raises(TriggerError, match="before"):
        parse_trigger(text)


def test_a_fault_for_one_call_needs_a_trigger_that_holds_it():
    fault = aimed("file:write x", "short-write", trigger="synced", duration_ns=1)
    with pytest.raises(PlanError, match="before divisible"):
        validate(Plan(faults=(fault,)))


def test_a_trigger_counts_only_the_nodes_of_its_role():
    triggers = Triggers({7: "2nd role db synced"}, {0: "n1", 1: "n2"}, {0: "web", 1: "db"})
    assert [triggers.observe(node, "replica", "synced", 0) for node in (0, 1, 0, 1)] == [[], [], [], [7]]
