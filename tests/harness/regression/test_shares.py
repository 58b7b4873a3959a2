"""The search's time goes to the arms that execute the change."""

import pytest

from harness.regression.changed_lines import Line
from harness.regression.shares import Tally, shares_of

PROTOCOL = Line("protocol.py", 1, "vote")
SOCKETS = Line("sockets.py", 1, "close")


def shares(lines, simulated, real):
    """The simulator has made 100 runs and the real arm 4, each of which has executed the lines with these indexes."""
    arms = {"simulator": Tally(9, lambda path: path != SOCKETS.path), "real": Tally(1, lambda _: True)}
    for name, tries, executed in (("simulator", 100, simulated), ("real", 4, real)):
        for _ in range(tries):
            arms[name].record(executed)
    result = shares_of(arms, lines)
    assert sum(result.values()) == pytest.approx(1)
    return result


def test_line_that_all_arms_execute_leaves_the_usual_shares():
    assert shares([PROTOCOL], [0], [0])["real"] == pytest.approx(0.1)


def test_line_that_only_a_small_arm_executes_gives_it_most_of_the_time():
    assert 0.8 < shares([PROTOCOL], [], [0])["real"] < 1


def test_one_rare_line_outweighs_several_common_ones():
    assert shares([*[PROTOCOL] * 10, SOCKETS], range(10), range(11))["real"] > 0.6


def test_missed_line_favours_the_arms_that_use_its_file():
    assert shares([PROTOCOL, SOCKETS], [0], [0])["real"] > 0.25
