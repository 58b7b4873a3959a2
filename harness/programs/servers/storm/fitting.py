"""Fits the load and the length of a run to what the campaign knows about the system."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from msgspec.structs import replace

from harness.programs.servers.storm.knowledge import Knowledge
from nemesis.backend_interface import FaultHost
from nemesis.plan import SECOND, Plan
from nemesis.search_memory import tuning
from nemesis.search_memory.memory import Memory
from nemesis.search_memory.table.cells import entries
from nemesis.search_memory.table.first_pass import due_kills

LONGEST_REST_NS = 60 * SECOND


def fitted(plan: Plan, memory: Memory, *, starts_short: bool, spent_calls: int = 0) -> Plan:
    """The plan for a campaign's next run.

    With ``starts_short`` the first runs are short, so that results and shared knowledge come soon.
    ``spent_calls``: the system calls of the campaign so far.
    """
    storm = plan.storm
    if storm is None:
        return plan
    capacity = Knowledge(memory).capacity
    if storm.fits_rate and capacity is not None:
        rate = min(plan.workload.rate, capacity * tuning.STEADY_SHARE)
        plan = replace(plan, workload=replace(plan.workload, rate=rate))
    if not starts_short or storm.scenarios <= tuning.FIRST_RUN_EPISODES:
        return plan
    episodes = min(storm.scenarios, max(tuning.FIRST_RUN_EPISODES, 2 * memory.episodes))
    shortened = replace(
        storm,
        scenarios=episodes,
        spares_slow_starts=not memory.episodes and not storm.kinds,
        defers_slow_work=not memory.table.surveys or bool(due_kills(entries(memory.table))),
        max_calls=_max_calls(spent_calls),
    )
    return replace(plan, storm=shortened, duration_ns=plan.duration_ns * episodes // storm.scenarios)


def _max_calls(spent_calls: int) -> int:
    """A campaign that is stopped loses its unfinished run, which must therefore be a small part of its work."""
    if spent_calls >= tuning.YOUNG_CAMPAIGN_CALLS:
        return 0
    return max(tuning.SHORT_RUN_CALLS, round(tuning.SHORT_RUN_SHARE * spent_calls))


@runtime_checkable
class CallHost(Protocol):
    def node_calls(self) -> int:
        """How many system calls the nodes have made."""


@runtime_checkable
class CountingHost(Protocol):
    def calls_so_far(self) -> int:
        """The system calls of all nodes and clients, including those of processes that have ended."""


def calls_of(backend: FaultHost) -> int:
    """0 if the backend does not count them."""
    return backend.calls_so_far() if isinstance(backend, CountingHost) else 0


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
    def between(cls, before: Mapping[str, int], after: Mapping[str, int], length_ns: int) -> Throughput:
        def grown(name: str) -> int:
            return after.get(name, 0) - before.get(name, 0)

        return cls(grown("invoke"), grown("ok") + grown("fail"), grown("info"), length_ns)

    @property
    def per_second(self) -> float:
        return self.answered * SECOND / max(1, self.length_ns)

    def lags_behind(self, rate: float) -> bool:
        """Whether far fewer operations were answered than were due at this rate."""
        due = max(self.invoked, rate * self.length_ns / SECOND)
        return due >= tuning.MEASURABLE_OPERATIONS and self.answered < tuning.KEEPING_UP * due

    @property
    def times_out(self) -> bool:
        return self.unknown > tuning.SWAMPED_SHARE * (self.answered + self.unknown)


def note_load(knowledge: Knowledge, throughput: Throughput, offered: float, *, has_faults: bool = False) -> None:
    """Lower the capacity if this rate has swamped the system, and otherwise raise it, as TCP does with its window.

    A system that is merely slow is not swamped, because its clients wait for it.
    """
    if throughput.times_out and throughput.lags_behind(offered) and not has_faults:
        note_saturation(knowledge, throughput)
    elif knowledge.capacity is not None and not throughput.unknown:
        knowledge.add(Memory(capacities=[1 + int(knowledge.capacity * tuning.CAPACITY_GROWTH)]))


def note_saturation(knowledge: Knowledge, throughput: Throughput) -> None:
    knowledge.add(Memory(capacities=[max(int(throughput.per_second), tuning.LOWEST_CAPACITY)]))


def rest_ns(knowledge: Knowledge, recent: Throughput) -> int:
    """How much longer an application's workers need for the recent calls.

    However low the rates are, each episode sends its first calls and those of its verification. Only a rest between
    the episodes keeps their sum within the capacity.
    """
    if knowledge.capacity is None:
        return 0
    needed_ns = recent.invoked * SECOND // knowledge.capacity
    return min(max(0, needed_ns - recent.length_ns), LONGEST_REST_NS)
