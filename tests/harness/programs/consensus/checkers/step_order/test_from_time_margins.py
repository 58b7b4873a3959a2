"""What the lines prove if no activity was recorded. Each may then be 50 ms of running time apart from its step."""

import math
import random

import pytest

from harness.programs.consensus.checkers.printed_record import record_of
from harness.programs.consensus.checkers.step_order.best_evidence import uncertainty_in
from harness.programs.consensus.checkers.step_order.from_time_margins import REAL_MARGIN_NS, VIRTUAL_MARGIN_NS
from harness.programs.consensus.checkers.step_order.uncertainty import Cause, Gap
from harness.record import activity
from harness.record.file_operations import FileOperation, write_file_operations
from harness.record.rows import FaultEvent
from nemesis.plan import MILLISECOND, SECOND
from nemesis.targets.child_processes import HIT
from tests.harness.programs.consensus.checkers.test_checks import NODES, VOTES, Record, ns
from tests.harness.programs.consensus.checkers.test_step_order import ObservedRecord


@pytest.fixture
def record(tmp_path):
    record = Record(tmp_path)
    record.declared |= VOTES
    return record


def read(record):
    case = record.case()
    steps = record_of(case).steps("promised")
    return uncertainty_in(case, {node: node for node in NODES}, steps), steps


def store(record, *times_s, node="n1"):
    (record.directory / "trace").mkdir()
    write_file_operations(record.directory, [FileOperation(ns(at_s), node, "write", ("log",)) for at_s in times_s])


@pytest.mark.parametrize("seed", range(6))
def test_margin_counts_only_the_time_in_which_the_node_has_run(record, seed):
    rng = random.Random(seed)
    held_ms = set()
    for kind, node in [("pause", "n1"), ("slow_sync", "n1"), ("pause", "n2"), ("delay", "n1"), ("kill", "n1")] * 2:
        begin_ms = 1000 + 10 * rng.randrange(20)
        end_ms = begin_ms + 10 * rng.randint(1, 3)
        record.fault(kind, node, begin_ms / 1000, end_ms / 1000)
        if node == "n1" and kind in ("pause", "slow_sync"):
            held_ms.update(range(begin_ms, end_ms))
    for at_ms in range(1000, 1300, 10):
        record.log(at_ms / 1000, "promised 1")
    uncertainty, steps = read(record)
    for step in steps:
        running_ms = [at_ms for at_ms in range(800, step.time_ns // MILLISECOND) if at_ms not in held_ms]
        before_margin_ms = running_ms[-VIRTUAL_MARGIN_NS // MILLISECOND - 1]
        assert uncertainty.earliest_ns(step) == (before_margin_ms + 1) * MILLISECOND


@pytest.mark.parametrize(
    ("stores_s", "restarts", "second_s", "incarnation", "is_in_order"),
    [
        ([0.5], False, 1.05, 1, False),
        ([0.5], False, 1.051, 1, True),
        ([0.5], False, 1.01, 2, True),
        ([], True, 1.01, 1, False),
        (None, True, 1.01, 1, False),
        (None, False, 1.01, 1, False),
    ],
)
def test_close_lines_have_no_order_whether_or_not_a_store_was_seen(
    record, stores_s, restarts, second_s, incarnation, is_in_order
):
    record.declared["restarts"] = restarts
    if stores_s is not None:
        store(record, *stores_s)
    record.log(1, "promised 1")
    record.log(second_s, "promised 2", incarnation=incarnation)
    uncertainty, (first, second) = read(record)
    assert uncertainty.precedes(first, second) == is_in_order
    assert not uncertainty.precedes(second, first)
    assert not uncertainty.keeps_order(first, second)


def test_crash_may_lose_the_steps_within_its_margin(record):
    for at_s in (1.949, 1.95, 2.05, 2.051):
        record.log(at_s, "promised 1")
    record.fault("kill", "n1", 2, 3)
    uncertainty, steps = read(record)
    assert [uncertainty.may_be_lost(step) for step in steps] == [False, True, True, False]


@pytest.mark.parametrize("restarted", ["n1", "n2"])
def test_agent_that_has_not_come_back_cannot_have_lost_a_step(record, restarted):
    record.log(2, "promised 1")
    record.fault("kill", "n1", 2, 3)
    record.log(3, "started", (restarted,), incarnation=2)
    uncertainty, [step] = read(record)
    assert uncertainty.may_be_lost(step) == (restarted == "n1")


@pytest.mark.parametrize(("is_real_time", "margin_ns"), [(False, VIRTUAL_MARGIN_NS), (True, REAL_MARGIN_NS)])
def test_each_crash_and_the_end_of_the_run_may_hide_steps(record, is_real_time, margin_ns):
    record.declared["is_real_time"] = is_real_time
    record.fault("kill", "n1", 5, 6)
    uncertainty, _ = read(record)
    crash, end = (Gap(at_s * SECOND - margin_ns, at_s * SECOND + margin_ns) for at_s in (5, record.ended_s))
    assert uncertainty.gaps("n1") == [crash, end]
    assert uncertainty.gaps("n2") == [end]


@pytest.mark.parametrize(
    ("stores_s", "printed_s", "is_idle"),
    [
        ([], [], True),
        ([0.5], [], True),
        ([1], [], True),
        ([2], [], False),
        ([2], [2], True),
        ([2], [1.5, 6], False),
        ([1.5, 2, 6], [3], True),
        ([4, 1.5], [3], False),
        ([4.949], [4.96], True),
        ([4.95], [4.96], False),
        ([5], [], False),
    ],
)
def test_node_was_idle_at_a_crash_if_it_had_printed_all_that_it_had_stored(record, stores_s, printed_s, is_idle):
    """Before the first step of any agent, at 1 s, it has only set up its files."""
    record.log(1, "promised 1", ("n2",))
    for at_s in printed_s:
        record.log(at_s, "promised 1")
    store(record, *stores_s)
    record.fault("kill", "n1", 5, 5.5)
    uncertainty, _ = read(record)
    assert uncertainty.gaps("n1")[0].needs_request == is_idle


@pytest.mark.parametrize(("last_line_s", "is_silenced"), [(1, True), (5.05, True), (5.051, False)])
def test_killed_child_may_have_printed_for_an_agent_that_is_silent_since(record, last_line_s, is_silenced):
    record.log(0.5, "promised 1", ("n2",))
    record.log(last_line_s, "promised 1")
    record.fault("kill", "n1", 5, 6)
    record.rows = [
        FaultEvent(row.time_ns, row.edge, 0, "kill", ("n1",), {HIT: {"n1": {"pid": 7}}}) for row in record.rows
    ]
    uncertainty, _ = read(record)
    silence = Gap(5 * SECOND - VIRTUAL_MARGIN_NS, math.inf, has_replied=True)
    assert (silence in uncertainty.gaps("n1")) == is_silenced
    assert not any(gap.has_replied for gap in uncertainty.gaps("n2"))


@pytest.mark.parametrize("flaw", ["", "ends early", "lacks a line"])
def test_activity_is_used_only_if_it_is_whole(tmp_path, flaw):
    record = ObservedRecord(tmp_path)
    record.do("n1", "receive, promised 1, send")
    record.finish()
    path = tmp_path / activity.FILE
    if flaw == "ends early":
        path.write_bytes(path.read_bytes()[: 3 * activity.ROW.size])
    if flaw == "lacks a line":
        record.log(2, "promised 1", ("n2",))
    uncertainty, _ = read(record)
    assert uncertainty.why_unordered() == (Cause.NOT_OBSERVED if flaw else Cause.OVERLAP)


def test_files_that_are_written_before_the_first_step_hold_no_step(record):
    store(record, 0.5)
    record.fault("kill", "n1", 0.8, 0.9)
    record.log(1, "promised 1", ("n2",))
    uncertainty, _ = read(record)
    assert uncertainty.gaps("n1")[0].needs_request
