"""Graceful stops, and faults on one named process of a node. They need more than ``backend_interface.py`` offers."""

from typing import Protocol, runtime_checkable

from msgspec.structs import replace

from nemesis.backend_interface import Evidence, NotSupported
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.steps import Active, Crash, Nodes, ProcessState, Steps
from nemesis.faults.traits import Trait


@runtime_checkable
class ProcessHost(Protocol):
    """A backend that runs the processes of a system file.

    ``process``: a name from the system's ``processes``; empty for the whole node. Nodes without such a process are
    skipped. The evidence has an entry for each node that was hit.
    """

    def terminate(self, agents: list[int], process: str = "", upgrade: bool = False) -> Evidence:
        """Send SIGTERM, and do not wait. ``upgrade``: add one to ``node.upgrades``, even on a node that is down."""

    def await_exit(self, agents: list[int], within_ns: int, process: str = "") -> Evidence:
        """Wait for the terminated processes to exit, and kill them after ``within_ns``."""

    def kill_process(self, agents: list[int], process: str) -> Evidence:
        """Send SIGKILL to the process and its descendants."""

    def restart_process(self, agents: list[int], process: str) -> Evidence:
        """Does nothing if the process is running, or its node is down."""

    def pause_process(self, agents: list[int], process: str, on: bool) -> Evidence: ...


def _host(nodes: Nodes) -> ProcessHost:
    if not isinstance(nodes.backend, ProcessHost):
        raise NotSupported("this backend cannot signal the processes of a system file; use torture run --system")
    return nodes.backend


def _await_exit(active: Active, nodes: Nodes) -> Evidence:
    """Wait for the targets to exit, for what is left of the grace period that began with SIGTERM."""
    declared_ns = nodes.grace_ns if active.params["grace_ns"] == GRACE.default else {}  # plans spell out defaults
    by_grace: dict[int, list[int]] = {}
    for node in active.targets:
        by_grace.setdefault(declared_ns.get(node, int(active.params["grace_ns"])), []).append(node)
    evidence: Evidence = {}
    for grace_ns, targets in sorted(by_grace.items()):
        left_ns = active.begun_ns + grace_ns - nodes.backend.now_ns()
        evidence |= _host(nodes).await_exit(targets, max(0, left_ns), active.fault.process)
    return evidence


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
    """The steps of a fault on one named process.

    As with nodes, the process recovers when the last overlapping fault ends.
    """

    pauses = False

    def begin(self, host: ProcessHost, active: Active) -> Evidence:
        raise NotImplementedError

    def end(self, host: ProcessHost, active: Active, nodes: Nodes, released: list[int]) -> Evidence:
        """``released``: the targets on which no other fault keeps the process in the same state."""
        return host.restart_process([node for node in released if node not in nodes.crash_stop], active.fault.process)

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        host = _host(nodes)
        process = active.fault.process
        for node in active.targets:
            nodes.processes.setdefault(ProcessState(node, process, self.pauses), set()).add(active.index)
        evidence = self.begin(host, active)
        missed = [name for name in active.names if name not in evidence]
        return evidence | {"process": process} | ({"already_down": missed} if missed else {})

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        if not isinstance(nodes.backend, ProcessHost):
            return {}
        released = []
        for node in active.targets:
            faults = nodes.processes.get(ProcessState(node, active.fault.process, self.pauses), set())
            faults.discard(active.index)
            if not faults:
                released.append(node)
        return self.end(nodes.backend, active, nodes, released)


class KillProcess(OnProcess):
    def begin(self, host: ProcessHost, active: Active) -> Evidence:
        return host.kill_process(active.targets, active.fault.process)


class PauseProcess(OnProcess):
    pauses = True

    def begin(self, host: ProcessHost, active: Active) -> Evidence:
        return host.pause_process(active.targets, active.fault.process, True)

    def end(self, host: ProcessHost, active: Active, nodes: Nodes, released: list[int]) -> Evidence:
        return host.pause_process(
            [node for node in released if not nodes.paused.get(node)], active.fault.process, False
        )


class TerminateProcess(OnProcess):
    def begin(self, host: ProcessHost, active: Active) -> Evidence:
        return host.terminate(active.targets, active.fault.process, upgrade=active.fault.kind == UPGRADE.name)

    def end(self, host: ProcessHost, active: Active, nodes: Nodes, released: list[int]) -> Evidence:
        return {"stopped": _await_exit(active, nodes)} | super().end(host, active, nodes, released)


GRACE = ParameterSpec(
    10_000_000_000,
    0,
    600_000_000_000,
    about="when the fault ends, kill the process if it is still running this long after SIGTERM, ns; "
    "a service's `stop_grace_s` replaces the default",
)
TERMINATE = Kind(
    "terminate",
    "lifecycle",
    "A graceful restart: sends SIGTERM. When the fault ends, waits for the exit and starts the process again. With "
    "`--system` only.",
    "terminate {targets}",
    {"grace_ns": GRACE},
    lasts=False,
    leaves="down",
    steps=Terminate(),
    on_process=TerminateProcess(),
    traits=Trait.RESTARTS,
    words=Words("{who} {was} shut down", noun="shutdown"),
    milder=("partition", "kill"),
)
UPGRADE = replace(
    TERMINATE,
    name="upgrade",
    about="Like `terminate`, but also increments `node.upgrades`, which `command` can use to choose the version. With "
    "`--system` only.",
    sentence="upgrade {targets}",
    traits=Trait.RESTARTS | Trait.IRREVERSIBLE,
    words=Words("{who} {was} upgraded"),
    milder=(),
)
