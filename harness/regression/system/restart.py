"""Measures what a crash costs: the service while a node is down, and how soon that node is of use again.

If a node has not recovered when the run ends, a second run waits longer.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from statistics import fmean
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.record.rows import RecordedRun
from harness.regression.system.bench import Bench
from harness.regression.system.cost_names import LOST, MEAN
from harness.regression.system.runs import CostRun, recorded
from harness.regression.system.scope.aspects import Seen
from harness.regression.system.scope.comparison import watched_lines
from harness.regression.system.service import Amounts, Return, Service, removal
from harness.systems.loading.from_plan import system_of
from nemesis.draws import between, stream
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND
from nemesis.tolerance.fault_model import named_nodes

KILL = "kill"
CLUSTER_RESTART = "cluster restart"
CATCH_UP = "catch-up time"
SERVES = "time until it serves again"
UNFINISHED = "a node that had not recovered when the run ended"
ABSENCE_NS = (3 * SECOND, 5 * SECOND)
"""Long enough for a back-off to grow. The seed chooses, so that the return meets different phases of the timers."""
OUTAGE_NS = (100 * MILLISECOND, 300 * MILLISECOND)
TAKEOVERS_PER_ABSENCE = 4
"""The killed node may have led, so the first half of its absence must have room for a takeover."""
WAITS_NS = (SECOND, 15 * SECOND)
"""How long the load goes on after the return, in the first run and in the second."""
LEAST_GAP_NS = 50 * MILLISECOND
MAX_REQUESTS = 150
"""A longer run gets a lower rate."""
CALM_REQUESTS = 12


class _Times(NamedTuple):
    removed_ns: int
    returned_ns: int


def fault_of(bench: Bench, scenario: str) -> Fault | None:
    """It has no times yet. None if the system does not get this scenario."""
    service = bench.service()
    if scenario == CLUSTER_RESTART:
        return service.restart_of_cluster()
    nodes = service.to_kill(bench.fit.takeover.node if bench.fit.takeover else "")
    return removal("kill", named_nodes(nodes)) if nodes else None


def measure_restart(bench: Bench, scenario: str, seed: int) -> CostRun:
    fault = fault_of(bench, scenario)
    if fault is None:
        return CostRun({}, "the system does not claim to tolerate its fault")
    absence_ns = between(stream(f"{seed}/{scenario}"), *(ABSENCE_NS if scenario == KILL else OUTAGE_NS))
    if scenario == KILL and bench.fit.takeover:
        absence_ns = max(absence_ns, TAKEOVERS_PER_ABSENCE * bench.fit.takeover.recovery_ns)
    fault = replace(fault, duration_ns=absence_ns)
    first, second = WAITS_NS
    run = _run(bench, scenario, seed, fault, first)
    unfinished = [name for name, parts in run.sample.items() if UNFINISHED in parts]
    if not unfinished:
        return run
    longer = _run(bench, scenario, seed, fault, second)
    return run._replace(sample=run.sample | {name: longer.sample[name] for name in unfinished if name in longer.sample})


def _run(bench: Bench, scenario: str, seed: int, fault: Fault, wait_ns: int) -> CostRun:
    service = bench.service()
    max_rate = bench.fit.max_rate or system_of(bench.first_plan).max_rate
    spread_ns = (fault.duration_ns + wait_ns) // MAX_REQUESTS
    gap_ns = max(LEAST_GAP_NS, 2 * bench.fit.latency_ns, int(SECOND / max_rate) + 1, spread_ns)
    calm_ns = CALM_REQUESTS * gap_ns
    fields = {
        "seed": seed,
        "duration_ns": calm_ns + fault.duration_ns + max(wait_ns, calm_ns),
        "workload": service.load | {"rate": SECOND / gap_ns},
        "faults": [replace(fault, at_ns=calm_ns)],
    }
    plan = bench.plan(fields, f"the scenario {scenario!r}")
    with recorded(bench, plan, scenario) as (directory, _):
        case = Case(RecordedRun(directory), plan)
        injected = next((one for one in Recording(case).faults if one.index == 0), None)
        if injected is None:
            return CostRun({}, "its fault had no effect")
        times = _Times(injected.start_ns, injected.start_ns + fault.duration_ns)
        sample = _recovery(service, case, injected.nodes, times, catches_up=scenario == KILL)
        if scenario == KILL:
            sample |= _at_others(service, case, injected.nodes, times, may_have_led=bench.fit.takeover is not None)
        sentence = "" if sample else "no request shows its cost"
        return CostRun(sample, sentence, seen=Seen(watched_lines(directory, plan, bench.watched)))


def _recovery(service: Service, case: Case, nodes: Sequence[str], times: _Times, *, catches_up: bool) -> Amounts:
    """The slowest node counts."""
    measures: Mapping[str, Callable[[str], Return | None]] = {
        CATCH_UP: lambda node: service.caught_up(case, node, times.returned_ns) if catches_up else None,
        SERVES: lambda node: service.served_again(case, node, *times),
    }
    sample: Amounts = {}
    for name, measure in measures.items():
        reached_ns = [one.reached_ns for one in map(measure, nodes) if one is not None]
        finished_ns = [time_ns for time_ns in reached_ns if time_ns is not None]
        if len(finished_ns) < len(reached_ns):
            later = case.logs.between(case.plan.duration_ns, math.inf)
            ended_ns = later[-1].time_ns if later else case.plan.duration_ns
            sample[name] = {UNFINISHED: ended_ns - times.returned_ns}
        elif finished_ns:
            sample[name] = {"": max(0, max(finished_ns) - times.returned_ns)}
    return sample


def _at_others(service: Service, case: Case, nodes: Sequence[str], times: _Times, *, may_have_led: bool) -> Amounts:
    """The requests to the other nodes, which the return may disturb too. A takeover has a cost of its own."""
    from_ns = (times.removed_ns + times.returned_ns) // 2 if may_have_led else times.removed_ns
    requests = service.requests(case, times.removed_ns)
    asked = [one for one in requests if from_ns <= one.sent_ns < case.plan.duration_ns and one.node not in nodes]
    latencies_ns = [one.answered_ns - one.sent_ns for one in asked if one.answered_ns is not None]
    if not asked:
        return {}
    lost = {LOST: {"": 1 - len(latencies_ns) / len(asked)}}
    return lost | {MEAN: {"": fmean(latencies_ns)}} if latencies_ns else lost
