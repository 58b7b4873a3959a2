"""The order in which scenarios are measured."""

from random import Random

from harness.regression.changed_lines import Line
from harness.regression.ranking import claims_of

LINES = [Line("log.py", number, "append") for number in range(6)]


def test_only_scenario_for_a_line_comes_first_and_those_without_any_last():
    random = Random(1)
    for _ in range(50):
        executed = {f"usual {number}": {0, 1, 2} for number in range(random.randint(4, 20))}
        executed |= {"rare": {5}, "unrelated": set()}
        names = random.sample([*executed, "not probed"], len(executed) + 1)
        first, *middle, last = claims_of(names, executed, LINES)
        assert (first, last) == ("rare", "unrelated")
        assert middle == [name for name in names if name in middle]


def test_each_part_of_a_change_is_measured_before_one_is_repeated():
    executed = {"a": {0}, "b": {0}, "c": {1}, "d": {1}}
    assert list(claims_of(list(executed), executed, LINES)) == ["a", "c", "b", "d"]
