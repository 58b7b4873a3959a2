"""Checks or measures one plan in the simulator."""

import gc
import time
from bisect import bisect_right
from collections import Counter
from collections.abc import Mapping
from statistics import fmean
from typing import Any

import msgspec

from harness.paxos.backends.simulated.disk import SimulatedDisk
from harness.paxos.backends.simulated.simulation import SimulatedRun, Simulation
from harness.paxos.meters import requests
from harness.paxos.meters.allocations import AllocationTracer
from harness.paxos.meters.calls import count_calls
from harness.paxos.meters.latency import client_costs, wait_after_faults
from harness.paxos.meters.memory import growth, kept_bytes
from harness.paxos.meters.requests import Measure, Observed, Sample
from harness.paxos.meters.steps import StepMeter
from harness.paxos.meters.work import work_done
from nemesis.plan import Plan
from paxos_impl.messages import FIRST_CLIENT_ADDRESS

SIZE_SAMPLES = 9
LARGE_STATE_BYTES = 1_000_000
"""Going through a larger state is slow, so only every fourth sample of its size is taken."""
LAG_EVERY_NS = 2_300_000
"""No timeout is a multiple of this, so the samples fall on all phases of a heartbeat."""


def observe(plan: Plan) -> tuple[SimulatedRun, Observed]:
    """Run the plan with all checks."""
    simulation = Simulation(plan)
    messages = 0

    def count(source: int, target: int, message: Any, arrivals: Any) -> None:
        nonlocal messages
        between_agents = max(source, target) < FIRST_CLIENT_ADDRESS
        if between_agents and simulation.loop.now_ns <= plan.duration_ns:
            messages += 1

    simulation.cluster.network.on_message = count
    run = simulation.run()
    observer = simulation.observer
    decisions = sum(chosen.time_ns <= run.healed_ns for chosen in observer.ledger.log.values())
    shed = simulation.clients.shed
    return run, Observed(observer.history, run.faults, run.healed_ns, messages, decisions, shed, run.unstarted)


class _Finished(BaseException):
    """Ends a run when its load does."""


class CostMeter:
    """Measures a plan from ``from_ns`` to the end of its load. It patches classes, so it needs a process of its own."""

    def __init__(self, plan: Plan, request: Measure) -> None:
        self._plan = plan
        self._simulation = Simulation(plan, oracles=False)
        self._loop = self._simulation.loop
        self._from_ns = request.from_ns
        self._traced_until_ns = request.traced_until_ns
        self._until_ns = plan.duration_ns
        names = (requests.SYNCS, requests.WRITTEN, requests.READ, requests.MESSAGES, requests.SENT, requests.SLEEPS)
        self._counts: dict[str, Counter[str]] = {name: Counter() for name in names}
        self._work_before: Counter[str] = Counter()
        self._steps = StepMeter()
        self._tracer = AllocationTracer() if request.by_function else None
        self._encode = msgspec.msgpack.Encoder(enc_hook=repr).encode
        self._memory: list[Counter[str]] = []
        self._is_large = plan.workload.keys * plan.workload.value_bytes > LARGE_STATE_BYTES
        self._disk_bytes: list[int] = []
        self._furthest: list[int] = []
        """The highest applied slot at each sample of the lag."""
        self._lags_ns: list[int] = []

    def run(self) -> Sample:
        gc.disable()  # a collection would be charged to whichever function happens to run
        time.sleep = lambda seconds: None
        self._loop.at(self._from_ns, self._begin)
        self._loop.at(self._traced_until_ns, self._end_tracing)
        step_ns = (self._until_ns - self._from_ns) // SIZE_SAMPLES
        for number in range(SIZE_SAMPLES):
            self._loop.at(self._from_ns + (number + 1) * step_ns, self._sample_sizes, number)
        self._loop.at(self._until_ns, self._finish)
        try:
            self._simulation.run()
        except _Finished:
            return self._sample()
        raise RuntimeError("the simulation ended before its load")

    def _begin(self, *_: object) -> None:
        counts = self._counts
        count_calls(SimulatedDisk, "sync", counts[requests.SYNCS])
        count_calls(SimulatedDisk, "sync_directory", counts[requests.SYNCS])
        count_calls(SimulatedDisk, "append", counts[requests.WRITTEN], lambda _, disk, name, data: len(data))
        count_calls(SimulatedDisk, "read", counts[requests.READ], lambda data, *_: len(data))
        count_calls(time, "sleep", counts[requests.SLEEPS])
        self._simulation.cluster.network.on_message = self._count_message
        self._sample_lag()
        self._work_before = work_done()
        (self._tracer or self._steps).start()

    def _end_tracing(self, *_: object) -> None:
        self._steps.measures_memory = False
        if self._tracer is not None:
            self._tracer.stop()
            raise _Finished

    def _finish(self, *_: object) -> None:
        raise _Finished

    def _count_message(self, source: int, target: int, message: Any, arrivals: Any) -> None:
        part = f"{type(message).__name__} messages"
        self._counts[requests.MESSAGES][part] += 1
        self._counts[requests.SENT][part] += len(self._encode(message))

    def _sample_sizes(self, number: int, *_: object) -> None:
        if number % 4 and self._is_large:
            return
        processes = self._simulation.processes
        sessions = [client.session for client in self._simulation.clients.clients]
        self._memory.append(kept_bytes([*(process.node for process in processes), *sessions]))
        disks = [process.disk for process in processes]
        self._disk_bytes.append(sum(len(disk.read(name)) for disk in disks for name in disk.names()))

    def _sample_lag(self, *_: object) -> None:
        """A replica's lag is the time since another one applied the slot that it needs next."""
        applied = [
            process.node.agent.applied_slot()
            for process in self._simulation.processes
            if process.node is not None and process.spec.role in ("replica", "learner") and not process.paused
        ]
        self._furthest.append(max([0, *applied, *self._furthest[-1:]]))
        for slot in applied:
            samples_behind = len(self._furthest) - bisect_right(self._furthest, slot)
            self._lags_ns.append(samples_behind * LAG_EVERY_NS)
        self._loop.at(self._loop.now_ns + LAG_EVERY_NS, self._sample_lag)

    def _sample(self) -> Sample:
        history = self._simulation.observer.history
        successes_ns = [row.time_ns for row in history if row.type == "ok" and row.time_ns >= self._from_ns]
        traced = sum(time_ns < self._traced_until_ns for time_ns in successes_ns)
        if self._tracer is not None:
            return {requests.ALLOCATED: _divided(self._tracer.allocated_bytes, traced)}
        sample = {name: _divided(counts, len(successes_ns)) for name, counts in self._counts.items()}
        sample[requests.WORK] = _divided(work_done() - self._work_before, len(successes_ns))
        sample[requests.ALLOCATED] = _divided({"": self._steps.allocated_bytes}, traced)
        sample[requests.PROCESSOR] = _divided({"": self._steps.relative_time}, len(successes_ns) - traced)
        sample[requests.MEMORY] = _divided(sum(self._memory, Counter()), len(self._memory))
        sample[requests.LEAK] = growth(self._memory)
        sample[requests.DISK] = {"": fmean(self._disk_bytes)}
        if self._lags_ns:
            sample[requests.LAG] = {"": fmean(self._lags_ns)}
        # Operations that are due at the very end have had no time to finish.
        last_due_ns = self._until_ns - (self._until_ns - self._from_ns) // 10
        return sample | client_costs(history, self._from_ns, last_due_ns) | wait_after_faults(history, self._plan)


def _divided(amounts: Mapping[str, float], number: int) -> dict[str, float]:
    return {part: amount / max(1, number) for part, amount in amounts.items()}
