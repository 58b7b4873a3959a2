"""The monitor in a real agent's process holds it at a watched event, so that a fault can strike exactly there."""

import time
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from harness.paxos.backends.processes import agent_monitor
from harness.paxos.backends.processes.agent_monitor import AgentMonitor
from harness.paxos.backends.processes.panel import PANEL_BYTES, WATCH_BITS, Panel, Word
from nemesis.triggers import BLACK_BOX_ONLY, SIMULATOR_ONLY, WATCHABLE
from paxos_impl.messages import NO_OP, Accept, Accepted, Prepare, Promise

TRIGGERS = sorted(WATCHABLE.keys() - SIMULATOR_ONLY - BLACK_BOX_ONLY)
BALLOT = (1, 0)
MESSAGES = {
    "sent_prepare": Prepare(BALLOT, slot=1),
    "sent_promise": Promise(BALLOT, start=1, last=True, floor=0, votes=()),
    "sent_accept": Accept(BALLOT, slot=1, value=NO_OP, commit=0),
    "sent_accepted": Accepted(BALLOT, slot=1),
}
POLLS_UNTIL_RELEASE = 3


class MonitoredAgent:
    """A monitor, and a stand-in for the harness that releases it after a few polls. ``steps`` lists what happened."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *, watched: list[str]) -> None:
        self.steps: list[str] = []
        self._panel = Panel(memoryview(bytearray(PANEL_BYTES)))
        self._panel.words[Word.WATCHED] = sum(WATCH_BITS[kind] for kind in watched)
        self._monitor = AgentMonitor(Mock(report=self._report), self._panel, recorder=Mock())
        clock = SimpleNamespace(
            sleep=self._sleep, monotonic=lambda: len(self.steps) / 100, monotonic_ns=time.monotonic_ns
        )
        monkeypatch.setattr(agent_monitor, "time", clock)

    def reach(self, trigger: str) -> None:
        """Call the monitor as the agent's event loop does at this event."""
        if trigger in MESSAGES:
            self._monitor.send(Mock(send_all=self._send_all), [(0, MESSAGES[trigger])])
        elif trigger == "appended":
            self._monitor.on_append()
        elif trigger == "synced":
            self._monitor.on_synced()
        else:
            self._monitor.trace(trigger, BALLOT, 1, None, [])

    def _report(self, _topic: str, kind: str, _slot: int, number: int) -> None:
        self.steps.append(f"report {kind}")
        self._report_number = number

    def _sleep(self, _seconds: float) -> None:
        self.steps.append("wait")
        if self.steps.count("wait") == POLLS_UNTIL_RELEASE:
            self._panel.words[Word.GO] = self._report_number

    def _send_all(self, outbox: list[object]) -> None:
        self.steps += ["send"] * len(outbox)


def test_panel_has_a_bit_for_exactly_the_triggers_that_real_agents_support() -> None:
    assert sorted(WATCH_BITS) == TRIGGERS


@pytest.mark.parametrize("trigger", TRIGGERS)
def test_monitor_reports_a_watched_event_and_waits_until_released(
    monkeypatch: pytest.MonkeyPatch, trigger: str
) -> None:
    agent = MonitoredAgent(monkeypatch, watched=[trigger])
    agent.reach(trigger)
    afterwards = ["send"] if trigger in MESSAGES else []
    assert agent.steps == [f"report {trigger}", *["wait"] * POLLS_UNTIL_RELEASE, *afterwards]


@pytest.mark.parametrize("trigger", ["promised", "appended", "synced", "sent_accept"])
def test_monitor_does_not_wait_at_an_unwatched_event(monkeypatch: pytest.MonkeyPatch, trigger: str) -> None:
    agent = MonitoredAgent(monkeypatch, watched=[other for other in TRIGGERS if other != trigger])
    agent.reach(trigger)
    assert agent.steps == (["send"] if trigger in MESSAGES else [])
