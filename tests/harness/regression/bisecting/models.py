"""Seeded models of a project's history, which answer a bisection's runs without running anything."""

import math
from random import Random

from harness.regression.bisecting.finding import FindingQuestion
from harness.regression.bisecting.graph import Graph
from harness.regression.bisecting.journal import Journal, Trial
from harness.regression.bisecting.search import Search, Untestable
from harness.regression.bisecting.slowdown import SlowdownQuestion
from harness.regression.repository import Commit
from nemesis.plan.reproducer import Reproducer, Symptom

LOST = Symptom("durability/lost", "wrong data", "Lost write")
STALE = Symptom("linearizability/stale", "wrong data", "Stale read")
CRASH = Symptom("crash/exit", "crash", message="boom")
ODDS = 1000


def graph_of(parents):
    return Graph([Commit(str(position), "", 0) for position in range(len(parents))], parents)


def line(commits):
    return graph_of([[], *([position] for position in range(commits))])


def with_merges(commits, random):
    parents = [[]]
    tips = [0]
    while len(parents) < commits:
        if len(tips) > 1 and random.random() < 0.25:
            parents.append([tips.pop(), tips.pop()])
        else:
            tip = random.choice(tips)
            if random.random() > 0.25:
                tips.remove(tip)
            parents.append([tip])
        tips.append(len(parents) - 1)
    return graph_of([*parents, tips])


class Model:
    """``behave(commit, random)`` gives a trial. The commits in ``broken`` do not build."""

    batch = 1

    def __init__(self, behave, seed=0, broken=(), interrupt_after=math.inf):
        self.behave = behave
        self.seed = seed
        self.broken = broken
        self.interrupt_after = interrupt_after
        self.runs = 0

    def build(self, commit):
        self.commit = int(commit.hash)
        if self.commit in self.broken:
            raise Untestable("it does not build")

    def run(self, numbers):
        if self.runs >= self.interrupt_after:
            raise KeyboardInterrupt
        self.runs += len(numbers)
        return [self.behave(self.commit, Random(f"{self.seed}/{self.commit}/{number}")) for number in numbers]


def bug(graph, culprit, rate):
    return lambda commit, random: Trial((LOST,) if graph.contains(commit, culprit) and random.random() < rate else ())


def measured(rate, random, variations=20):
    failed = max(1, sum(random.random() < rate for _ in range(variations)))
    return Reproducer((LOST,), "virtual", variations, variations, failed)


ALWAYS = Reproducer((LOST,), "virtual", 20, 20, 20)


def find_bug(graph, model, reproducer=ALWAYS, file=None, odds=ODDS, max_runs=1000):
    question = FindingQuestion(Journal(graph, model, file), graph.bad, reproducer, max_runs)
    question.begin()
    return Search(graph, question, odds).run()


def find_slowdown(graph, model):
    question = SlowdownQuestion(Journal(graph, model), graph.bad, "latency", "ns", ODDS)
    question.begin()
    return Search(graph, question, ODDS).run()
