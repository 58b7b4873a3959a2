"""A Hypothesis state machine that drives a simulated cluster: Hypothesis chooses the faults, and shrinks them.

Rules advance time, kill, restart, pause and resume agents, break and heal links, cut the power, and read every key. The
oracles are checked after each rule. At the end the run is healed and checked like any other, except for stalls during
the faults. In a test file::

    from harness.paxos.hypothesis_machine import machine_of

    TestMyCluster = machine_of(Plan(cluster=Cluster("classic"))).TestCase

For disk faults, clock faults, and faults triggered in the middle of a node's step, use ``nemesis.hypothesis_plans``.
"""

import msgspec
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.paxos.backends.simulated.simulation import SimulatedRun, Simulation
from harness.record.results import Violation
from nemesis.backend_interface import LinkRule
from nemesis.faults import KINDS
from nemesis.plan import MILLISECOND, Plan, Workload
from paxos_impl.parts import Parts

SMALL = Plan(settle_ns=1500 * MILLISECOND, workload=Workload(clients=3, rate=100.0, keys=2))
"""A cluster of three replicas under a light load of writes, reads and compare-and-sets."""
_AGENTS = st.integers(0, 6)
"""Rules are declared before the cluster is known, so ``_agent`` takes these numbers modulo its size."""


class SteppedSimulation(Simulation):
    """A simulation whose fault phase is driven by the caller; ``finish`` does the rest."""

    def begin(self) -> None:
        for process in self.processes:
            self.cluster.start(process)
        self.loop.at(self.loop.now_ns, self.cluster.load.start)

    def advance(self, length_ns: int) -> None:
        self.loop.run_until(self.loop.now_ns + length_ns)

    def read_back(self) -> None:
        """Let the clients read every key, once, as soon as they are idle."""
        self.clients.read_back(self.loop.now_ns)
        self.cluster.load.flush()

    def finish(self) -> SimulatedRun:
        """Heal, let the cluster settle, cut its power, and check the run."""
        self.nemesis.resume([process.id for process in self.processes])
        self.plan = msgspec.structs.replace(self.plan, duration_ns=self.loop.now_ns)
        return self.run()

    def violations(self) -> list[Violation]:
        return self.observer.crashes + self.observer.oracles.violations

    def _start_clients(self) -> None:
        """Do nothing: ``begin`` has already started the clients."""

    def _watch_for_stalls(self) -> None:
        """Do nothing: the faults are over, and the healed cluster says nothing about what it could do during them."""


class ClusterMachine(RuleBasedStateMachine):
    """Rules over one cluster. Subclasses set ``plan`` and, for planted bugs, ``parts``; ``machine_of`` makes one."""

    plan: Plan = SMALL
    parts: Parts | None = None

    def __init__(self) -> None:
        super().__init__()
        self.simulation = SteppedSimulation(self.plan, parts=self.parts)
        self.agents = len(self.simulation.processes)
        self.faults = 0
        self.cut: set[int] = set()
        """The indexes of the active link faults."""

    def _agent(self, number: int) -> SimulatedProcess:
        return self.simulation.processes[number % self.agents]

    @initialize(warm_ms=st.sampled_from([0, 50, 400]))
    def begin(self, warm_ms: int) -> None:
        self.simulation.begin()
        self.simulation.advance(warm_ms * MILLISECOND)

    @rule(length_ms=st.sampled_from([1, 2, 5, 10, 30, 100, 250]))
    def advance(self, length_ms: int) -> None:
        self.simulation.advance(length_ms * MILLISECOND)

    @rule(agent=_AGENTS, back=st.booleans())
    def kill(self, agent: int, back: bool) -> None:
        self.simulation.nemesis.kill([self._agent(agent).id])
        if back:
            self.restart({agent})

    @rule(agents=st.sets(_AGENTS, min_size=1))
    def restart(self, agents: set[int]) -> None:
        self.simulation.nemesis.restart([process.id for process in map(self._agent, sorted(agents)) if not process.up])
        self.simulation.advance(10 * MILLISECOND)

    @rule(agent=_AGENTS)
    def pause(self, agent: int) -> None:
        if self._agent(agent).up:
            self.simulation.nemesis.pause([self._agent(agent).id])

    @rule(agent=_AGENTS)
    def resume(self, agent: int) -> None:
        self.simulation.nemesis.resume([self._agent(agent).id])

    @rule(
        agents=st.sets(_AGENTS, min_size=1),
        unsynced=st.sampled_from(["lost", "torn", "garbled", "kept"]),
        seed=st.integers(0, 3),
        back=st.booleans(),
    )
    def power_cut(self, agents: set[int], unsynced: str, seed: int, back: bool) -> None:
        self.simulation.nemesis.power_cut(sorted({self._agent(agent).id for agent in agents}), unsynced, seed)
        if back:
            self.restart(agents)

    @rule(sender=_AGENTS, receiver=_AGENTS)
    def cut_link(self, sender: int, receiver: int) -> None:
        """Cuts one direction only."""
        self._disturb("partition", sender, receiver)

    @rule(kind=st.sampled_from(["delay", "drop", "duplicate"]), sender=_AGENTS, receiver=_AGENTS)
    def disturb_link(self, kind: str, sender: int, receiver: int) -> None:
        self._disturb(kind, sender, receiver)

    @rule()
    def heal_links(self) -> None:
        for fault in sorted(self.cut):
            self.simulation.nemesis.remove_links(fault)
        self.cut.clear()

    @rule()
    def request(self) -> None:
        """Read every key, in addition to the load."""
        self.simulation.read_back()

    @invariant()
    def nothing_is_violated(self) -> None:
        violations = self.simulation.violations()
        assert not violations, f"{violations[0].rule}: {violations[0].sentence}"

    def teardown(self) -> None:
        """Heal and check the run as at the end of a plan, unless it has already failed."""
        has_begun = self.simulation.processes[0].incarnation > 0
        if self.simulation.violations() or not has_begun:
            return
        self.heal_links()
        violations = self.simulation.finish().violations
        assert not violations, f"{violations[0].rule}: {violations[0].sentence}"

    def _disturb(self, kind: str, sender: int, receiver: int) -> None:
        sender_id = self._agent(sender).id
        other = self._agent(receiver).id
        if sender_id == other:
            return
        params = {name: spec.default for name, spec in KINDS[kind].params.items()}
        self.simulation.nemesis.add_links(
            [LinkRule(self.faults, kind, sender_id, other, params, f"machine {self.faults}")]
        )
        self.cut.add(self.faults)
        self.faults += 1


def machine_of(plan: Plan, parts: Parts | None = None) -> type[ClusterMachine]:
    """A machine for the plan's cluster, load and timing, without its faults.

    Pass ``parts`` to run it with a planted bug.
    """
    plain = msgspec.structs.replace(plan, faults=())
    return type("ClusterMachineOfPlan", (ClusterMachine,), {"plan": plain, "parts": parts})
