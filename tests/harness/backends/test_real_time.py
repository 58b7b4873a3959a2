"""The clock of the real-time backends stands still while the harness is suspended, wherever the suspension falls."""

from types import SimpleNamespace

import pytest

from harness.backends import real_time
from nemesis.plan import MILLISECOND, SECOND

SUSPENSION_NS = 30 * SECOND


class Backend(real_time.RealTimeBackend):
    """A backend without processes, on a clock that advances only while it listens."""

    def __init__(self, directory, monkeypatch):
        self.clock_ns, self.notes, self.suspend_while_listening = 0, [], False
        monkeypatch.setattr(real_time, "time", SimpleNamespace(monotonic_ns=lambda: self.clock_ns))
        super().__init__(directory, [], lambda kind, names, evidence: self.notes.append((kind, evidence)))

    def listen(self, timeout_s=0.0):
        self.clock_ns += SUSPENSION_NS if self.suspend_while_listening else round(timeout_s * SECOND)
        self.suspend_while_listening = False

    def _probe(self):
        pass


@pytest.fixture
def backend(tmp_path, monkeypatch):
    backend = Backend(tmp_path, monkeypatch)
    backend.start_clock()
    return backend


@pytest.mark.parametrize("during_the_wait", [False, True])
def test_suspension_neither_shortens_nor_lengthens_a_wait(backend, during_the_wait):
    if during_the_wait:
        backend.suspend_while_listening = True
    else:
        backend.clock_ns += SUSPENSION_NS
    assert not backend._wait(lambda: False, 0.5)
    assert (backend.now_ns(), backend.clock_ns) == (500 * MILLISECOND, 500 * MILLISECOND + SUSPENSION_NS)
    backend.step(0)
    backend.step(0)
    assert backend.notes == [("stopped", {"harness_ms": 30_000})]


def test_suspension_between_steps_never_shows_in_the_time_of_the_run(backend):
    backend.step(10 * MILLISECOND)
    backend.clock_ns += SUSPENSION_NS
    assert backend.now_ns() == 10 * MILLISECOND
    backend.step(10 * MILLISECOND)
    assert backend.now_ns() == 20 * MILLISECOND
    assert backend.notes == [("stopped", {"harness_ms": 30_000})]
