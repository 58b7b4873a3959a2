"""Calls the hooks that do an operator's work while the load goes on.

These are ``actions`` and ``after_restart``. Each call has its own thread.
"""

import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from harness.programs.clients.caller import describe_exception
from harness.record.redaction.masking import cut
from harness.systems.loading.find import describe_error
from harness.systems.loading.hooks import undoing_actions
from harness.systems.own_code.calls import attempt
from harness.systems.system import Cluster, Node, System
from nemesis.faults.clients import DONE, RUNNING

FIRST_RETRY_S = 0.05
LONGEST_RETRY_S = 0.5


class _Call(NamedTuple):
    key: str
    action: str
    node: str
    thread: threading.Thread


class Actions:
    """An action and its undo never overlap on a node: the later one waits until the earlier one has returned."""

    def __init__(self, system: System, cluster: Cluster) -> None:
        self._system = system
        self._cluster = cluster
        self.outcomes: dict[str, str] = {}
        """The state of each action, by the key given to ``begin``.

        It is running, done, or the error that the action raised.
        """
        self._undoes = undoing_actions(system)
        self._calls: list[_Call] = []

    def begin(self, key: str, action: str, node: Node) -> None:
        self._calls = [call for call in self._calls if self.outcomes[call.key] == RUNNING]
        opposites = [call for call in self._calls if call.node == node.name and self._are_opposite(action, call.action)]
        self.outcomes[key] = RUNNING
        thread = threading.Thread(target=self._perform, args=(key, action, node, opposites), name=action, daemon=True)
        self._calls.append(_Call(key, action, node.name, thread))
        thread.start()

    def _are_opposite(self, action: str, other: str) -> bool:
        return self._undoes.get(action) == other or self._undoes.get(other) == action

    def _perform(self, key: str, action: str, node: Node, opposites: list[_Call]) -> None:
        for call in opposites:
            call.thread.join()
        try:
            attempt(getattr(self._system, action), node, self._cluster)
            self.outcomes[key] = DONE
        except BaseException as error:
            self.outcomes[key] = describe_exception(error)


class Restarts:
    def __init__(self, system: System, cluster: Cluster) -> None:
        self._system = system
        self._cluster = cluster
        self._counts: Counter[str] = Counter()
        self._unfinished: dict[str, str] = {}
        """For each node whose ``after_restart`` has not succeeded since its last restart, the reason."""

    def begin(self, number: str) -> None:
        node = self._cluster.nodes[int(number)]
        self._counts[node.name] += 1
        self._unfinished[node.name] = "it has not returned"
        threading.Thread(target=self._call, args=(node, self._counts[node.name]), daemon=True).start()

    def _call(self, node: Node, restart: int) -> None:
        """Retry the hook until it succeeds, or the node restarts again."""
        pause_s = FIRST_RETRY_S
        logged = ""
        while self._counts[node.name] == restart:
            try:
                attempt(self._system.after_restart, node, self._cluster)
            except BaseException as error:
                failure = cut(describe_error(self._system, error), 300)
                if self._counts[node.name] != restart:
                    return  # the call for a later restart reports on this node now
                self._unfinished[node.name] = failure
                if failure != logged:
                    print(f"after_restart() of {node.name} is retried: {failure}", file=sys.stderr)
                    logged = failure
                pause_s = min(1.5 * pause_s, LONGEST_RETRY_S)
                time.sleep(pause_s)
            else:
                if self._counts[node.name] == restart:
                    self._unfinished.pop(node.name, None)
                return

    def remarks(self) -> Iterator[str]:
        unfinished = self._unfinished.copy()
        if unfinished:
            node, why = min(unfinished.items())  # one example is enough
            yield f"after_restart() has not succeeded since the last restart of {node}: {why}"
