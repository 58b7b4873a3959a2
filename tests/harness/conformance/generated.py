"""Generates a specification or picks a workload, and provides a correct service for it."""

import random
import textwrap
from collections import defaultdict, deque
from copy import deepcopy
from typing import NamedTuple

import pytest

from harness.workloads.catalogue import find_workload
from tests.harness.conformance.backend import run
from tests.harness.conformance.rows import Row
from tests.harness.conformance.stores import Declined

SEEDS = [pytest.param(seed, marks=pytest.mark.slow if seed < 7 else pytest.mark.nightly) for seed in range(70)]
HEAD = """
from harness import ANY, Specification, earlier, invariant, key, operation, unique

class Generated(Specification):
    def __init__(self):
        self.items = []
"""
SHAPES = {
    "whole": """
        @operation(k={key}, item=unique(), weight=3)
        def put(self, k, item):
            self.items = sorted([*self.items, item])

        @operation(k={key}, stale={stale})
        def read(self, k):
            return set(self.items)
        """,
    "member": """
        @operation(k={key}, item=unique(), weight=3)
        def put(self, k, item):
            self.items = sorted([*self.items, item])

        @operation(k={key}, wanted=earlier("put", "item"), stale={stale})
        def read(self, k, wanted):
            return wanted in self.items
        """,
    "pairs": """
        @operation(k={key}, row=range({size}), column=list("abc"), weight=3)
        def put(self, k, row, column):
            self.items = sorted([*self.items, (row, column)])

        @operation(k={key}, x=range({size}), y=list("abc"), stale={stale})
        def read(self, k, x, y):
            return self.items.count((x, y))
        """,
    "annotated": """
        @operation(k={key}, item=unique(), weight=3)
        def put(self, k, item):
            self.items = sorted([*self.items, item])

        @operation(k={key}, stale={stale})
        def read(self, k, text: str):
            return self.items.count(text)
        """,
    "invariant": """
        linearizable = False

        @operation(k={key}, item=unique(), weight=3)
        def put(self, k, item):
            self.items = sorted([*self.items, item])

        @operation(k={key})
        def read(self, k):
            return set(self.items)

        @invariant
        def nothing_is_lost(self, history):
            for read in history.final("read"):
                for put in history.returned("put"):
                    assert put.arguments["item"] in read.result
        """,
}
STRICT_WORKLOADS = ("plain-register", "plain-register@+delete")
LAGGING_WORKLOADS = ("broadcast", "set@eventual")
QUERIES = ("read", "members")


class Cell:
    """One key of the bundled workloads."""

    def __init__(self):
        self.value = None
        self.items = set()

    def read(self, key):
        return self.value

    def write(self, key, value):
        self.value = value

    def delete(self, key):
        self.value = None

    def add(self, key, item):
        self.items.add(item)

    def members(self, key):
        return self.items


def specified(folder, body):
    path = folder / "generated_specification.py"
    path.write_text(HEAD + textwrap.indent(textwrap.dedent(body), "    "))
    name = f"{path}:Generated"
    return Row(name, state=find_workload(name).description.class_)


def generate(seed, folder, *, lags):
    """The shapes and the bundled workloads take turns."""
    rng = random.Random(seed)
    kinds = [*SHAPES, *(LAGGING_WORKLOADS if lags else STRICT_WORKLOADS)]
    kind = kinds[seed % len(kinds)]
    if kind not in SHAPES:
        return Row(kind, state=Cell)
    key = rng.choice(["key()", "key()", 'key("red", "blue")'])
    return specified(folder, SHAPES[kind].format(key=key, stale=lags, size=rng.choice([3, 6, 100_000])))


class Job(NamedTuple):
    due_s: float
    f: str
    arguments: tuple


class Service:
    """Acknowledges a change at once, and applies it after ``lag_s``. All nodes share one durable state."""

    recovery_s = 8
    seed = 0
    lag_s = 0
    job_s = 0
    """One worker needs this long for each change."""
    leader = None
    """If set, the other nodes refuse everything."""
    lost_connections = 0
    respells = False

    def __init__(self, row, clock):
        self.clock = clock
        self.rng = random.Random(self.seed)
        self.objects = defaultdict(row.state)
        self.waiting = deque()
        self.done = []
        self.losses = self.rng.sample(range(60), self.lost_connections)
        self.calls = 0

    def restart(self, nodes):
        pass

    def call(self, node, session, f, arguments):
        if self.leader not in (None, node):
            raise Declined("ask another node")
        self.calls += 1
        is_lost = self.calls in self.losses
        if is_lost and self.rng.random() < 0.5:
            raise ConnectionResetError("the request was lost")
        if f not in QUERIES:
            self.accept(Job(self.clock() + self.lag_s, f, arguments))
        self.work()
        if is_lost:
            raise ConnectionResetError("the reply was lost")
        return self.spelled(self.apply(f, arguments)) if f in QUERIES else None

    def accept(self, job):
        free_s = self.waiting[-1].due_s if self.waiting else 0
        self.waiting.append(job._replace(due_s=max(free_s, job.due_s) + self.job_s))

    def work(self):
        while self.waiting and self.waiting[0].due_s <= self.clock():
            job = self.waiting.popleft()
            self.apply(job.f, job.arguments)
            self.done.append(job)

    def apply(self, f, arguments):
        return deepcopy(getattr(self.objects[arguments[0]], f)(*arguments))

    def spelled(self, result):
        if self.respells and isinstance(result, set):
            return tuple(self.rng.sample(sorted(result), len(result)))
        if self.respells and type(result) is int:
            return float(result)
        return result


def results_of(row, service, folder, monkeypatch, *, seed=1, power_cut=True, fault="kill", **habits):
    service = type(service.__name__, (service,), {"seed": seed, **habits})
    return run(row, service, folder / "run", monkeypatch, power_cut=power_cut, seed=seed, fault=fault)


def rules_of(results):
    return {violation.rule for violation in results.violations}


def excused(results, rule):
    return next((excuse.example for excuse in results.excused if excuse.rule == rule), "")
