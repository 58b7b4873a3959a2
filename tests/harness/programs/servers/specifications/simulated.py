"""Histories of a simulated service, with the requests that the real workload sends."""

import copy
import heapq
import itertools
import random

from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, freeze
from harness.programs.servers.specifications.checking.model import SpecifiedModel
from harness.programs.servers.specifications.description import describe
from harness.programs.servers.specifications.dry_run import InventingChooser
from harness.programs.servers.specifications.execution import execute
from harness.programs.servers.specifications.workload import workload_of
from harness.workloads.specified.values import plain


def check(class_, history):
    return SpecifiedModel(describe(class_)).check_history(history)


def history_of(*calls):
    """Each call is (start, end, operation, arguments, result). One that ends at None got no answer."""
    ops = []
    for index, (start, end, name, arguments, result) in enumerate(calls):
        outcome = UNKNOWN if end is None else freeze(result)
        ops.append(
            Op(index, index, f"{name}()", None, freeze(arguments), outcome, start, NEVER if end is None else end)
        )
    return History(ops)


def simulate(class_, seed, calls, *, unanswered=0.02, lost_at=None, gap=300, service_class=None):
    """A call takes effect between its start and its end. An unanswered one does so at once, much later or never.

    The first change from call number ``lost_at`` on that is answered is forgotten.
    """
    description = describe(class_)
    rng = random.Random(seed)
    workload = workload_of(description, "")(rng.random, "v", 8)
    service = (service_class or Service)(description, workload, rng, lost_at)
    events = []
    serials = itertools.count()
    ops = []

    def later(time, action, *arguments):
        heapq.heappush(events, (time, next(serials), action, arguments))

    def send(time):
        client = rng.randrange(8)
        request = workload.next(client)
        if len(ops) + 1 < calls:
            later(time + 1 + int(rng.expovariate(1 / gap)), send)
        if request is None:
            return
        workload.sent(request)
        op = Op(
            len(ops), client, request.function, request.key and str(request.key), freeze(request.value), UNKNOWN, time
        )
        ops.append(op)
        effect = time + int(rng.expovariate(1 / 100))
        if rng.random() >= unanswered:
            later(effect, apply, request, op)
            return
        later(time + 2000, end, request, op, "info", None)
        if rng.random() < 0.6:
            later(effect + rng.choice([0, 0, 0, 10_000]), apply, request, None)

    def apply(time, request, op):
        service.time = time
        result = service.apply(request, op)
        if op is not None:
            later(time + int(rng.expovariate(1 / 100)), end, request, op, "ok", result)

    def end(time, request, op, outcome, result):
        workload.ended(op.process, request, outcome, result)
        if outcome == "ok":
            op.ret, op.result = time, freeze(result)

    later(0, send)
    time = 0
    while events:
        time, _, action, arguments = heapq.heappop(events)
        action(time, *arguments)
    return History(ops + list(_final_reads(workload, service, len(ops), time)))


def _final_reads(workload, service, first_index, time):
    for index, request in enumerate(workload.last(0), first_index):
        time += 2
        result = freeze(service.apply(request, None))
        key = request.key and str(request.key)
        yield Op(index, 0, request.function, key, freeze(request.value), result, time, time + 1)


class Service:
    def __init__(self, description, workload, rng, lost_at):
        self.description = description
        self.queries = workload.queries
        self.creates_keys = workload.requests.keys.are_created
        self.chooser = InventingChooser(rng.random)
        self.instances = {}
        self.lost_at = lost_at
        self.time = 0

    def apply(self, request, op):

        description = self.description
        instance = self.instances.get(request.key) or description.new_instance()
        if self.lost_at is not None and op is not None and op.index >= self.lost_at and request.f not in self.queries:
            self.lost_at = None
            instance = copy.deepcopy(instance)
        elif not (self.creates_keys and request.key is None):
            self.instances[request.key] = instance
        result = plain(execute(description, instance, description.operations[request.f], request.value, self.chooser))
        if self.creates_keys and request.key is None:
            self.instances[result] = instance
        return result
