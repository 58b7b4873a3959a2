"""The current leaders, as last reported by the system's ``leader`` method. A sharded system has several."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from harness.systems.system import Cluster
from nemesis.port import AgentView


class Leaders:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.numbers: list[int] = []
        """The one that has led longest comes first."""

    def update(self, names: Sequence[str]) -> list[int]:
        """Take in the ``leaders`` of a report; returns the nodes that have become leaders."""
        now = [node.number for node in self._cluster.nodes if node.name in names]
        new = [number for number in now if number not in self.numbers]
        self.numbers = [number for number in self.numbers if number in now] + new
        return new

    def describe(self, views: list[AgentView]) -> list[AgentView]:
        """The views with what only the system knows: each node's role, and whether it leads."""
        return [
            replace(view, system_role=self._cluster.nodes[view.id].role, leads=view.up and view.id in self.numbers)
            for view in views
        ]
