"""How soon the search over message orders finds the planted safety bugs that timed runs need longest for.

The time of the timed runs is not measured again, which would take hours. It is the median number of events until the
kill in ``docs/kill-matrix.json``, multiplied by the processor time of an event, as measured here.
"""

import itertools
import json
import math
import statistics
import time
from collections.abc import Callable

from benchmarks.children import ROOT
from benchmarks.measure import Report, Table
from harness.paxos.mutation.aim import PORTFOLIO
from harness.paxos.mutation.trial import SEEDS_PER_TRIAL, first_violation, plan_for
from harness.paxos.strategies.message_orders import NAME
from paxos_impl.mutants.registry import find, plant
from paxos_impl.parts import CORRECT

BUGS = 20
TRIALS = 3
TIMED_PLANS = 40
"""The cost of an event is measured over this many plans of the portfolio."""
GOAL = 10
"""A trial ends once it can no longer be this many times sooner than timed runs."""


def report(quick: bool, say: Callable[[str], None]) -> Report:
    event_s = _seconds_per_event(2 if quick else TIMED_PLANS)
    rows = []
    speedups = []
    for bug, events in slowest_safety_bugs()[-2 if quick else 0 :]:
        timed_s = events * event_s
        limit_s = timed_s / GOAL
        trials_s = _trials(bug, limit_s, 1 if quick else TRIALS)
        speedups.append(timed_s / statistics.median_high(trials_s))
        shown = ", ".join(f"{seconds:.1f}" if seconds < math.inf else f"over {limit_s:.1f}" for seconds in trials_s)
        rows.append((bug, f"{timed_s:.0f}", shown, _shown(speedups[-1])))
        say("  ".join(rows[-1]))
    table = Table(
        "Processor seconds until a planted bug is found",
        ("bug", "timed runs", "message orders, each trial", "times sooner, at the median"),
        (*rows, ("median", "", "", _shown(statistics.median_low(speedups)))),
        notes=(f"An event of a timed run took {event_s * 1e6:.0f} µs.",),
    )
    return Report((table,))


def _shown(speedup: float) -> str:
    return f"{speedup:.0f}" if speedup >= GOAL else f"under {GOAL}"


def slowest_safety_bugs() -> list[tuple[str, float]]:
    """(bug, its median events until the kill), the slowest first. Leases need a clock, so their bugs are left out."""
    found = []
    for row in json.loads((ROOT / "docs" / "kill-matrix.json").read_text())["rows"]:
        if row["strategy"] != PORTFOLIO or not row["events_median"] or "+" in row["mutant"]:
            continue
        (bug,) = find(row["mutant"])
        if bug.breaks != "P" and not any(rule.startswith("lease/") for rule in row["rules"]):
            found.append((bug.id, row["events_median"]))
    return sorted(found, key=lambda item: -item[1])[:BUGS]


def _seconds_per_event(plans: int) -> float:
    first_violation(plan_for(PORTFOLIO, 0, []), CORRECT)  # imports
    began_s = time.process_time()
    events = sum(first_violation(plan_for(PORTFOLIO, seed, []), CORRECT)[1] for seed in range(1, plans + 1))
    return (time.process_time() - began_s) / events


def _trials(bug: str, limit_s: float, trials: int) -> list[float]:
    """The time of each trial; infinite for a miss. They end early once most of them have missed."""
    times_s: list[float] = []
    while len(times_s) < trials and 2 * times_s.count(math.inf) <= trials:
        times_s.append(_seconds_to_kill(bug, (len(times_s) + 1) * SEEDS_PER_TRIAL, limit_s))
    return times_s


def _seconds_to_kill(bug: str, first_seed: int, limit_s: float) -> float:
    mutants = find(bug)
    parts = plant(mutants)
    began_s = time.process_time()
    for seed in itertools.count(first_seed):
        plan = plan_for(NAME, seed, mutants)
        violation, _ = first_violation(plan, parts)
        used_s = time.process_time() - began_s
        if violation is not None:
            if first_violation(plan, CORRECT)[0] is not None:
                raise AssertionError(f"the plan of seed {seed} fails without a planted bug")
            return used_s
        if used_s > limit_s:
            break
    return math.inf
