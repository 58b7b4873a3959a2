"""A slow command lengthens the election timeouts. A pause during a command does not."""

from types import SimpleNamespace

import pytest

from nemesis.plan import MILLISECOND
from paxos_impl.library.safety import slices, watchdog
from tests.paxos_impl.test_parts import make_context

LENGTH_NS = 500 * MILLISECOND


class Host:
    """Stands in for the clocks. Each method is one way for a command to take ``LENGTH_NS``."""

    now_ns = 0
    processor_ns = 0

    def is_paused(self):
        self.now_ns += LENGTH_NS

    def computes(self):
        self.now_ns += LENGTH_NS
        self.processor_ns += LENGTH_NS

    def sleeps(self):
        self.now_ns += LENGTH_NS
        watchdog.running_time.tick_for_an_interval(stop=SimpleNamespace(wait=lambda seconds: False))


@pytest.mark.parametrize(
    ("delay", "allowance_ns"), [(Host.is_paused, 0), (Host.computes, LENGTH_NS), (Host.sleeps, LENGTH_NS)]
)
def test_command_is_slow_only_while_its_process_runs(monkeypatch, delay, allowance_ns):
    host = Host()
    monkeypatch.setattr(slices, "monotonic_ns", lambda: host.now_ns)
    monkeypatch.setattr(watchdog, "time", SimpleNamespace(thread_time_ns=lambda: host.processor_ns))
    context = make_context(adaptive=True, election_timeout_ns=300 * MILLISECOND)
    applier = slices.SlicingApplier(context, SimpleNamespace(execute=lambda *command: delay(host)))
    applier.execute_some(1, ["slow", "next"], answers_clients=False, may_pause=True)
    assert context.timing.delays.slow_work.allowance_ns(context.now_ns) == allowance_ns
