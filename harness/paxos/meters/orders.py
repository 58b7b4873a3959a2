"""Searches the orders of messages. A run takes milliseconds, so one request makes many."""

from mmap import mmap

from msgspec.structs import replace

from harness.paxos.backends.simulated.simulation import simulate
from harness.paxos.meters import hits
from harness.paxos.meters.requests import Checked, CheckOrders
from nemesis.plan import encode_plan
from nemesis.strategies import STRATEGIES, generate

STRATEGY = "message-orders"


def check(request: CheckOrders) -> Checked:
    if STRATEGY not in STRATEGIES:
        return Checked(runs=0)
    marks = hits.HITS if isinstance(hits.HITS, mmap) else bytearray()
    marked_by_imports = marks[:]
    executed = []
    for number in range(request.runs):
        plan = replace(generate(STRATEGY, request.first_seed + number), name="gate")
        for first in simulate(plan, stop_at_first=True).violations:
            return Checked(first.rule, first.sentence, encode_plan(plan), runs=number + 1)
        executed.append(hits.marked(bytes(marks)))
        marks[:] = marked_by_imports
    return Checked(runs=request.runs, executed=tuple(executed))
