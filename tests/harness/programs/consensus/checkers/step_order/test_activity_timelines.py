"""The timelines give the same answers as a scan of all rows."""

import math
import random
from itertools import combinations

import pytest

from harness.programs.consensus.checkers.step_order.activity_timelines import BEGINNING, NEVER, ROUNDING_NS
from harness.record.activity import Act
from harness.record.log_lines import LogLine
from nemesis.plan import MILLISECOND
from tests.harness.programs.consensus.checkers.step_order.scripted_activity import Scripted, timelines_of

ITEMS = ("receive", "2:receive", "send", "2:store", "vote", "2:vote", "wait", "2:sleep", "rest", "rest", "3", "7")
WAITING = (Act.WAIT, Act.SLEEP, Act.REST)


def random_run(seed):
    return Scripted(", ".join(["send", *random.Random(seed).choices(ITEMS, k=25)]))


@pytest.mark.parametrize("seed", range(5))
def test_search_for_acts_leaves_out_its_limits(seed):
    run = random_run(seed)
    process = run.timelines.thread_at(0).process
    for acts in combinations((Act.RECEIVE, Act.PRINT, Act.REST), 2):
        moments = [moment for moment, row in enumerate(run.rows) if row.act in acts]
        for limit in range(BEGINNING, len(run.rows)):
            assert process.first(acts, limit) == min((one for one in moments if one > limit), default=NEVER)
            assert process.last(acts, limit) == max((one for one in moments if one < limit), default=BEGINNING)
            assert process.has(acts, limit, limit + 2) == (limit + 1 in moments)


@pytest.mark.parametrize("seed", range(5))
def test_rest_lasts_until_the_process_does_something_or_ends(seed):
    run = random_run(seed)
    idle_times = run.timelines.idle_times(run.timelines.thread_at(0).process)
    rests_ns = {}
    for moment, row in enumerate(run.rows):
        if row.act == Act.REST:
            end = next(later for later in run.rows[moment:] if later.act not in WAITING)
            rests_ns[moment] = end.time_ns - row.time_ns

    def idle_ns(after, before):
        return sum(duration_ns for rest, duration_ns in rests_ns.items() if after <= rest < before)

    for after, before in combinations(range(len(run.rows)), 2):
        assert idle_times.between(after, before) == idle_ns(after, before)
        for limit_ns in (MILLISECOND, idle_ns(after, before)):
            longer = [rest for rest in rests_ns if idle_ns(rest, before) > limit_ns]
            assert idle_times.last_rest_with(limit_ns, before) == max(longer, default=BEGINNING)


def test_line_belongs_to_the_last_write_of_its_process():
    run = Scripted("receive, <vote, b1:vote, vote, send, >crash")
    pid = run.steps[0].line.pid
    assert {step: run.timelines.moment_of(step.line) for step in run.steps} == run.moments
    for time_ns, write in (
        (run.marked_ns["<"] - ROUNDING_NS - 1, None),
        (run.marked_ns["<"] - ROUNDING_NS, 1),
        (run.marked_ns[">"], 3),
    ):
        assert run.timelines.moment_of(LogLine(time_ns, "n1", "", pid=pid)) == write


def test_times_beyond_the_record_are_infinite():
    timelines = Scripted("receive").timelines
    assert (timelines.time_ns(BEGINNING), timelines.time_ns(NEVER)) == (-math.inf, math.inf)


@pytest.mark.parametrize(("rows", "is_complete"), [(0, False), (3, False), (4, True)])
def test_record_is_complete_once_every_process_has_ended(rows, is_complete):
    run = Scripted("receive, b1:receive, exit, b:crash")
    assert timelines_of(run.rows[:rows]).is_complete == is_complete


@pytest.mark.parametrize(
    ("script", "restart"),
    [
        ("wait, b1:wait, crash, b1:send", NEVER),
        ("wait, b1:wait, crash, c:crash, wait, d1:wait", 4),
        ("wait, crash, n2:, wait, n1:, wait, crash, wait", 3),
    ],
)
def test_restart_is_the_next_new_process_of_the_node_that_does_anything(script, restart):
    timelines = Scripted(script).timelines
    assert timelines.restart_after(timelines.thread_at(0).process) == restart
