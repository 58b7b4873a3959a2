"""The tracer stops at only some printed steps. Faults and aimed reads must come at the same lines as if it stopped at all."""

import random
from types import SimpleNamespace

import pytest

from harness.programs.consensus.running.client_moments import ClientMoments
from harness.programs.virtual.tracer.printed_steps import StepFinder
from nemesis.triggers import printed_steps
from nemesis.triggers.printed_steps import ACCEPTED, LEARNED, PROMISED, STEP, Party
from tests.harness.programs.consensus.strategy.test_search import THREE_REPLICAS
from tests.nemesis.scheduling.test_episodes import Player, cut

PATTERNS = {
    PROMISED: r"promised (?P<instance>\d*) (?P<ballot>\d+)",
    ACCEPTED: r"accepted (?P<instance>\d+) (?P<ballot>\d+)",
    LEARNED: r"learned (?P<instance>\d+)",
}
EVENTS = [event for event in printed_steps.EVENTS if event not in printed_steps.OF_MESSAGES]


class TracedPlayer(Player):
    """``effects``: each fault's edge and each word to the clients, with the number of lines before it."""

    def __init__(self, faults, *, has_clients, stops_always):
        self.lines = self.stops = 0
        self.effects = []
        self._stops_always = stops_always
        self._moments = None
        super().__init__(faults)
        self._is_stopped = True
        self._tracer = SimpleNamespace(thread_in_call=lambda: None, report=self._report)
        arrivals = SimpleNamespace(endpoint=lambda node, pid: SimpleNamespace(party=Party(node, pid), senders=()))
        self._finder = StepFinder(self._tracer, arrivals, PATTERNS)
        if has_clients:
            clients = SimpleNamespace(send_to_clients=lambda word: self.effects.append((self.lines, word)))
            run = SimpleNamespace(phase="torture", names=THREE_REPLICAS.nodes, backend=clients)
            self._moments = ClientMoments(run, may_skip=True)
            self.scheduler.stages.on_step = self._moments.follow_step
            self.scheduler.stages.urgent_steps = self._moments.urgent_steps

    def _record(self, edge, index, kind, names, evidence):
        self.effects.append((self.lines, edge, index, names))
        if self._moments and edge != "note":
            self._moments.follow_fault(SimpleNamespace(edge=edge, kind=kind, targets=names))

    def _report(self, node, kind):
        self._is_stopped = True

    def reads(self, node, line):
        if STEP not in self.scheduler.watched_kinds:
            return
        if self._is_stopped:
            self._finder.wait_for(self.backend.step_waits())
        self.lines += 1
        self._is_stopped = self._stops_always
        self._finder.read(node, f"{line}\n".encode())
        if self._is_stopped:
            self.stops += 1
            self.backend.steps += self._finder.take()
            self.scheduler.observe(node, "replica", STEP, 0, self.now_ns)


def generated_lines(rng):
    ballot = 1
    for instance in range(1, 60):
        for _ in range(rng.choice((1, 1, 1, 2, 3))):
            if rng.random() < 0.3:
                ballot += 1
                scope = rng.choice(("", instance))
                yield from ((node, f"promised {scope} {ballot}") for node in rng.sample(range(3), rng.randint(0, 3)))
            yield from ((node, f"accepted {instance} {ballot}") for node in rng.sample(range(3), rng.randint(1, 3)))
        yield from ((node, f"learned {instance}") for node in rng.sample(range(3), rng.choice((1, 2, 3, 3, 3))))
        if rng.random() < 0.3:
            yield rng.randrange(3), f"learned {rng.randint(1, instance)}"
        if rng.random() < 0.3:
            yield rng.randrange(3), f"accepted {rng.randint(1, instance)} {ballot}"


def generated_faults(rng):
    def event():
        return rng.choice(("", "2nd ", "5th ")) + STEP + rng.choice(EVENTS)

    stages = [(episode, stage) for episode in range(1, 9) for stage in range(1, rng.randint(2, 3))]
    return [cut(episode, stage, event(), until=event(), target="step:author") for episode, stage in stages]


@pytest.mark.parametrize(("has_clients", "share_of_stops"), [(False, 0.2), (True, 0.8)])
def test_skipped_stops_change_nothing(has_clients, share_of_stops):
    lines = stops = effects = 0
    for seed in range(25):
        faults = generated_faults(random.Random(seed))
        eager, lazy = (TracedPlayer(faults, has_clients=has_clients, stops_always=always) for always in (True, False))
        for node, line in generated_lines(random.Random(seed)):
            eager.reads(node, line)
            lazy.reads(node, line)
        assert lazy.effects == eager.effects, seed
        lines += lazy.lines
        stops += lazy.stops
        effects += len(lazy.effects)
    assert effects > 200
    assert stops < share_of_stops * lines
