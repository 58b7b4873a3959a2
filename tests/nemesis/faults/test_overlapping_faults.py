"""However kills, pauses and power cuts overlap, the nodes are in the state that the active faults demand."""

from collections import Counter
from itertools import product
from random import Random

import pytest

from nemesis.backend_interface import NotSupported
from nemesis.faults.evidence import NOT_LANDED, NOT_OBSERVED, took_effect
from nemesis.faults.steps import Steps
from nemesis.plan import SECOND
from tests.nemesis.faults.plain_backend import (
    NAMES,
    NODES,
    BackendWithProcesses,
    Injector,
    PlainBackend,
    has_taken_effect,
    names_of,
    steps_of,
)

SCRIPTS = 100
STEPS = 12


def play(model, random):
    """Begin and end faults in a random order. pytest shows the last script if it fails."""
    for _ in range(STEPS):
        if model.active and random.random() < 0.45:
            active = model.active.pop(random.randrange(len(model.active)))
            print("end", active.index)
            model.end(active)
        else:
            kind, options = random.choice(model.FAULTS)
            targets = sorted(random.sample(NODES, random.choice((0, 1, 1, 2, 2, 3))))
            print("begin", kind, options, targets)
            model.active.append(model.begin(kind, targets, options))
        model.check()


class WholeNodes:
    FAULTS = (
        ("kill", {}),
        ("pause", {}),
        ("pause", {}),
        ("power", {"unsynced": "lost"}),
        ("power", {"unsynced": "reordered"}),
        ("terminate", {}),
        ("upgrade", {}),
    )

    def __init__(self, never_restarted):
        self.backend = BackendWithProcesses()
        self.injector = Injector(self.backend)
        self.injector.nodes.crash_stop = self.never_restarted = never_restarted
        self.active = []
        self.lost = set()
        self.pauses = {}
        """A fault's index -> the nodes that were up at its start, and have not been taken down since."""
        self.reordered = set()
        self.upgrades = Counter()

    def held_down(self):
        return {node for active in self.active if active.fault.kind != "pause" for node in active.targets}

    def paused(self):
        return set().union(*self.pauses.values())

    def begin(self, kind, targets, params):
        was_down = self.backend.down.intersection(targets)
        was_paused = self.backend.paused.intersection(targets)
        running = set(targets) - was_down
        self.backend.unsynced = set(NODES)
        active = self.injector.begin(kind, targets, **params)

        assert set(NODES) - self.backend.unsynced == (set(targets) if kind == "power" else set())
        assert active.evidence.get("already_down") == (names_of(was_down) or None)
        assert has_taken_effect(active) == bool(targets if kind == "power" else running)
        is_graceful = kind in ("terminate", "upgrade")
        assert steps_of(active).disables(active, self.injector.nodes) == ([] if is_graceful else targets)
        if kind == "pause":
            assert active.evidence.get("already_paused") == (names_of(was_paused) or None)
            self.pauses[active.index] = running
            return active
        assert set(active.evidence) >= set(names_of(running))
        self.lost |= self.never_restarted.intersection(targets)
        self.pauses = {index: nodes - set(targets) for index, nodes in self.pauses.items()}
        if params.get("unsynced") == "reordered":
            self.reordered.update(targets)
        if kind == "upgrade":
            self.upgrades.update(targets)
        return active

    def end(self, active):
        evidence = self.injector.end(active)
        if active.fault.kind == "pause":
            own = self.pauses.pop(active.index)
            assert evidence.get("still_paused") == (names_of(own & self.paused()) or None)
            assert evidence.get("gone") == (names_of(set(active.targets) - own) or None)
        else:
            assert evidence.get("still_down") == (names_of(self.held_down().intersection(active.targets)) or None)

    def check(self):
        nodes = self.injector.nodes
        assert self.backend.down == self.held_down() | self.lost
        assert self.backend.paused == self.paused()
        assert self.backend.upgrades == self.upgrades
        assert self.backend.starts == self.injector.announced_starts
        assert (set(nodes.down), set(nodes.paused)) == (self.held_down(), self.paused())
        assert nodes.gone() == self.lost
        assert nodes.reordered == self.reordered


class NamedProcesses:
    FAULTS = tuple(
        (kind, {"process": name}) for kind, name in product(("kill", "pause", "terminate", "upgrade"), ("db", "web"))
    )

    def __init__(self, never_restarted):
        self.backend = BackendWithProcesses()
        self.injector = Injector(self.backend)
        self.injector.nodes.crash_stop = self.never_restarted = never_restarted
        self.active = []
        self.lost = set()
        self.upgrades = Counter()

    def held(self, *, paused):
        faults = [active for active in self.active if (active.fault.kind == "pause") == paused]
        return {(node, active.fault.process) for active in faults for node in active.targets if node != NODES[-1]}

    def begin(self, kind, targets, options):
        process = options["process"]
        out_of_reach = {NODES[-1]}
        if kind != "pause":
            out_of_reach |= {node for node, name in self.backend.dead if name == process}
        active = self.injector.begin(kind, targets, process)
        assert active.evidence["process"] == process
        assert active.evidence.get("already_down") == (names_of(out_of_reach.intersection(targets)) or None)
        assert has_taken_effect(active) == bool(set(targets) - out_of_reach)
        if kind == "upgrade":
            self.upgrades.update(targets)
        return active

    def end(self, active):
        self.backend.waited_ns.clear()
        self.injector.end(active)
        is_graceful = active.fault.kind in ("terminate", "upgrade")
        assert list(self.backend.waited_ns) == (active.targets if is_graceful else [])

    def check(self):
        self.lost |= {(node, name) for node, name in self.held(paused=False) if node in self.never_restarted}
        assert self.backend.dead == self.held(paused=False) | self.lost
        assert self.backend.stopped == self.held(paused=True)
        assert self.backend.upgrades == self.upgrades
        assert not self.backend.down


@pytest.mark.parametrize("never_restarted", [set(), {0}], ids=["all restart", "one does not"])
@pytest.mark.parametrize("model", [WholeNodes, NamedProcesses])
def test_fault_holds_its_targets_until_the_last_overlapping_one_ends(model, never_restarted, capsys):
    for seed in range(SCRIPTS):
        capsys.readouterr()
        play(model(never_restarted), Random(seed))


def test_process_of_a_paused_node_is_not_resumed():
    injector = Injector(BackendWithProcesses())
    of_process = injector.begin("pause", [0, 1], "db")
    injector.begin("pause", [0])
    injector.end(of_process)
    assert injector.backend.stopped == {(0, "db")}


@pytest.mark.parametrize("process", ["", "db"])
@pytest.mark.parametrize(
    ("params", "passed_s", "left_s"),
    [
        ({}, 3, {0: 7, 1: 27}),
        ({}, 11, {0: 0, 1: 19}),
        ({"grace_ns": 5 * SECOND}, 3, {0: 2, 1: 2}),
        ({"grace_ns": 50 * SECOND}, 3, {0: 47, 1: 47}),
    ],
)
def test_grace_period_counts_from_the_signal_and_the_plan_outranks_the_system(process, params, passed_s, left_s):
    backend = BackendWithProcesses()
    injector = Injector(backend)
    injector.nodes.grace_ns = {1: 30 * SECOND}
    backend.time_ns = 100 * SECOND
    active = injector.begin("terminate", [0, 1], process, **params)
    backend.time_ns += passed_s * SECOND
    assert set(injector.end(active)["stopped"]) == {"n1", "n2"}
    assert backend.waited_ns == {node: seconds * SECOND for node, seconds in left_s.items()}


@pytest.mark.parametrize(("kind", "process"), [("terminate", ""), ("terminate", "db"), ("kill", "db"), ("pause", "db")])
def test_backend_without_processes_refuses_their_faults_and_has_nothing_to_heal(kind, process):
    plain = Injector(PlainBackend())
    with pytest.raises(NotSupported):
        plain.begin(kind, [0], process)
    assert plain.end(Injector(BackendWithProcesses()).begin(kind, [0], process)) == {}


def test_kind_without_an_inject_step_is_refused():
    injector = Injector(PlainBackend())
    with pytest.raises(NotSupported):
        Steps().inject(injector.begin("kill", [0]), injector.nodes)


SEEN_STATES = {
    "stopped": {"state": "stopped"},
    "asleep": {"state": "sleeping", "confirmed": False},
    "waiting for a processor": {"state": "running", "confirmed": False},
    "resumed": {"state": "sleeping"},
    "not reported": {},
}


def test_pause_had_no_effect_if_every_target_slept_on():
    for states in product(SEEN_STATES, repeat=2):
        evidence = {name: SEEN_STATES[state] for name, state in zip(NAMES, states, strict=False)}
        assert took_effect("pause", NAMES[:2], evidence) == (states != ("asleep", "asleep")), states


@pytest.mark.parametrize("kind", ["kill", "pause", "power", "delay", "partition", "a kind of a later release"])
def test_any_objection_cancels_the_effect(kind):
    assert took_effect(kind, NAMES, {"delayed": 1})
    for objection in (*NOT_LANDED, NOT_OBSERVED):
        assert not took_effect(kind, NAMES, {"delayed": 1, objection: "a reason"})


def test_kind_with_a_counter_has_an_effect_only_if_that_has_counted():
    class Counting(Steps):
        effect_key = "hits"

    assert Counting().took_effect([], {"hits": 1})
    assert not Counting().took_effect(NAMES, {"hits": 0})
