"""Performs the operator actions that a system file declares, each in a thread of its own."""

import threading

from harness.clients.black_box import describe_exception
from harness.systems.awaiting import awaited
from harness.systems.system import Cluster, Node, System
from nemesis.faults.clients import DONE, RUNNING


class Operator:
    def __init__(self, system: System, cluster: Cluster) -> None:
        self._system = system
        self._cluster = cluster
        self.outcomes: dict[str, str] = {}
        """The state of each action, by the key given to ``begin``: running, done, or the error that the action raised."""

    def begin(self, key: str, action: str, node: Node) -> None:
        self.outcomes[key] = RUNNING
        threading.Thread(target=self._perform, args=(key, action, node), name=action, daemon=True).start()

    def _perform(self, key: str, action: str, node: Node) -> None:
        try:
            awaited(getattr(self._system, action)(node, self._cluster))
            self.outcomes[key] = DONE
        except BaseException as error:
            self.outcomes[key] = describe_exception(error)
