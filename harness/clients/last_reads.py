"""The final reads of a run: the workload's last requests, sent to every node.

Some losses show at one node only, so each node has its own client, which retries until it gets an answer. A node that declines,
perhaps because it is not the leader, need not answer if others do.
"""

from __future__ import annotations

import threading
import time

from harness.clients.black_box import BlackBoxClients, close
from harness.systems.system import serves_cluster
from harness.workloads.workload import Request

AGAIN_S = 0.1
ANSWERS = "answers"
"""The state of a node that has restarted but has not answered all final reads yet."""
WHOLE_CLUSTER = "the cluster"
"""A placeholder for the node name, if clients choose their node themselves."""


class LastReads:
    """Starts at once, with a thread for each node."""

    def __init__(self, clients: BlackBoxClients) -> None:
        self.clients = clients
        places = range(clients.plan.workload.clients)
        per_client = [clients.workload.last(place) for place in places]
        same = all(requests == per_client[0] for requests in per_client)
        self._requests = per_client[0] if same else [one for requests in per_client for one in requests]
        names = [WHOLE_CLUSTER] if serves_cluster(clients.system) else [node.name for node in clients.nodes]
        self._states = dict.fromkeys(names, "asked")
        self._whole: set[str] = set()
        """Nodes that returned everything that was acknowledged."""
        for number, name in enumerate(names):
            threading.Thread(target=self._ask, args=(name, number), daemon=True).start()

    def states(self) -> dict[str, str]:
        """Node -> answered, answers, refuses, asked (no answer yet), or the last error of its client."""
        return dict(self._states)

    def whole(self) -> bool:
        """Whether every node holds everything, so that waiting would change nothing."""
        return len(self._whole) == len(self._states)

    def _ask(self, name: str, number: int) -> None:
        client = self.clients.visitor(number)
        asked_before: Request | None = None
        empty = False
        answers = []
        for request in self._requests:
            if request == asked_before and empty:
                continue  # the container has been emptied
            while True:
                type_, error, answer = self.clients.ask(client, request, time.monotonic_ns())
                if type_ == "ok":
                    self._states[name] = ANSWERS
                    break
                self._states[name] = "refuses" if client.declined else error
                time.sleep(AGAIN_S)
            asked_before, empty = request, answer is None
            answers.append(answer)
        if answers and self.clients.workload.whole(answers):
            self._whole.add(name)
        self._states[name] = "answered"
        close(client.connection)
