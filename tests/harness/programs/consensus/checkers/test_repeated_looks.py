"""The looks at a growing record share their work. Each still gives what a single reading would give."""

import pytest
from msgspec.structs import replace

from harness.checkers.recording import Recording
from harness.host.run_cache import caching_for_run
from harness.programs.checks.logged_values import claims, logged_values
from harness.programs.consensus.checkers.printed_record import record_of
from harness.record.fault_reach import obstacles
from harness.record.log_lines import reading_logs_once
from nemesis.plan import SECOND
from tests.harness.programs.consensus.checkers.test_checks import NODES, Record, ns
from tests.harness.programs.consensus.checkers.test_printed_record import submit


def offer(record, *offers):
    for path in record.directory.glob("history/submitted"):
        path.unlink()
    submit(record, offers)


def reword_plan(record):
    record.faults[1] = replace(record.faults[1], params={"way": "in", "probability": 1})


def end_later(record):
    record.ended_s += 1


CHANGES = [
    lambda record: offer(record, (1, "a", "fail", "busy")),
    lambda record: offer(record, (1, "a", "fail", "busy"), (2, "a", "info", None), (2, "b", "info", None)),
    lambda record: record.log(3, "learned 0 a", ["n1"]),
    lambda record: record.log(4, "learned 0 b", ["n2"]),
    lambda record: record.log(5, "learned 0 b", ["n3"]),
    lambda record: record.log(6, "learned 1 c", NODES),
    lambda record: record.log(2.5, "learned 0 b", ["n1"], incarnation=2),  # before the lines that were read
    lambda record: record.fault("kill", "n1", 1, 2),
    lambda record: record.rows.pop(),
    end_later,
    lambda record: record.rows.append(replace(record.rows[0], edge="end", time_ns=ns(3))),
    lambda record: record.rows.append(replace(record.rows[0], edge="end", time_ns=ns(4))),
    lambda record: record.fault("drop", "n2", 5, 6),
    reword_plan,
]


def look_at(record):
    case = record.case()
    printed = record_of(case)
    return {
        "learned": vars(printed.values),
        "logged": vars(logged_values(claims(case.logs, r"learned (?P<key>\d+) (?P<value>.*)"))),
        "requests": printed.requests,
        "faults": Recording(case).faults,
        "obstacles": list(obstacles(case.plan, NODES, case.faults, [], case.ended_ns)),
    }


def looks_after_each_change(directory):
    directory.mkdir()
    record = Record(directory)
    record.declared["has_load"] = True
    for change in CHANGES:
        change(record)
        yield look_at(record)


def test_each_look_equals_a_single_reading_and_later_ones_leave_it_unchanged(tmp_path):
    alone = list(looks_after_each_change(tmp_path / "alone"))
    with reading_logs_once(), caching_for_run():
        shared = list(looks_after_each_change(tmp_path / "shared"))
    assert shared == alone


@pytest.mark.parametrize("other", [(0, 9 * SECOND, "n1"), (2 * SECOND, 2 * SECOND, "n1"), (0, 2 * SECOND, None)])
def test_lines_of_a_period_do_not_depend_on_the_previous_query(tmp_path, other):
    record = Record(tmp_path)
    for at_s in (1, 2, 3):
        record.log(at_s, "text", NODES)
    logs = record.case().logs
    logs.between(*other)
    logs.between(0, 2 * SECOND, "n1").clear()
    assert [line.time_ns for line in logs.between(0, 2 * SECOND, "n1")] == [SECOND, 2 * SECOND]
