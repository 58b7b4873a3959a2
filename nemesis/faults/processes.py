"""Faults that need more of a backend than the port: graceful stops, and faults of one named process of a node."""

from __future__ import annotations

from typing import Protocol, runtime_checkable

from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind
from nemesis.faults.steps import Active, Crash, Nodes, Steps
from nemesis.port import Evidence, NotSupported


@runtime_checkable
class ProcessHost(Protocol):
    """A backend that runs the processes of a system file. ``process``: a name from the system's ``processes``; empty for the
    whole node. Nodes without such a process are skipped. The evidence has an entry for each node that was hit."""

    def terminate(self, agents: list[int], process: str = "", upgrade: bool = False) -> Evidence:
        """Send SIGTERM, and do not wait. ``upgrade``: add one to ``node.upgrades``, also of a node that is down."""

    def await_exit(self, agents: list[int], within_ns: int, process: str = "") -> Evidence:
        """Wait for what was terminated, and kill it if it takes longer."""

    def kill_process(self, agents: list[int], process: str) -> Evidence:
        """SIGKILL to the process and all that it started."""

    def restart_process(self, agents: list[int], process: str) -> Evidence:
        """Nothing if it runs, or if its node is down."""

    def pause_process(self, agents: list[int], process: str, on: bool) -> Evidence: ...


def _host(nodes: Nodes) -> ProcessHost:
    if not isinstance(nodes.backend, ProcessHost):
        raise NotSupported("this backend cannot signal the processes of a system file; use torture run --system")
    return nodes.backend


def _await_exit(active: Active, nodes: Nodes) -> Evidence:
    """The grace period counts from the signal."""
    left_ns = active.begun_ns + int(active.params["grace_ns"]) - nodes.backend.now_ns()
    return _host(nodes).await_exit(active.targets, max(0, left_ns), active.fault.process)


class Terminate(Crash):
    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        host = _host(nodes)
        _, evidence = nodes.hold_down(active)
        return evidence | host.terminate(active.targets, upgrade=active.fault.kind == UPGRADE.name)

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        if not isinstance(nodes.backend, ProcessHost):
            return {}
        return {"stopped": _await_exit(active, nodes)} | super().heal(active, nodes)

    def disables(self, active: Active, nodes: Nodes) -> list[int]:
        return []


class OnProcess(Steps):
    """The steps of any fault that has ``process``. As with nodes, it ends when the last overlapping fault of its sort does."""

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        host, kind, process = _host(nodes), active.fault.kind, active.fault.process
        for one in active.targets:
            nodes.processes.setdefault((one, process, kind == "pause"), set()).add(active.index)
        if kind == "pause":
            evidence = host.pause_process(active.targets, process, True)
        elif kind == "kill":
            evidence = host.kill_process(active.targets, process)
        else:
            evidence = host.terminate(active.targets, process, upgrade=kind == UPGRADE.name)
        missed = [name for name in active.names if name not in evidence]
        return evidence | {"process": process} | ({"already_down": missed} if missed else {})

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        if not isinstance(nodes.backend, ProcessHost):
            return {}
        kind, process = active.fault.kind, active.fault.process
        holds = {one: nodes.processes.get((one, process, kind == "pause"), set()) for one in active.targets}
        for faults in holds.values():
            faults.discard(active.index)
        released = [one for one, faults in holds.items() if not faults]
        if kind == "pause":
            return nodes.backend.pause_process([one for one in released if not nodes.paused.get(one)], process, False)
        stopped = {} if kind == "kill" else {"stopped": _await_exit(active, nodes)}
        return stopped | nodes.backend.restart_process(released, process)


GRACE = ParameterSpec(
    10_000_000_000,
    0,
    600_000_000_000,
    about="a process that has not exited this long after the signal is killed at the end",
)
TERMINATE = Kind(
    "terminate",
    "lifecycle",
    "A graceful restart: sends SIGTERM. When the fault ends, waits for the exit and starts the process again. With `--system`"
    " only.",
    "terminate {targets}",
    {"grace_ns": GRACE},
    lasts=False,
    leaves="down",
    steps=Terminate(),
)
UPGRADE = Kind(
    "upgrade",
    "lifecycle",
    "Like `terminate`, and adds one to `node.upgrades`, by which `command` chooses the version. With `--system` only.",
    "upgrade {targets}",
    {"grace_ns": GRACE},
    lasts=False,
    leaves="down",
    steps=Terminate(),
)
ON_PROCESS = OnProcess()
KINDS_ON_PROCESS = ("kill", "pause", TERMINATE.name, UPGRADE.name)
"""The kinds that may have ``process``."""
