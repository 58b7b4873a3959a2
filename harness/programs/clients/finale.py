"""Performs a workload's *finale*: what it must do at least once without faults, whatever its random requests were."""

import threading
import time
from collections.abc import Iterator
from contextlib import closing

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.courier import Courier
from harness.programs.clients.ledger import OBSERVING
from harness.workloads.workload import Request

FINALE_IS_OVER = "finale_is_over"
"""A key of the load's report."""


class Finale:
    """Runs in a thread of its own, until the workload has no more steps or the load stops."""

    def __init__(self, clients: BlackBoxClients) -> None:
        self._clients = clients
        self.is_over = False

    def begin(self) -> None:
        threading.Thread(target=self._perform, name="finale", daemon=True).start()

    def _perform(self) -> None:
        clients = self._clients
        if clients.workload.can_probe():  # otherwise the finale acts through the load's own clients
            clients.hold()
        with closing(Courier(clients)) as reader, closing(Courier(clients)) as writer:
            for step in self._steps():
                if not isinstance(step, Request):
                    time.sleep(step)
                elif step.function in OBSERVING:
                    reader.ask(step)
                    reader.move_on()
                else:
                    writer.ask(step)
        clients.release()
        self.is_over = True

    def _steps(self) -> Iterator[Request | float]:
        steps = self._clients.workload.finale()
        while self._clients.running:
            with self._clients.lock:
                step = next(steps, None)
            if step is None:
                return
            yield step
