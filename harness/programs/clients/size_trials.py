"""Finds out whether register values of a size can be written and read back, before the search uses that size.

A client or a schema with a fixed limit may cut large values short, which is no bug of the system. So a trial has a key
of its own, and its read joins the history only if the value was not cut short, but lost or changed.
"""

import threading
import time
from typing import Any

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.caller import close
from harness.programs.clients.client import Client
from harness.workloads.register import PADDING, Registers, trial_key
from harness.workloads.workload import Request
from nemesis.faults.clients import READ_BACK

READS = 3
RETRY_S = 0.05


class SizeTrials:
    def __init__(self, clients: BlackBoxClients) -> None:
        self._clients = clients
        self._count = 0
        self._passed: list[str] = []

    def begin(self, surge: str, node: int, size: int) -> None:
        """``surge``: the key of the fault that asks for the trial."""
        clients = self._clients
        operations = clients.surges.operations
        operations.setdefault(surge, 0)
        if not isinstance(clients.workload, Registers) or not clients.workload.weights.get("write"):
            return
        operations[surge] += 1
        self._count += 1
        with clients.lock:
            value = clients.workload.unique().ljust(size, PADDING)
        write = Request("write", trial_key(self._count), (value,))
        client = clients.stream_client(clients.position_of(node))
        threading.Thread(target=self._try, args=(surge, client, write), name="size trial", daemon=True).start()

    def report(self) -> dict[str, Any]:
        return {READ_BACK: list(self._passed)} if self._passed else {}

    def _try(self, surge: str, client: Client, write: Request) -> None:
        was_written = self._clients.ask(client, write, time.monotonic_ns()).type == "ok"
        if was_written and self._reads_back(client, write):
            self._passed.append(surge)
        elif was_written and self._is_lost_or_changed(client, write):
            self._clients.ask(client, Request("read", write.key), time.monotonic_ns())
        client.replaced = True
        close(client.connection)

    def _reads_back(self, client: Client, write: Request) -> bool:
        """A system with weak consistency may need a moment."""
        for _ in range(READS):
            if self._clients.caller.call(client, Request("read", write.key)).answer == write.value:
                return True
            time.sleep(RETRY_S)
        return False

    def _is_lost_or_changed(self, client: Client, write: Request) -> bool:
        """Ask on a new connection, because the old one may still carry the rest of a long message."""
        close(client.connection)
        client.connection = None
        read = self._clients.caller.call(client, Request("read", write.key))
        is_cut_short = isinstance(read.answer, str) and str(write.value).startswith(read.answer)
        return read.type == "ok" and not is_cut_short
