"""Fits the load and the length of a run to what the campaign knows about the system."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from msgspec.structs import replace

from nemesis.plan import SECOND, Plan
from nemesis.port import FaultHost
from nemesis.storm import tuning
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.memory import Memory


def fitted(plan: Plan, memory: Memory, *, starts_short: bool) -> Plan:
    """The plan for a campaign's next run.

    With ``starts_short`` the first runs are short, so that results and shared knowledge come soon.
    """
    storm = plan.storm
    if storm is None:
        return plan
    capacity = Knowledge(memory).capacity
    if storm.fits_rate and capacity is not None:
        rate = min(plan.workload.rate, capacity * tuning.STEADY_SHARE)
        plan = replace(plan, workload=replace(plan.workload, rate=rate))
    episodes = max(tuning.FIRST_RUN_EPISODES, memory.episodes)
    if starts_short and episodes < storm.scenarios:
        duration_ns = plan.duration_ns * episodes // storm.scenarios
        storm = replace(storm, scenarios=episodes, spares_slow_starts=not memory.episodes and not storm.kinds)
        plan = replace(plan, storm=storm, duration_ns=duration_ns)
    return plan


@runtime_checkable
class CallHost(Protocol):
    def node_calls(self) -> int:
        """How many system calls the nodes have made."""


def starts_slowly(backend: FaultHost) -> bool:
    """Call this when the load begins. Unlike processor time, the number of calls is the same in every campaign."""
    return isinstance(backend, CallHost) and backend.node_calls() > tuning.SLOW_START_CALLS * len(backend.agents())


@dataclass(frozen=True)
class Throughput:
    """What became of the operations in a period without faults."""

    invoked: int
    answered: int
    unknown: int
    """Mostly timeouts."""
    length_ns: int

    @classmethod
    def between(cls, before: Mapping[str, int], after: Mapping[str, int], length_ns: int) -> "Throughput":
        def grown(name: str) -> int:
            return after.get(name, 0) - before.get(name, 0)

        return cls(grown("invoke"), grown("ok") + grown("fail"), grown("info"), length_ns)

    @property
    def per_second(self) -> float:
        return self.answered * SECOND / max(1, self.length_ns)

    def lags_behind(self, rate: float) -> bool:
        """Whether far fewer operations were answered than were due at this rate."""
        is_measurable = rate * self.length_ns / SECOND >= tuning.MEASURABLE_OPERATIONS
        return is_measurable and self.per_second < tuning.EVENLY * rate


def note_surge(knowledge: Knowledge, throughput: Throughput) -> None:
    """Lower the capacity if the surge has swamped the system, and otherwise raise it, as TCP does with its window."""
    offered = knowledge.surge_rate
    if throughput.unknown > tuning.SWAMPED_SHARE * throughput.invoked and throughput.lags_behind(offered):
        note_swamped(knowledge, throughput, offered)
    elif knowledge.capacity is not None:
        knowledge.add(Memory(capacities=[1 + int(knowledge.capacity * tuning.CAPACITY_GROWTH)]))


def note_swamped(knowledge: Knowledge, throughput: Throughput, offered: float) -> None:
    """A swamped system wastes its time on requests that have timed out, so it can serve more than it has just done."""
    capacity = max(throughput.per_second, offered * tuning.FAR_LESS, tuning.LOWEST_CAPACITY)
    knowledge.add(Memory(capacities=[int(capacity)]))
