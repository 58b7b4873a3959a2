"""The final reads of a run: the workload's last requests, sent to every node.

A lost write may be visible at only one node, so each node has its own client, which retries until it gets an answer. A node
that declines (perhaps it is not the leader) need not answer if others do. If an answer lacks an acknowledged write, the read is
repeated, because the node may just be lagging.
"""

import threading
import time
from collections.abc import Collection
from contextlib import suppress
from typing import Any

from harness.clients.black_box import BlackBoxClients, Client, close
from harness.consistency_levels import WEAK, level_of
from harness.systems.system import has_cluster_client
from harness.workloads.workload import Request

RETRY_S = 0.1
CATCH_UP_S = 3.0
"""How long to wait for a write that no node returns. If another node returns it, wait half the system's recovery time."""
ANSWERS = "answers"
"""The state of a node that has answered some of the final reads, but has not finished them yet."""
WHOLE_CLUSTER = "the cluster"
"""Used instead of a node name if the system's clients decide for themselves which node to contact."""


class FinalReads:
    def __init__(self, clients: BlackBoxClients, keys: Collection[Any] | None = None) -> None:
        """If ``keys`` is given, read only those."""
        self.clients = clients
        indexes = range(clients.plan.workload.clients)
        per_client = [clients.workload.last(index) for index in indexes]
        same = all(requests == per_client[0] for requests in per_client)
        self._requests = per_client[0] if same else [one for requests in per_client for one in requests]
        if keys is not None:
            self._requests = [one for one in self._requests if one.key is None or one.key in keys]
        names = [WHOLE_CLUSTER] if has_cluster_client(clients.system) else [node.name for node in clients.nodes]
        self._states = dict.fromkeys(names, "asked")
        self._current: set[int] = set()
        """The requests, by index, to which some node gave an up-to-date answer."""
        self._complete: dict[str, list[Any]] = {}
        """The answers of the nodes that returned everything that was acknowledged."""
        for number, name in enumerate(names):
            threading.Thread(target=self._read_all, args=(name, number), daemon=True).start()

    def states(self) -> dict[str, str]:
        """Each node's state: "asked" (no reply), "answers" (partly done), "answered" (done), "refuses" or its last error."""
        return dict(self._states)

    def is_complete(self) -> bool:
        """Whether every node returned every acknowledged value, so that waiting would change nothing."""
        answers = list(self._complete.values())
        differ = self.clients.workload.final_reads_agree and any(one != answers[0] for one in answers)
        return len(answers) == len(self._states) - list(self._states.values()).count("refuses") and not differ

    def _read_all(self, name: str, number: int) -> None:
        client = self.clients.extra_client(number)
        previous: Request | None = None
        empty = False
        answers = []
        for request in self._requests:
            if request == previous and empty:
                continue  # the same request just returned nothing: the queue is drained
            while True:
                type_, error, answer = self.clients.ask(client, request, time.monotonic_ns())
                if type_ == "ok":
                    self._states[name] = ANSWERS
                    break
                self._states[name] = "refuses" if client.declined else error
                time.sleep(RETRY_S)
            previous, empty = request, answer is None
            answers.append(answer)
        system, workload = self.clients.system, self.clients.workload
        weak = level_of(workload.model, workload.level, system.consistency) in WEAK
        if not (system.quiet_s or system.final_reads_once or weak):  # otherwise all final reads are repeated
            self._await_catch_up(client, answers)
        with suppress(TypeError, ValueError):  # the checkers report an answer of the wrong shape
            if answers and workload.is_complete(answers):
                self._complete[name] = answers
        self._states[name] = "answered"
        close(client.connection)

    def _await_catch_up(self, client: Client, answers: list[Any]) -> None:
        behind = [index for index, answer in enumerate(answers) if self._is_behind(index, answer)]
        began_s = time.monotonic()
        while behind:
            waited_s, recovery_s = time.monotonic() - began_s, self.clients.system.recovery_s
            limit_s = recovery_s / 2 if self._current.issuperset(behind) else min(CATCH_UP_S, recovery_s / 2)
            if waited_s >= limit_s:
                return
            time.sleep(min(max(2 * RETRY_S, waited_s), limit_s - waited_s))
            for index in list(behind):
                type_, _, answer = self.clients.ask(client, self._requests[index], time.monotonic_ns())
                if type_ != "ok":
                    break
                if not self._is_behind(index, answer):
                    behind.remove(index)

    def _is_behind(self, index: int, answer: Any) -> bool:
        with suppress(TypeError, ValueError):  # the checkers report an answer of the wrong shape
            if self.clients.workload.is_behind(self._requests[index], answer):
                return True
        self._current.add(index)
        return False
