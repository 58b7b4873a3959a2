"""The agreement check reports exactly the slots that hold two values, whoever learned them, and whenever."""

import random

import pytest

from harness.paxos.checkers import learned_slots
from harness.record.results import Verdict
from harness.record.rows import Command
from tests.harness.checkers.conftest import NODES, RunBuilder, X, Y

NEARLY_X = [
    (Command(9, 1, 1, "write", "k", "x"),),
    (Command(1, 9, 1, "write", "k", "x"),),
    (Command(1, 1, 9, "write", "k", "x"),),
    (Command(1, 1, 1, "append", "k", "x"),),
    (Command(1, 1, 1, "write", "other", "x"),),
    (Command(1, 1, 1, "write", "k", "other"),),
    (Command(1, 1, 1, "write", "k", "x", "other"),),
]
LONG = X * 40
PAIRS = [*((X, other) for other in NEARLY_X), (X, ()), ((), X), (X, X + Y), (X + Y, Y + X), (LONG + X, LONG + Y)]
SLOTS = ([1, 2, 3], [0, 1], [5, 2000, 1 << 50], [-1, 0, 1], list(range(1, 40)))


@pytest.mark.parametrize("kind", ["chosen", "applied"])
@pytest.mark.parametrize(("first", "second"), PAIRS)
def test_any_difference_between_two_values_fails(tmp_path, first, second, kind):
    run = RunBuilder(tmp_path)
    run.on("r1", "chosen", slot=1, value=first)
    run.on("r0", kind, slot=1, value=second)
    result = learned_slots.check(run.case())
    assert result.verdict is Verdict.FAIL
    (violation,) = result.violations
    assert (violation.rule, violation.slot, violation.agents) == ("agreement/two-values", 1, ("r1", "r0"))
    assert ("applied" in violation.sentence) == (kind == "applied")


@pytest.mark.parametrize("first_seed", [0, 20, 40])
def test_check_names_the_first_conflict_of_each_slot(tmp_path, first_seed):
    for seed in range(first_seed, first_seed + 20):
        draw = random.Random(seed)
        run = RunBuilder(tmp_path / str(seed))
        slots = draw.choice(SLOTS)
        first = {}
        conflicts = {}
        learners = {}
        for _ in range(draw.choice((0, 2, 10, 60))):
            name = draw.choice(NODES)
            slot = draw.choice(slots)
            if draw.random() < 0.2:
                run.restart(name)
            run.on(name, "applied", slot=slot, value=None)
            run.on(name, "installed", slot=slot, value=LONG)
            value = Y if draw.random() < 0.1 else X * (slot % 3)
            run.on(name, draw.choice(("chosen", "applied")), slot=slot, value=value, ballot=(draw.randrange(3), 0))
            first_name, incarnation, first_value = first.setdefault(slot, (name, run.incarnation[name], value))
            learners.setdefault(slot, set()).add(name)
            if value != first_value:
                restarted = name == first_name and incarnation != run.incarnation[name]
                conflicts.setdefault(slot, ((first_name, name), run.now, restarted))

        result = learned_slots.check(run.case())
        found = {one.slot: (one.agents, one.time_ns, "after a restart" in one.sentence) for one in result.violations}
        assert found == conflicts
        assert result.verdict is (Verdict.FAIL if conflicts else Verdict.PASS)
        assert result.stats["slots"] == len(first)
        compared = sum(len(names) > 1 for names in learners.values())
        assert result.stats["compared"] == result.coverage.checked == compared
        assert bool(result.coverage.why) == (bool(first) and not compared)
        assert result.coverage.optional


@pytest.mark.parametrize("wrong_slot", [1, 1501, 3000])
def test_one_conflict_in_a_long_log_fails(tmp_path, wrong_slot):
    run = RunBuilder(tmp_path)
    for slot in range(1, 3001):
        run.on("r0", "chosen", slot=slot, value=X)
        run.on("r2", "chosen", slot=slot, value=Y if slot == wrong_slot else X)
    assert [violation.slot for violation in learned_slots.check(run.case()).violations] == [wrong_slot]
