"""For a system file: a fixed sequence of crashes, pauses, partitions, lossy links and power cuts.

The strategy knows only the leader (if the system reports one) and the disk writes. A plan consists of *rounds*. A round
starts with ``lagging_nodes``, and then has each of the ``SCENARIOS`` once, in random order. Each of those is followed
by a quiet period, in which the system may recover. A single node gets only the scenarios that need no links.

One scenario can happen out of turn: the trigger of ``power_off_at_write`` counts from the start of the run, so its
power cut may fall into another scenario or a quiet period.
"""

from collections.abc import Callable

from msgspec.structs import replace

from harness.system_kind import kind_for
from nemesis.draws import Draw, between, choice, sample, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import MILLISECOND, SECOND, Plan, members
from nemesis.strategies.frame import Frame, stepped
from nemesis.strategies.torture import real_time_plan
from nemesis.triggers import ordinal

DURATION_NS = 30 * SECOND
SETTLE_NS = 20 * SECOND
QUIET_NS = 2 * SECOND
"""The quiet period after each scenario, in which the system can elect a leader and serve again."""
EARLY_NS = 30 * SECOND
LATER_QUIET = 4
"""After the first ``EARLY_NS``, the quiet period is the settle time divided by this.

Longer pauses let the system acknowledge new writes, which the next fault could then lose.
"""
WARM_UP_NS = SECOND
LATEST_WRITE = 300
"""The latest write of a node that a triggered power cut may wait for.

It is limited because every earlier write must be reported too.
"""
LAGGING_NODES = 3
LAG_NS = 700 * MILLISECOND
"""How long each node lags."""
Scenario = Callable[[Plan, Draw, int], list[Fault]]
"""Takes the plan, the random stream and the time of the scenario's turn, and returns its faults."""


def without_faults(seed: int, strategy: str, frame: Frame) -> Plan:
    """The base of all plans for a user's system."""
    return real_time_plan(seed, strategy, frame, DURATION_NS, SETTLE_NS)


def generate(seed: int, frame: Frame) -> Plan:
    plan = without_faults(seed, "fixed-scenarios", frame)
    timeline = _Timeline(plan, stream(f"{seed}/fixed-scenarios"))
    while not timeline.is_full:
        timeline.add_round()
    return replace(plan, faults=tuple(timeline.faults))


class _Timeline:
    """Places scenarios one after the other, until the plan's duration is used up."""

    def __init__(self, plan: Plan, draw: Draw) -> None:
        self.faults: list[Fault] = []
        self.is_full = False
        self._plan = plan
        self._draw = draw
        self._next_turn_ns = WARM_UP_NS

    def add_round(self) -> None:
        has_links = len(members(self._plan.cluster)) > 1
        scenarios = SCENARIOS if has_links else SCENARIOS_WITHOUT_LINKS
        shuffled = sample(self._draw, scenarios, len(scenarios))
        if has_links:
            self._add_lagging_nodes()
        while shuffled and not self.is_full:
            self._add_scenario(shuffled.pop())

    def _add_lagging_nodes(self) -> None:
        if self._next_turn_ns + LAGGING_NODES * LAG_NS <= self._plan.duration_ns:
            delays = lagging_nodes(self._plan, self._draw, self._next_turn_ns)
            self.faults += delays
            self._next_turn_ns += len(delays) * LAG_NS

    def _add_scenario(self, scenario: Scenario) -> None:
        """Add the scenario if it fits with its quiet period, or if the plan would otherwise have no fault."""
        plan = self._plan
        faults = scenario(plan, self._draw, self._next_turn_ns)
        # A triggered fault has no time, and is counted as if it began at its turn.
        end_ns = max((fault.at_ns or self._next_turn_ns) + fault.duration_ns for fault in faults)
        quiet_ns = QUIET_NS if end_ns < EARLY_NS else plan.settle_ns // LATER_QUIET
        if self.faults and end_ns + quiet_ns > plan.duration_ns:
            self.is_full = True
            return
        self.faults += [_within(fault, plan.duration_ns) for fault in faults]
        self._next_turn_ns = stepped(end_ns + quiet_ns)
        self.is_full = self._next_turn_ns >= plan.duration_ns


def _within(fault: Fault, duration_ns: int) -> Fault:
    """Move a fault that would start after the load to the middle of it. This happens only in very short runs."""
    if fault.at_ns is None or fault.at_ns < duration_ns:
        return fault
    return replace(fault, at_ns=duration_ns // 2)


def _ms(draw: Draw, lowest_ms: int, highest_ms: int) -> int:
    """A random whole number of milliseconds, in nanoseconds."""
    return between(draw, lowest_ms, highest_ms) * MILLISECOND


def lagging_nodes(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    """Delay incoming messages at one node after another, which exposes reads from stale local state.

    At most one of these nodes is the leader. Each round of scenarios starts with this one, and it needs no quiet
    period.
    """
    late: dict[str, Parameter] = {"way": "in", "delay_ns": _ms(draw, 100, 300)}
    names = [name for name, _ in sample(draw, members(plan.cluster), LAGGING_NODES)]
    return [
        Fault("delay", f"agent:{name}", at_ns=at_ns + index * LAG_NS, duration_ns=LAG_NS, params=late)
        for index, name in enumerate(names)
    ]


def power_off_all(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    """Cut the power of all nodes, which loses writes that were acknowledged before their sync."""
    return [Fault("power", "all", at_ns=at_ns, duration_ns=_ms(draw, 100, 800), params={"unsynced": "lost"})]


def isolate_and_kill_leader(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    """Isolate and then kill the leader, which loses writes that were acknowledged before their replication."""
    isolated_ns = _ms(draw, 800, 2000)
    dead_ns = _ms(draw, 1500, 3000)
    leader, from_ns = kind_for(plan).leader_at(at_ns)
    isolate = Fault(
        "partition", leader, at_ns, duration_ns=isolated_ns + 100 * MILLISECOND, params={"shape": "isolate"}
    )
    kill = Fault(choice(draw, ("kill", "power")), leader, at_ns + isolated_ns, duration_ns=dead_ns)
    return [replace(fault, from_ns=from_ns) for fault in (isolate, kill)]


def kill_all(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    """Kill all nodes, which loses state that is kept only in memory."""
    return [Fault("kill", "all", at_ns=at_ns, duration_ns=_ms(draw, 0, 500))]


def pause_leader(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    return [Fault("pause", "leader", at_ns=at_ns, duration_ns=_ms(draw, 1000, 3500))]


def power_off_at_write(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    """Cut one node's power at its Nth write or sync since the start of the run, which may be before or after ``at_ns``.

    After ``EARLY_NS`` that write is probably long past, so the cut happens at ``at_ns`` instead.
    """
    node, _ = choice(draw, members(plan.cluster))
    moment = choice(draw, ("appended", "synced"))
    trigger = f"{ordinal(between(draw, 1, LATEST_WRITE))} agent {node} {moment}"
    cut = Fault("power", "it", trigger=trigger, duration_ns=_ms(draw, 200, 1500), params={"unsynced": "lost"})
    if at_ns < EARLY_NS:
        return [cut]
    return [replace(cut, target=f"agent:{node}", trigger=None, at_ns=at_ns)]


def kill_on_bad_links(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    lasts_ns = _ms(draw, 1500, 3500)
    target = choice(draw, ("all", "leader", "one"))
    links = [
        Fault("delay", target, params={"delay_ns": _ms(draw, 5, 60), "jitter_ns": _ms(draw, 1, 30)}),
        Fault("drop", target, params={"probability": round(0.02 + 0.2 * draw(), 2)}),
        Fault("reorder", target, params={"probability": round(0.05 + 0.4 * draw(), 2), "jitter_ns": _ms(draw, 2, 40)}),
        Fault("duplicate", target, params={"probability": round(0.1 + 0.5 * draw(), 2)}),
        Fault("throttle", target, params={"per_second": between(draw, 100, 600)}),
    ]
    faults = [replace(one, at_ns=at_ns, duration_ns=lasts_ns) for one in sample(draw, links, 2)]
    return [*faults, Fault("kill", "one", at_ns=at_ns + lasts_ns // 2, duration_ns=_ms(draw, 100, 1000))]


def partition_with_crash(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    shape = choice(draw, ("isolate", "halves", "majority", "ring", "bridge", "one_way"))
    lasts_ns = _ms(draw, 1500, 3500)
    partition = Fault("partition", "leader", at_ns=at_ns, duration_ns=lasts_ns, params={"shape": shape})
    kind = choice(draw, ("pause", "kill"))
    return [partition, Fault(kind, "one", at_ns=at_ns + lasts_ns // 2, duration_ns=_ms(draw, 300, 1500))]


SCENARIOS: tuple[Scenario, ...] = (
    power_off_all,
    isolate_and_kill_leader,
    kill_all,
    pause_leader,
    power_off_at_write,
    kill_on_bad_links,
    partition_with_crash,
)
SCENARIOS_WITHOUT_LINKS: tuple[Scenario, ...] = (power_off_all, kill_all, pause_leader, power_off_at_write)
