"""A backend whose nodes are only sets of names, and a way to begin and end faults on it."""

from collections import Counter

from nemesis.backend_interface import AgentView
from nemesis.draws import stream
from nemesis.faults import KINDS, Fault, fault_params
from nemesis.faults.active_links import Links
from nemesis.faults.evidence import took_effect
from nemesis.faults.power import OUT_OF_ORDER
from nemesis.faults.steps import Active, Nodes

NAMES = ("n1", "n2", "n3")
NODES = range(len(NAMES))


def names_of(nodes):
    return [NAMES[node] for node in sorted(nodes)]


def evidence_for(nodes):
    return {name: {} for name in names_of(nodes)}


class PlainBackend:
    """It rejects a signal that makes no sense, such as a second kill."""

    def __init__(self):
        self.time_ns = 0
        self.down = set()
        self.paused = set()
        self.unsynced = set()
        """The nodes whose disks have data that a power cut would lose."""
        self.starts = Counter()
        self.links = Links(seed=1)

    def now_ns(self):
        return self.time_ns

    def agents(self):
        return [AgentView(node, NAMES[node], "replica", up=node not in self.down) for node in NODES]

    def leader(self):
        return None

    def kill(self, agents):
        assert agents
        assert self.down.isdisjoint(agents)
        return self._take_down(agents)

    def power_cut(self, agents, unsynced, seed):
        self.unsynced -= set(agents)
        evidence = self._take_down(agents)
        return {name: {OUT_OF_ORDER: ["log"]} for name in evidence} if unsynced == "reordered" else evidence

    def _take_down(self, agents):
        self.down |= set(agents)
        self.paused -= set(agents)
        return evidence_for(agents)

    def restart(self, agents):
        assert agents
        assert self.down.issuperset(agents)
        self.down -= set(agents)
        self.starts.update(agents)
        return evidence_for(agents)

    def pause(self, agents):
        assert agents
        assert (self.down | self.paused).isdisjoint(agents)
        self.paused |= set(agents)
        return evidence_for(agents)

    def resume(self, agents):
        self.paused -= set(agents)
        return evidence_for(agents)

    def add_links(self, rules):
        return self.links.add(rules)

    def remove_links(self, fault):
        return self.links.remove(fault)


class BackendWithProcesses(PlainBackend):
    """Each node but the last has the named processes. The sets hold (node, process)."""

    def __init__(self):
        super().__init__()
        self.dead = set()
        self.stopped = set()
        self.upgrades = Counter()
        self.waited_ns = {}
        """Node -> how long it was last given to exit."""

    def _having(self, agents, process):
        return {(node, process) for node in agents if node != NODES[-1]}

    def terminate(self, agents, process="", upgrade=False):
        self.upgrades.update(agents if upgrade else ())
        return self.kill_process(agents, process) if process else self._take_down(set(agents) - self.down)

    def await_exit(self, agents, within_ns, process=""):
        self.waited_ns |= dict.fromkeys(agents, within_ns)
        return evidence_for(agents)

    def kill_process(self, agents, process):
        hit = self._having(agents, process) - self.dead
        self.dead |= hit
        return evidence_for(node for node, _ in hit)

    def restart_process(self, agents, process):
        self.dead -= self._having(agents, process)
        return {}

    def pause_process(self, agents, process, on):
        hit = self._having(agents, process)
        self.stopped = self.stopped | hit if on else self.stopped - hit
        return evidence_for(node for node, _ in hit)


class Injector:
    """Calls the steps of faults as the scheduler does."""

    def __init__(self, backend, client_links=False):
        self.backend = backend
        self.announced_starts = Counter()
        self.nodes = Nodes(backend, client_links, lambda node: self.announced_starts.update([node]))
        self._begun = 0

    def begin(self, kind, targets, process="", **params):
        self._begun += 1
        fault = Fault(kind, params=params, process=process)
        key = f"fault {self._begun}"
        names = tuple(NAMES[node] for node in targets)
        now_ns = self.backend.now_ns()
        active = Active(self._begun, fault, fault_params(fault), list(targets), names, stream(key), key, now_ns, {})
        active.evidence = steps_of(active).inject(active, self.nodes)
        return active

    def end(self, active):
        """Returns the evidence of the healing."""
        evidence = steps_of(active).heal(active, self.nodes)
        self.nodes.release(active)
        active.evidence |= evidence
        return evidence


def steps_of(active):
    kind = KINDS[active.fault.kind]
    return kind.on_process if active.fault.process else kind.steps


def has_taken_effect(active):
    return took_effect(active.fault.kind, active.names, active.evidence)
