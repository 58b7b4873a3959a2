"""The schedule accounts for every operation that was due."""

from contextlib import nullcontext

from harness.programs.clients.schedule import Schedule
from harness.record.unstarted import count_unstarted


def test_due_operations_are_claimed_or_counted_as_unstarted_but_none_is_due_while_suspended():
    schedule = Schedule(interval_ns=10, max_overdue=10, draw=lambda: 0.5, lock=nullcontext())
    schedule.restart(0)
    claimed = [schedule.claim(0), schedule.claim(500)]
    schedule.suspend(995)
    schedule.claim(5000)
    assert len(claimed) + count_unstarted(schedule.unstarted.notes(0), None) == 100


def test_oldest_operations_beyond_the_limit_are_shed():
    schedule = Schedule(interval_ns=10, max_overdue=60, draw=lambda: 0.5, lock=nullcontext())
    schedule.restart(0)
    assert (schedule.claim(1000), schedule.shed) == (400, 40)
