"""Only the ``after_restart`` call of a node's latest restart counts."""

import queue
import threading
from types import SimpleNamespace

from harness.clients.operator_hooks import Restarts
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
