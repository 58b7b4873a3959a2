"""The panel: the memory that an agent's process shares with its supervisor."""

from collections import deque
from itertools import combinations_with_replacement
from types import SimpleNamespace

import pytest

from harness.paxos.backends.processes.panel import PANEL_BYTES, WATCH_BITS, Panel, Word

SECOND = 1_000_000_000


@pytest.fixture
def panel() -> Panel:
    return Panel(memoryview(bytearray(PANEL_BYTES)))


@pytest.fixture
def real(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """The machine's monotonic clock, which moves only when a test sets ``ns``."""
    clock = SimpleNamespace(ns=100 * SECOND, monotonic_ns=lambda: clock.ns)
    monkeypatch.setattr("harness.paxos.backends.processes.panel.time", clock)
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


class RecordedWords(dict):
    """A copy of the clock's words that lists the writes to it."""

    def __init__(self, words):
        super().__init__({place: words[place] for name, place in vars(Word).items() if name.startswith("CLOCK_")})
        self.writes = []

    def __setitem__(self, place, value):
        self.writes.append((place, value))
        super().__setitem__(place, value)


class ChangingWords:
    """Makes one of the ``writes`` before each read whose number is in ``moments``."""

    def __init__(self, words, writes, moments):
        self.words = dict(words)
        self.pending = deque(zip(moments, writes, strict=True))
        self.reads = 0

    def __getitem__(self, place):
        while self.pending and self.pending[0][0] <= self.reads:
            _, (written, value) = self.pending.popleft()
            self.words[written] = value
        self.reads += 1
        return self.words[place]


def test_clock_update_is_never_read_halfway(panel: Panel, real: SimpleNamespace) -> None:
    """In every interleaving of the writer's and the reader's steps, the reader gets the old time or the new one."""
    panel.set_clock(jump_ns=0, rate=2.0)
    real.ns += SECOND
    old_ns = panel.now_ns()
    before = RecordedWords(panel.words)
    panel.words = after = RecordedWords(panel.words)
    panel.set_clock(jump_ns=7 * SECOND, rate=5.0)

    seen = set()
    for moments in combinations_with_replacement(range(8), len(after.writes)):
        panel.words = ChangingWords(before, after.writes, moments)
        seen.add(panel.now_ns())
    assert seen == {old_ns, old_ns + 7 * SECOND}


def test_shared_memory_offsets_and_watch_bits_do_not_overlap() -> None:
    places = [place for name, place in vars(Word).items() if name.isupper()]
    assert len(set(places)) == len(places) > 10
    assert max(places) * 8 < 512
    assert sum(WATCH_BITS.values()) == 2 ** len(WATCH_BITS) - 1
