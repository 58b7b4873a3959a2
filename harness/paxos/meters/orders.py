"""Searches the orders of messages. A run takes milliseconds, so one request makes many."""

from mmap import mmap

import msgspec
from msgspec.structs import replace

from harness.paxos.backends.simulated.simulation import simulate
from harness.paxos.meters import hits
from harness.paxos.meters.requests import Checked, CheckOrders
from harness.paxos.meters.variations import varied
from nemesis.plan import Plan, encode_plan
from nemesis.strategies import STRATEGIES, generate

STRATEGY = "message-orders"


def check(request: CheckOrders) -> Checked:
    if STRATEGY not in STRATEGIES:
        return Checked(runs=0)
    marks = hits.HITS if isinstance(hits.HITS, mmap) else bytearray()
    marked_by_imports = marks[:]
    executed = []
    plans = []
    for number in range(request.runs):
        plan = _plan(request, number)
        for first in simulate(plan, stop_at_first=True).violations:
            return Checked(first.rule, first.sentence, encode_plan(plan), runs=number + 1)
        executed.append(hits.marked(bytes(marks)))
        plans.append(msgspec.json.encode(plan))
        marks[:] = marked_by_imports
    return Checked(runs=request.runs, executed=tuple(executed), plans=tuple(plans))


def _plan(request: CheckOrders, number: int) -> Plan:
    seed = request.first_seed + number
    if request.parents:
        return varied(msgspec.json.decode(request.parents[number], type=Plan), seed)
    return replace(generate(STRATEGY, seed), name="gate")
