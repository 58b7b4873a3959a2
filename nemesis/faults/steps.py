"""How faults are injected and healed. Each fault kind has a ``Steps`` object; this file has the shared ones."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any, NamedTuple

import msgspec

from nemesis.backend_interface import AgentView, Evidence, FaultHost, NotSupported, Parameter
from nemesis.draws import Draw, below
from nemesis.faults.fault import Fault
from nemesis.targets.child_processes import ChildHost
lazy from nemesis.processes import ProcessFaults, Victim
lazy from nemesis.targets.agents import AgentDirectory


class Active(msgspec.Struct):
    """A fault that has begun, with its resolved targets and its random stream."""

    index: int
    fault: Fault
    params: dict[str, Parameter]
    targets: list[int]
    names: tuple[str, ...]
    draw: Draw
    key: str
    """Names the fault's random streams; see ``nemesis.plan.fault_keys``."""
    begun_ns: int
    evidence: Evidence
    """The evidence that the backend has reported so far."""
    children: dict[int, int] = {}
    """For a fault on a forked process: node -> the pid that was chosen there."""

    def seed(self) -> int:
        """The next seed from the fault's own random stream."""
        return next_seed(self.draw)


def next_seed(draw: Draw) -> int:
    return below(draw, 2**48)


class ProcessState(NamedTuple):
    """One named process of a node is paused, or else down."""

    node: int
    process: str
    paused: bool


class Nodes:
    """The state that fault steps work on: the backend, and which faults keep each node down or paused.

    Faults may overlap. A node restarts when the last fault that keeps it down ends, and resumes when the last pause
    ends, in whatever order they began. Taking a node down ends its pauses.
    """

    def __init__(self, backend: FaultHost, client_links: bool, restarting: Callable[[int], None]) -> None:
        self.backend = backend
        self.client_links = client_links
        self.down: dict[int, set[int]] = {}
        """Node -> the faults that keep it down."""
        self.paused: dict[int, set[int]] = {}
        self.processes: dict[ProcessState, set[int]] = {}
        """The faults that keep a process in that state."""
        self.damaged: set[int] = set()
        """Nodes whose disk was corrupted or wiped. They may never return, or return without their data."""
        self.reordered: set[int] = set()
        """Nodes on which a power cut has left writes out of order. They may refuse such a file."""
        self.returning: set[int] = set()
        """Nodes on which a process has exited, and is about to be restarted by its supervisor."""
        self.crash_stop: set[int] = set()
        """Nodes that are never restarted."""
        self.grace_ns: dict[int, int] = {}
        """The nodes that declare how long their shutdown may take."""
        self.spares_parents = False
        """See ``Plan.spares_parents``."""
        self.has_lost_child = False
        """Whether a spared node has not replaced a killed child."""
        self.agents: AgentDirectory | None = None
        """Set if the only node starts the agents of a consensus program."""
        self._restarting = restarting

    @cached_property
    def child_host(self) -> ChildHost | None:
        """The backend, if it can reach single processes."""
        return self.backend if isinstance(self.backend, ChildHost) else None

    def gone(self) -> frozenset[int]:
        """The nodes that are down for good."""
        views = self.backend.agents() if self.crash_stop else ()
        return frozenset(view.id for view in views if not view.up and view.id in self.crash_stop)

    def names(self, nodes: Iterable[int]) -> list[str]:
        wanted = set(nodes)
        return [view.name for view in self.backend.agents() if view.id in wanted]

    def running(self, active: Active) -> tuple[list[int], Evidence]:
        """Return the fault's targets that are up, and evidence that names the targets that are already down."""
        up = {view.id for view in self.backend.agents() if view.up}
        away = set(active.targets) - up
        evidence = {"already_down": self.names(away)} if away else {}
        return [node for node in active.targets if node in up], evidence

    def hold_down(self, active: Active) -> tuple[list[int], Evidence]:
        """Record that the fault keeps its targets down; the caller must kill them. Returns the same as ``running``."""
        running = self.running(active)
        for node in active.targets:
            self.down.setdefault(node, set()).add(active.index)
            self.paused.pop(node, None)
        return running

    def restart(self, nodes: Sequence[int], active: Active) -> Evidence:
        nodes = [node for node in nodes if node not in self.crash_stop]
        for node in nodes:
            self._restarting(node)
        evidence: Evidence = self.backend.restart(list(nodes)) if nodes else {}
        held = [node for node in active.targets if self.down.get(node, set()) - {active.index}]
        return evidence | ({"still_down": self.names(held)} if held else {})

    def release(self, active: Active) -> None:
        """Record that the fault, which has been healed, no longer keeps its targets down or paused."""
        for holds in (self.down, self.paused):
            for node in active.targets:
                if node in holds:
                    holds[node].discard(active.index)
                    if not holds[node]:
                        del holds[node]


def held_only_by(holds: Mapping[int, set[int]], active: Active) -> list[int]:
    """The targets that no other fault keeps down, or paused."""
    return [node for node in active.targets if holds.get(node) == {active.index}]


class Steps:
    """Injects and heals one kind of fault. Stateless: one object serves all faults of its kind."""

    effect_key = ""
    """If set, the fault took effect only if its evidence has a true value under this key."""

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        """Begin the fault. Raises NotSupported if the backend cannot inject it; ``heal`` is then still called."""
        raise NotSupported(f"the fault {active.fault.kind!r} has no inject step")

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return {}

    def candidates(self, params: Mapping[str, Parameter], agents: list[AgentView]) -> list[AgentView]:
        """The nodes among which the target is resolved."""
        return agents

    def took_effect(self, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
        """Decide from the combined evidence of ``inject`` and ``heal``.

        By default, the fault must have hit a running node.
        """
        if self.effect_key:
            return bool(evidence.get(self.effect_key))
        away = evidence.get("already_down")
        return bool(targets) and not (isinstance(away, list) and set(targets) <= set(away))

    def disables(self, active: Active, nodes: Nodes) -> list[int]:
        """The nodes that stay unavailable if this fault is left active under ``heal: majority``.

        Empty if it must always be healed, because a node that is merely slow may still lead and block all progress.
        """
        return []

    def more_effective(self, fault: Fault, params: Mapping[str, Parameter], heartbeat_ns: int) -> Fault:
        """A variant of an ineffective fault that almost certainly takes effect.

        ``params`` has the defaults filled in.
        """
        return fault


class Crash(Steps):
    """Kills the targets, and restarts them when the fault ends."""

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        alive, evidence = nodes.hold_down(active)
        return evidence | (nodes.backend.kill(alive) if alive else {})

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.restart(held_only_by(nodes.down, active), active)

    def disables(self, active: Active, nodes: Nodes) -> list[int]:
        return active.targets


class Slowdown(Steps):
    """Takes CPU time away from a node. A simulated backend calls ``share``; a real one calls ``begin`` and ``end``."""

    def share(self, params: Mapping[str, Parameter]) -> float:
        """For simulated processes: the share of the processor that is left to them."""
        raise NotImplementedError

    def begin(
        self, faults: ProcessFaults, fault: int, victims: list[Victim], params: Mapping[str, Parameter]
    ) -> Evidence:
        """Start slowing down real processes."""
        raise NotImplementedError

    def end(self, faults: ProcessFaults, fault: int) -> Evidence:
        raise NotImplementedError

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.backend.slow(active.index, active.fault.kind, active.targets, active.params)

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.backend.unslow(active.index, active.fault.kind, active.targets)


class OnClock(Steps):
    """The steps of clock faults. The backend reads the parameters ``offset_ns`` (a jump) and ``rate`` (a drift)."""

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.backend.clock_fault(active.index, active.fault.kind, active.targets, active.params)

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.backend.heal_clock(active.index, active.fault.kind, active.targets)
