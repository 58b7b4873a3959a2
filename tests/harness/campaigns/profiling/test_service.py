"""The figures of a profile, from operations whose times are known."""

from harness.campaigns.profiling.service import Due, service_of

MS = 1_000_000
HOLD_NS = 10_000 * MS
PROMPT_NS = 20 * MS


def service(latency_ms_at):
    """One operation is due every 10 ms. ``latency_ms_at`` gives its latency, or None if it is not served."""
    operations = []
    for due_ms in range(-1000, 12_000, 10):
        latency_ms = latency_ms_at(due_ms)
        operations.append(Due(due_ms * MS, None if latency_ms is None else (due_ms + latency_ms) * MS))
    return service_of(operations, HOLD_NS, PROMPT_NS)


def test_failover_counts_as_a_gap_but_not_against_the_second_half():
    found = service(lambda due_ms: None if 0 <= due_ms < 700 else 5)
    assert (found.due, found.served, found.prompt, found.median_ns) == (500, 500, 500, 5 * MS)
    assert (found.longest_gap_ns, found.normal_after_ns) == (705 * MS, 700 * MS)


def test_service_is_not_normal_until_the_backlog_has_drained():
    found = service(lambda due_ms: 1000 - due_ms // 2 if 0 <= due_ms < 1900 else 5)
    assert found.normal_after_ns == 1900 * MS


def test_slow_service_is_served_but_never_normal():
    found = service(lambda due_ms: 21)
    assert (found.served_share, found.prompt, found.normal_after_ns) == (1, 0, None)


def test_one_late_operation_in_twenty_is_normal_and_one_in_nineteen_is_not():
    assert service(lambda due_ms: 500 if due_ms % 200 == 190 else 5).normal_after_ns == 0
    assert service(lambda due_ms: 500 if due_ms % 190 == 180 else 5).normal_after_ns is None


def test_service_that_breaks_down_later_was_not_normal():
    found = service(lambda due_ms: 5 if due_ms < 7500 else None)
    assert (found.served_share, found.normal_after_ns, found.longest_gap_ns) == (0.5, None, 2505 * MS)


def test_recovery_at_the_very_end_does_not_count():
    assert service(lambda due_ms: 5 if due_ms >= 9000 else None).normal_after_ns is None


def test_nothing_served_has_no_latency():
    found = service(lambda due_ms: None)
    assert (found.served, found.median_ns, found.longest_gap_ns) == (0, None, HOLD_NS)
