"""A command that does not end is named."""

import queue

from paxos_impl.library.calls import CALL, encode
from paxos_impl.library.safety import watchdog
from paxos_impl.library.stores import make_store
from paxos_impl.messages import Command
from tests.paxos_impl.library.safety.nodes import Till, edited


def test_hanging_command_is_named_with_its_arguments_and_line(monkeypatch):
    monkeypatch.setattr(watchdog, "INTERVAL_S", 0.001)
    reports = queue.SimpleQueue()
    store = make_store(edited(Till, apply=lambda self, *args: reports.get(timeout=60)))
    with watchdog.watching_commands(lambda kind, *event: kind == "command_hangs" and reports.put(event[-1])):
        (report,) = store.execute(Command(1, 1, 1, CALL, "split", encode([2, 0])))
    assert b"'split' with the arguments [2, 0], at test_watchdog.py:" in report
