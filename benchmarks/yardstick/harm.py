"""Simulates one mutant until it is clear whether it is harmful, and how hard its harm is to find."""

import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Literal

import msgspec

from benchmarks.yardstick.program import Code
from benchmarks.yardstick.simulator import Harm, simulate

CALM_RUNS = 20
MIN_RUNS = 30
MAX_RUNS = 250
ENOUGH_FAILURES = 3
MIN_RUNS_PER_FAILURE = 3
ENDLESS_S = 2.0
"""The processor time after which a run counts as an endless loop. Most runs take milliseconds."""


class Simulated(msgspec.Struct, frozen=True, omit_defaults=True):
    outcome: Literal["safety", "stall", "too easy", "no harm seen", "fails without faults", "crashes"]
    runs: int = 0
    failing_seeds: tuple[int, ...] = ()
    first_failure_s: float = 0.0
    """The processor time that the simulator needed to find the harm."""


def judge(code: Code, patience: int = MAX_RUNS) -> Simulated:
    """Gives up after ``patience`` runs without a failure.

    A mutant is a `stall` only if none of its runs was unsafe. One that raises or never returns `crashes`.
    """
    try:
        if any(_simulate(code, seed, with_faults=False) for seed in range(CALM_RUNS)):
            return Simulated("fails without faults")
        return _judge_under_faults(code, patience)
    except Exception:
        return Simulated("crashes")


def _judge_under_faults(code: Code, patience: int) -> Simulated:
    began_s = time.process_time()
    first_failure_s = 0.0
    harms: dict[int, Harm] = {}
    runs = 0
    while runs < MIN_RUNS or (runs < MAX_RUNS and len(harms) < ENOUGH_FAILURES):
        if harm := _simulate(code, runs, with_faults=True):
            harms[runs] = harm
            first_failure_s = first_failure_s or time.process_time() - began_s
        runs += 1
        if len(harms) * MIN_RUNS_PER_FAILURE > max(runs, MIN_RUNS):
            return Simulated("too easy", runs, tuple(harms), first_failure_s)
        if not harms and runs == patience:
            return Simulated("no harm seen", runs)
    return Simulated("safety" if Harm.SAFETY in harms.values() else "stall", runs, tuple(harms), first_failure_s)


def _simulate(code: Code, seed: int, with_faults: bool) -> Harm | None:
    with _processor_limit(ENDLESS_S):
        return simulate(code, seed, with_faults)


@contextmanager
def _processor_limit(limit_s: float) -> Iterator[None]:
    def interrupt(*_: object) -> None:
        raise TimeoutError

    earlier = signal.signal(signal.SIGPROF, interrupt)
    signal.setitimer(signal.ITIMER_PROF, limit_s)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, earlier)
