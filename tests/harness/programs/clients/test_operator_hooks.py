"""Operator hooks that overlap: ``after_restart`` calls, and an action with its undo."""

import queue
import threading
from types import SimpleNamespace

from harness.programs.clients.operator_hooks import Actions, Restarts
from harness.systems.system import System


def test_late_failure_of_an_earlier_restart_is_ignored():
    callers = queue.Queue()
    may_fail = threading.Event()

    class Store(System):
        calls = 0

        def command(self, node, cluster): ...

        def after_restart(self, node, cluster):
            self.calls += 1
            is_first = self.calls == 1
            callers.put(threading.current_thread())
            if is_first:
                may_fail.wait(30)
                raise ConnectionResetError

    restarts = Restarts(Store(), SimpleNamespace(nodes=[SimpleNamespace(name="n1")]))
    restarts.begin("0")
    first = callers.get(timeout=30)
    restarts.begin("0")
    callers.get(timeout=30).join()
    may_fail.set()
    first.join()
    assert list(restarts.remarks()) == []


def test_undo_waits_for_the_action_that_it_undoes_on_that_node():
    events = queue.Queue()
    may_return = threading.Event()

    class Store(System):
        actions = ("remove_member", "add_member")

        def command(self, node, cluster): ...

        def remove_member(self, node, cluster):
            may_return.wait(30)
            events.put(f"removed {node.name}")

        def add_member(self, node, cluster):
            events.put(f"added {node.name}")

    n1, n2 = SimpleNamespace(name="n1"), SimpleNamespace(name="n2")
    actions = Actions(Store(), SimpleNamespace(nodes=[n1, n2]))
    actions.begin("0", "remove_member", n1)
    actions.begin("1", "add_member", n1)
    actions.begin("2", "add_member", n2)
    assert events.get(timeout=30) == "added n2"
    may_return.set()
    assert [events.get(timeout=30), events.get(timeout=30)] == ["removed n1", "added n1"]
