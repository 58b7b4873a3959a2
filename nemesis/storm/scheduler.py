"""Generates the scenarios of a plan with ``storm`` while it runs, and appends them to the plan.

* The run opens with a measurement. A leader is cut off until another node takes over. If the system names no leader, one node
  after the other is taken away until writes succeed without it. That time sizes all later faults.
* A scenario starts when the system has recovered from the one before; at a fast pace, sometimes earlier.
* Each run has its own weights for fault kinds and scenarios, and its own pace.
* The run is extended until the measurement is done, each requested kind has been used, and ``storm.scenarios`` have run;
  and by a few more scenarios while no operation has succeeded during a fault.

This class only appends faults whose time is still to come, and moves the end of the plan. It records nothing and never touches
the backend, so the finished plan repeats the run on a deterministic backend.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable, Iterator

from msgspec.structs import replace

from nemesis.aliases import LEADER
from nemesis.chained_scheduler import GRID_NS, REPORTED_NS, ChainedScheduler, successes
from nemesis.draws import choice, sample, stream, weighted
from nemesis.evidence import landed
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Plan
from nemesis.port import World
from nemesis.scheduler import Record
from nemesis.storm.scenarios import SCENARIOS, process_trouble, single, slow_down
from nemesis.storm.scene import CRASHES, OUTAGES, Offer, Scene
from nemesis.triggers import FAILOVER, SERVED

WARM_UP_NS = 400 * MILLISECOND
USUAL_UNIT_NS = 500 * MILLISECOND
"""Stands for the failover time until one is measured."""
SHORTEST_UNIT_NS = 250 * MILLISECOND
OUTAGE_NS = REPORTED_NS + 4 * GRID_NS
"""A longer pause in the service of a system that names no leader is taken for a failover."""
LONGEST_EXTENSION_NS = 180 * SECOND
"""A run is extended by at most this and the wait for the first failover."""
ONLY_ON_REQUEST = frozenset({"corrupt", "wipe", "upgrade", "stall"})
"""The first two destroy acknowledged data, which few systems claim to survive."""
WEIGHTS = {"partition": 4.0, "power": 4.0, "kill": 2.0, "pause": 2.0, "delay": 2.0, "hog": 0.2}
"""Of a kind; all others have ``OTHER_WEIGHT``."""
OTHER_WEIGHT = 0.5
EXTRA_SCENARIOS = 8
TRIES = 3
"""Attempts to make a requested kind take effect."""

Steps = Iterator[Callable[[], bool]]
"""Yields the conditions that it waits for."""


def _may_slow_down(scene: Scene) -> bool:
    """A scenario that delays messages has chosen its own timing."""
    return bool(scene.faults) and all(fault.kind != "delay" for fault in scene.faults)


class StormScheduler(ChainedScheduler):
    def __init__(
        self, plan: Plan, world: World, record: Record, offer: Offer, served: Callable[[], bool] = lambda: True
    ) -> None:
        """``served``: whether an operation has succeeded during a fault."""
        assert plan.storm is not None
        super().__init__(replace(plan, storm=None), world, record)
        self._storm, self._offer, self._served = plan.storm, offer, served
        self._planned_ns = plan.duration_ns
        self._follows_leader = True
        self._nodes = len(world.agents())
        draw = self._draw = stream(f"{plan.seed}/storm")
        usual = [kind for kind in offer.kinds if kind not in {*ONLY_ON_REQUEST, *offer.excluded, *self._storm.without}]
        self._requested = [kind for kind in self._storm.kinds if kind in offer.kinds and kind != "upgrade"]
        rolling = self._storm.rolling_upgrade or "upgrade" in self._storm.kinds
        self._to_upgrade = [view.name for view in world.agents()] if rolling else []
        self._kinds = {
            kind: WEIGHTS.get(kind, OTHER_WEIGHT) * choice(stream(f"{plan.seed}/storm/{kind}"), (0.1, 1.0, 1.0, 3.0))
            for kind in (self._requested if self._storm.kinds else usual)
        }
        self._scenarios = {
            scenario: scenario.weight * choice(stream(f"{plan.seed}/storm/{scenario.name}"), (0.5, 1.0, 2.0))
            for scenario in SCENARIOS
            if self._nodes >= scenario.nodes and (not scenario.needs or self._kinds.keys() & scenario.needs)
            if offer.processes or scenario.write is not process_trouble
        }
        self._gap = choice(draw, (0.2, 0.5, 1.0))
        """Mean quiet between scenarios, in failovers."""
        self._hasty = choice(draw, (0.0, 0.2, 0.5))
        """How often a scenario does not wait for the recovery."""
        self._slowed = choice(draw, (0.1, 0.4, 0.7))
        self._failovers_ns: list[int] = []
        self._recovery_ns = 0
        """The longest that all nodes have needed to answer again."""
        self._silent: set[int] = set()
        """Nodes whose answer is no longer waited for."""
        self._background: set[int] = set()
        """Faults that only slow things down. The next scenario does not wait for their end."""
        self._took_effect: set[str] = set()
        self._count = self._now_ns = self._tick_ns = 0
        self._extending = bool(self._kinds or self._to_upgrade)
        self._steps = self._generate() if self._extending else iter(())
        self._awaited: Callable[[], bool] = lambda: self._now_ns >= min(WARM_UP_NS, self._planned_ns // 4)

    @property
    def unit_ns(self) -> int:
        """The time of a failover."""
        if not self._failovers_ns:
            return USUAL_UNIT_NS
        return max(SHORTEST_UNIT_NS, int(statistics.median(self._failovers_ns)))

    def next_time_ns(self) -> int | None:
        due_ns = super().next_time_ns()
        return self._tick_ns if due_ns is None else min(due_ns, self._tick_ns)

    def advance(self, now_ns: int) -> None:
        super().advance(now_ns)
        if now_ns >= self._tick_ns and not self.healed:
            self._now_ns, self._tick_ns = now_ns, (now_ns // GRID_NS + 1) * GRID_NS
            while self._awaited():
                self._awaited = next(self._steps, lambda: False)
        if self.owes():
            self._last_until(self.world.now_ns() + 2 * GRID_NS)

    def owes(self) -> bool:
        return self._extending and self._now_ns < self._planned_ns + LONGEST_EXTENSION_NS + self._offer.failover_ns

    def _last_until(self, time_ns: int) -> None:
        if time_ns > self.plan.duration_ns:
            self.plan = replace(self.plan, duration_ns=time_ns)

    def _end(self, index: int) -> None:
        active = self._active.get(index)
        super()._end(index)
        if active is not None and landed(active.fault.kind, active.names, active.evidence):
            self._took_effect.add(active.fault.kind)

    # The course of a run.

    def _generate(self) -> Steps:
        if self._nodes > 1 and self._kinds.keys() & OUTAGES:
            yield from self._measure_failover() if self._offer.names_leader else self._measure_outages()
        for kind in self._requested * TRIES:
            if kind not in self._took_effect:
                scene = self._scene()
                single(scene, kind)
                yield from self._play(scene, "single")
        while self._kinds or self._to_upgrade:
            upgrading = bool(self._to_upgrade)
            if upgrading:
                yield from self._upgrade(self._to_upgrade.pop(0))
            self._extending &= upgrading or self._count < self._least_scenarios()
            if not self._kinds:
                continue
            if not self._extending and self._now_ns + 2 * self.unit_ns > self._planned_ns:
                return
            scene, scenario = self._scene(), weighted(self._draw, self._scenarios)
            self._scenarios[scenario] /= 4  # the others' turn comes sooner
            total = sum(self._scenarios.values())
            self._scenarios = {one: weight / total for one, weight in self._scenarios.items()}
            scenario.write(scene)
            if scene.chance(self._slowed) and _may_slow_down(scene) and not self._background & self._active.keys():
                slow_down(scene)
            yield from self._play(scene, scenario.name)
        self._extending = False

    def _least_scenarios(self) -> int:
        """A run is inconclusive unless a fault takes effect, and a cluster serves somebody during one."""
        conclusive = self._served() if self._nodes > 1 else bool(self._took_effect)
        return self._storm.scenarios + (0 if conclusive else EXTRA_SCENARIOS)

    def _upgrade(self, node: str) -> Steps:
        """One step of a rolling upgrade, often with another fault during it. A scenario follows each step."""
        scene = self._scene()
        scene.faults.append(Fault("upgrade", f"agent:{node}", at_ns=0, duration_ns=scene.span(0.2, 2)))
        if self._kinds and scene.chance(0.5):
            single(scene, at_ns=scene.span(0.05, 2))
        yield from self._play(scene, "rolling-upgrade")

    def _measure_failover(self) -> Steps:
        """A partition comes first, since it also shows what the old leader acknowledges meanwhile. Some systems notice only
        a crash."""
        bound_ns = self._offer.failover_ns
        if not bound_ns:
            return
        scene, first = self._scene(), len(self.plan.faults)
        kind = "partition" if "partition" in self._kinds else scene.kind(*OUTAGES)
        shape = {"shape": "isolate"} if kind == "partition" else None
        scene.add(kind, LEADER, bound_ns, params=shape, until=FAILOVER, linger_ns=scene.span(0.4, 1))
        began_ns = self._append(scene, "first-failover")
        yield lambda: self._idle() or (first not in self.waited_ns and self._now_ns > began_ns + bound_ns * 3 // 4)
        if not self._idle() and kind not in CRASHES:
            scene = self._scene()
            scene.crash(LEADER, bound_ns // 4, until=FAILOVER, linger_ns=USUAL_UNIT_NS)
            self._append(scene, "first-failover")
        yield self._idle
        if first in self.waited_ns:
            self._failovers_ns.append(self.waited_ns[first])
        yield from self._recovery()

    def _measure_outages(self) -> Steps:
        """If no node is missed, a long partition gives slow failure detectors a chance."""
        bound_ns = max(USUAL_UNIT_NS, min(self._offer.failover_ns, self._planned_ns // 3))
        for view in sample(self._draw, self.world.agents(), 3):
            scene, index = self._scene(), len(self.plan.faults)
            scene.take_away(f"agent:{view.name}", bound_ns, until=SERVED, linger_ns=scene.span(0.2, 1))
            yield from self._play(scene, "first-outage")
            if self.waited_ns.get(index, 0) > max([OUTAGE_NS, *self._failovers_ns]):
                self._failovers_ns = [self.waited_ns[index]]
            if index not in self.waited_ns or self._now_ns > self._planned_ns // 3:
                return
        scene = self._scene()
        if not self._failovers_ns and scene.chance(0.3):
            scene.take_away(LEADER, bound_ns)
            yield from self._play(scene, "long-outage")

    def _scene(self) -> Scene:
        draw = stream(f"{self.plan.seed}/storm/scene/{self._now_ns}/{len(self.plan.faults)}")
        fails_over = self._offer.names_leader and bool(self._failovers_ns)
        return Scene(self._offer, self._kinds, self._nodes, self.unit_ns, self._recovery_ns, fails_over, draw)

    def _append(self, scene: Scene, name: str) -> int:
        """Returns the time at which the scenario starts."""
        start_ns = (self.world.now_ns() // MILLISECOND + 2) * MILLISECOND
        self._background.update(len(self.plan.faults) + place for place in scene.background)
        for fault in scene.faults:
            at_ns = None if fault.at_ns is None else start_ns + fault.at_ns
            self._last_until((at_ns or start_ns) + GRID_NS)
            placed = replace(fault, at_ns=at_ns, from_ns=start_ns, scenario=name)
            self.plan = replace(self.plan, faults=(*self.plan.faults, placed))
            self._add(placed)
        self._last_until(start_ns + scene.least_ns)
        self._count += bool(scene.faults)
        return start_ns

    def _play(self, scene: Scene, name: str) -> Steps:
        first, start_ns = len(self.plan.faults), self._append(scene, name)
        own = set(range(first, len(self.plan.faults))) - self._background
        yield lambda: self._now_ns > start_ns + scene.least_ns and not (own and own <= set(self._triggers.waiting()))
        yield self._idle
        if name == "isolated-leader" and first in self.waited_ns:
            self._failovers_ns.append(self.waited_ns[first])
        if not scene.chance(self._hasty) or name.startswith("first"):
            yield from self._recovery()
        quiet_until_ns = self._now_ns + 2 * scene.draw() * self._gap * min(self.unit_ns, 2 * SECOND)
        yield lambda: self._now_ns >= quiet_until_ns and self._idle()

    def _idle(self) -> bool:
        """No fault is active or due. Some may still wait for their triggers."""
        return self._background >= {*self._active, *(index for _, _, index in self._due)}

    def _recovery(self) -> Steps:
        """Wait until changes succeed, however long that takes: further faults could hide that the system is stuck. Then wait
        for every running node to answer, but not much longer than that has ever taken."""
        began_ns = self._now_ns
        yield lambda: self._now_ns >= began_ns + GRID_NS and bool(self._client_totals())
        before = dict(self._client_totals())
        yield lambda: self._served_since(before, began_ns)
        if not self._offer.names_leader and self._nodes > 1 and self._now_ns - began_ns > 2 * self.unit_ns:
            self._failovers_ns.append((self._now_ns - began_ns) // 2)  # it includes the restart

        def lagging() -> set[int]:
            totals = self._client_totals()
            counted = {view.id: f"answers {view.id}" for view in self.world.agents() if view.up}
            return {node for node, key in counted.items() if key in before and totals.get(key, 0) <= before[key]}

        bound_ns = min(self.plan.settle_ns, max(3 * self._recovery_ns, 4 * self.unit_ns, 5 * SECOND))
        yield lambda: lagging() <= self._silent or self._now_ns > began_ns + bound_ns
        self._silent = lagging()
        self._recovery_ns = max(self._recovery_ns, min(self._now_ns - began_ns, bound_ns))

    def _served_since(self, before: dict[str, int], began_ns: int) -> bool:
        if self._now_ns > began_ns + self.plan.settle_ns:
            self._extending = False
        return successes(self._client_totals()) > successes(before)
