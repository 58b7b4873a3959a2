"""Sends single requests beside the load, to whichever node serves them."""

import time

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.caller import close
from harness.programs.clients.client import Client, Outcome
from harness.workloads.workload import Request


class Courier:
    """It runs in the caller's thread, and keeps a probe client for each node that it has used."""

    def __init__(self, clients: BlackBoxClients, *, is_recorded: bool = True) -> None:
        self._is_recorded = is_recorded
        self._clients = clients
        self.position = 0
        self._probes: dict[int, Client] = {}
        self._latest: Client | None = None

    @property
    def has_timed_out(self) -> bool:
        """Whether the latest request has. Its thread may still be stuck in the call."""
        return self._latest is not None and self._latest.timed_out

    @property
    def latest_position(self) -> int:
        return self.position if self._latest is None else self._latest.node_index

    def ask(self, request: Request) -> Outcome:
        """Try the nodes in turn while they refuse the request, beginning with the one that last served.

        A request with an unknown outcome is never repeated, because it would then be in the history twice.
        """
        for _ in self._clients.numbers:
            outcome = self.ask_once(request)
            if outcome.type != "fail":
                break
        return outcome

    def ask_once(self, request: Request) -> Outcome:
        self._latest = self._probe()
        self._latest.is_recorded = self._is_recorded
        outcome = self._clients.ask(self._latest, request, time.monotonic_ns())
        if outcome.type != "ok":
            self.move_on()
        return outcome

    def move_on(self) -> None:
        """Send the next request to the next node."""
        self.position = (self.position + 1) % len(self._clients.numbers)

    def close(self) -> None:
        for probe in self._probes.values():
            dismiss(probe)
        self._probes.clear()

    def _probe(self) -> Client:
        probe = self._probes.get(self.position)
        if probe is not None and not probe.timed_out:
            return probe
        if probe is not None:
            dismiss(probe)
        self._probes[self.position] = self._clients.probe_client(self.position)
        return self._probes[self.position]


def dismiss(client: Client) -> None:
    client.replaced = True
    close(client.connection)
