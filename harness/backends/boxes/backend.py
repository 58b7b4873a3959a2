"""The boxes backend: it combines the cluster, the load clients, and a client that polls readiness and leadership."""

from __future__ import annotations

import os
import queue
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

import msgspec

from harness.backends.boxes.cluster import BoxedCluster, unsupported
from harness.backends.boxes.image_root import written_to_image
from harness.backends.contract import BlackBoxBackend, Note, WatchedEvent
from harness.backends.leaders import Leaders
from harness.backends.set_up import listening
from harness.backends.with_load import Helper, WithLoad, reports_of
from harness.clients.context import call_in_context
from harness.clients.processes import ask_nodes, carry_load, replace_node
from harness.systems.resolve import system_of
from harness.systems.system import Node, System, replaces_nodes
from nemesis.plan import Plan, encode_plan
from nemesis.port import AgentView, Evidence

REPLACE_S = 10.0
"""So long a system is asked again to replace a node."""
END_S = 5.0
"""After this the process that asks it must have ended."""


class BoxesBackend(WithLoad, BoxedCluster):
    """The backend ``boxes``. Implements ``contract.BlackBoxBackend``."""

    nodes_listen = True
    """On addresses of their own, where clients connect."""

    def __init__(self, plan: Plan, system: System, directory: Path, data: Path, note: Note) -> None:
        super().__init__(plan, system, directory, data, note)
        self.nodes: dict[str, str] = {}
        """Node -> ready, refuses, or why it is not ready."""
        self.offered: tuple[str, ...] = ()
        """Functions of the system's clients; none: nobody could connect yet."""
        self._leaders = Leaders(self.cluster)
        self._asker: Helper | None = None

    @classmethod
    def open(cls, plan: Plan, directory: Path, data: Path, note: Note) -> Self:
        return cls(plan, system_of(plan), directory, data, note)

    @staticmethod
    def unsupported_kinds() -> dict[str, str]:
        return unsupported()

    def _root_pid(self) -> int | None:
        supervisor = self._supervisor
        return None if supervisor is None else supervisor.process.pid

    def _probe(self) -> None:
        super()._probe()
        for member in self._members:
            if member.disk is not None:
                member.disk.ping()

    def run_in_clients_box(self, function: Callable[..., object], *arguments: object) -> Helper:
        return super().run_in_clients_box(call_in_context, self.client_context(os.environ), function, *arguments)

    def restart(self, agents: list[int]) -> Evidence:
        return self.after_restart(super().restart(agents))

    def restart_process(self, agents: list[int], process: str) -> Evidence:
        return self.after_restart(super().restart_process(agents, process))

    def sync_disks(self) -> None:
        for member in self._members:
            if member.disk is not None:
                member.disk.ask("sync_all")

    def ask_nodes(self) -> None:
        """From now on ``nodes``, ``offered`` and ``leader()`` are kept up to date."""
        self._asker = self.run_in_clients_box(ask_nodes, encode_plan(self.plan), self.cluster)

    def start_clients(self, workload: str) -> None:
        self._load = self.run_in_clients_box(
            carry_load, encode_plan(self.plan), self.cluster, workload, str(self.directory)
        )

    def listen(self, timeout_s: float = 0.0) -> None:
        super().listen(timeout_s)
        for report in reports_of(self._asker):
            self._on_report(report)
        self.hear_load()

    def _on_report(self, report: dict[str, Any]) -> None:
        self.nodes, self.offered = report["nodes"], tuple(report["offered"])
        self.keep_state(report)
        for leader in self._leaders.update(report["leaders"]):
            if self._members[leader].up:
                self.note("leader", (self.cluster.nodes[leader].name,), {"asked_ns": time.monotonic_ns()})
                if "leader" in self._watched:
                    self.events.append(WatchedEvent(leader, "leader", 0, 0))

    def leader(self) -> int | None:
        """Of the leaders that are up, the one that has led longest."""
        return next((number for number in self._leaders.numbers if self._members[number].up), None)

    def agents(self) -> list[AgentView]:
        return self._leaders.describe(super().agents())

    def _replace(self, node: Node) -> str:
        if not replaces_nodes(self.system):
            return ""
        arguments = (encode_plan(self.plan), self.cluster, node, REPLACE_S)
        helper = self.run_in_clients_box(replace_node, *arguments)
        if not self._wait(lambda: not helper.alive(), REPLACE_S + END_S, for_system=True):
            return f"replace() did not return within {REPLACE_S + END_S:g} s"
        try:
            failure: str = msgspec.msgpack.decode(helper.queue.get(block=False))
        except (queue.Empty, EOFError):
            return f"the process that ran replace() died; see {self.directory / 'logs'}"
        return failure

    # -- looked at from outside ---------------------------------------------------------------------------------------

    def processes(self, name: str) -> list[int]:
        victims = [member.victim for member in self._members if member.name == name and member.victim is not None]
        return [process.pid for victim in victims for process in victim.members()]

    def written_to_image(self, name: str) -> list[str]:
        return written_to_image(self._root_pid(), self._folders.scratch / name)

    def listening(self, name: str) -> list[tuple[str, int]]:
        return next((places for pid in self.processes(name) if (places := listening(pid))), [])

    def disk_counts(self, name: str) -> dict[str, int] | None:
        """What its program did to its folder; None where the disk is not ours."""
        disk = next(member.disk for member in self._members if member.name == name)
        return None if disk is None else disk.counts()


_: type[BlackBoxBackend] = BoxesBackend  # mypy checks the contract
