"""The panel: the memory that an agent's process shares with its supervisor."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from paxos_impl.process.panel import PANEL_BYTES, WATCH_BITS, Panel, Word

SECOND = 1_000_000_000


@pytest.fixture
def panel() -> Panel:
    return Panel(memoryview(bytearray(PANEL_BYTES)))


@pytest.fixture
def real(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """The machine's monotonic clock, which moves only when a test sets ``ns``."""
    clock = SimpleNamespace(ns=100 * SECOND, monotonic_ns=lambda: clock.ns)
    monkeypatch.setattr("paxos_impl.process.panel.time", clock)
    return clock


def test_untouched_clock_is_monotonic_time(panel: Panel, real: SimpleNamespace) -> None:
    assert panel.now_ns() == real.ns
    assert panel.real_ns(SECOND) == SECOND


def test_clock_can_jump_forward_and_back(panel: Panel, real: SimpleNamespace) -> None:
    panel.set_clock(jump_ns=-5 * SECOND, rate=1.0)
    assert panel.now_ns() == real.ns - 5 * SECOND
    panel.set_clock(jump_ns=5 * SECOND, rate=1.0)
    assert panel.now_ns() == real.ns


def test_clock_stays_ahead_after_a_period_of_running_fast(panel: Panel, real: SimpleNamespace) -> None:
    panel.set_clock(jump_ns=0, rate=1000.0)
    assert panel.real_ns(SECOND) == SECOND // 1000
    real.ns += SECOND
    panel.set_clock(jump_ns=0, rate=1.0)
    real.ns += SECOND
    assert panel.now_ns() == real.ns + 999 * SECOND


def test_clock_update_is_never_read_halfway(panel: Panel) -> None:
    """A reader waits for the writer: the version is odd while the words change."""
    panel.set_clock(jump_ns=SECOND, rate=1.0)
    assert panel.words[Word.CLOCK_VERSION] == 2


def test_disk_record_is_replaced_atomically(panel: Panel) -> None:
    assert panel.disk() == b""
    panel.publish_disk(b"first" * 100)
    panel.publish_disk(b"second")
    assert panel.disk() == b"second"
    side = panel.words[Word.DISK_RECORD]
    panel.publish_disk(b"third")
    panel.words[Word.DISK_RECORD] = side  # as if killed before the last step
    assert panel.disk() == b"second"


def test_a_record_that_does_not_fit_is_refused(panel: Panel) -> None:
    with pytest.raises(ValueError, match="room"):
        panel.publish_disk(bytes(PANEL_BYTES))


def test_shared_memory_offsets_and_watch_bits_do_not_overlap() -> None:
    places = [place for name, place in vars(Word).items() if name.isupper()]
    assert len(set(places)) == len(places) > 10
    assert max(places) * 8 < 512
    assert sum(WATCH_BITS.values()) == 2 ** len(WATCH_BITS) - 1
