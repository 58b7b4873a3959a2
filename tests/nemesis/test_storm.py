"""The default strategy for users' systems, on a model of a cluster with a leader."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection
from typing import Any

import pytest

from nemesis.chained_scheduler import ChainedScheduler
from nemesis.faults import KINDS, Fault
from nemesis.plan import MILLISECOND, SECOND, Cluster, Plan, PlanError, Storm, SystemUsed, validate
from nemesis.port import AgentView, LinkRule
from nemesis.storm.scenarios import SCENARIOS
from nemesis.storm.scene import Offer
from nemesis.storm.scheduler import StormScheduler
from nemesis.strategies import generate
from nemesis.strategies.frame import Frame

OFFERED = tuple(kind for kind in KINDS if kind not in ("members", "rot", "upgrade", "verify"))
TICK_NS = 20 * MILLISECOND


class Model:
    """A leader that has been down, paused or cut off for ``failover_ns`` is replaced by the first healthy node."""

    def __init__(self, nodes: int = 3, failover_ns: int = 300 * MILLISECOND, names_leader: bool = True) -> None:
        self.nodes, self.failover_ns, self.names_leader = nodes, failover_ns, names_leader
        self.now = self.leads = self.healthy_ns = self.changes = 0
        self.down: set[int] = set()
        self.paused: set[int] = set()
        self.cuts: dict[int, set[tuple[int, int]]] = {}
        self.rows: list[tuple[Any, ...]] = []

    def __getattr__(self, name: str) -> Callable[..., dict[str, Any]]:
        """Every other fault is accepted and changes nothing."""
        return lambda *arguments, **options: {}

    def now_ns(self) -> int:
        return self.now

    def agents(self) -> list[AgentView]:
        return [AgentView(one, f"n{one + 1}", "replica", one not in self.down) for one in range(self.nodes)]

    def leader(self) -> int | None:
        return self.leads if self.names_leader and self.leads not in self.down else None

    def kill(self, agents: list[int], *how: Any) -> dict[str, Any]:
        self.down.update(agents)
        self.paused.difference_update(agents)
        return {}

    power_cut = kill

    def restart(self, agents: list[int]) -> dict[str, Any]:
        self.down.difference_update(agents)
        return {}

    def pause(self, agents: list[int]) -> dict[str, Any]:
        self.paused.update(agents)
        return {}

    def resume(self, agents: list[int]) -> dict[str, Any]:
        self.paused.difference_update(agents)
        return {}

    def add_links(self, rules: list[LinkRule]) -> dict[str, Any]:
        for rule in rules:
            if rule.kind == "partition":
                self.cuts.setdefault(rule.fault, set()).add((rule.source, rule.target))
        return {}

    def remove_links(self, fault: int) -> dict[str, Any]:
        self.cuts.pop(fault, None)
        return {"dropped": 1}

    def order_clients(self, word: str) -> None:
        pass

    def client_report(self) -> dict[str, Any]:
        return {"changes": self.changes, "paused": self.now, "surges": defaultdict(lambda: 1)}

    def _healthy(self, node: int) -> bool:
        cut = set().union(*self.cuts.values())
        running = set(range(self.nodes)) - self.down - self.paused
        return node in running and 2 * sum((node, one) not in cut for one in running) > self.nodes

    def run(self, scheduler: ChainedScheduler) -> Plan:
        scheduler.start()
        while self.now < scheduler.plan.duration_ns:
            tick_ns, due_ns = (self.now // TICK_NS + 1) * TICK_NS, scheduler.next_time_ns()
            self.now = max(self.now, min(tick_ns, scheduler.plan.duration_ns, tick_ns if due_ns is None else due_ns))
            if self.now == tick_ns:
                self._tick(scheduler)
            scheduler.advance(self.now)
        scheduler.heal_all()
        return scheduler.plan

    def _tick(self, scheduler: ChainedScheduler) -> None:
        if self._healthy(self.leads):
            self.healthy_ns, self.changes = self.now, self.changes + 1
            scheduler.observe(self.leads, "replica", "synced", 0, self.now)
        elif self.now >= self.healthy_ns + self.failover_ns:
            for node in filter(self._healthy, range(self.nodes)):
                self.leads, self.healthy_ns = node, self.now
                self.rows.append((self.now, "leader", -1, "", (f"n{node + 1}",), {}))
                if self.names_leader:
                    scheduler.observe(node, "replica", "leader", 0, self.now)
                break

    def record(self, *row: Any) -> None:
        self.rows.append((self.now, *row))

    def begun(self) -> list[tuple[str, tuple[str, ...]]]:
        return [(row[3], row[4]) for row in self.rows if row[1] == "begin"]

    def failovers(self) -> int:
        return sum(row[1] == "leader" for row in self.rows)


def plan_of(nodes: int = 3, seconds: int = 10, **fields: Any) -> Plan:
    return Plan(cluster=Cluster("system", nodes), system=SystemUsed("etcd"), duration_ns=seconds * SECOND, **fields)


def storm(
    model: Model, seed: int, kinds: tuple[str, ...] = (), offered: Collection[str] = OFFERED, **more: Any
) -> Plan:
    plan = plan_of(model.nodes, seed=seed, storm=Storm(kinds), **more)
    offer = Offer(
        tuple(offered), ("synced",), (), ("compact",), model.names_leader, 45 * SECOND, processes=(("n1", "store"),)
    )
    return model.run(StormScheduler(plan, model, model.record, offer))


def only(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    monkeypatch.setattr("nemesis.storm.scheduler.SCENARIOS", [one for one in SCENARIOS if one.name == name])


@pytest.mark.parametrize(("nodes", "names_leader"), [(1, False), (2, True), (3, True), (3, False), (5, True)])
def test_the_stored_plan_repeats_the_run(nodes: int, names_leader: bool) -> None:
    for seed in range(4):
        first, second = (Model(nodes, names_leader=names_leader) for _ in range(2))
        stored = storm(first, seed)
        validate(stored)
        assert stored.storm is None and stored.faults
        second.run(ChainedScheduler(stored, second, second.record))
        assert second.rows == first.rows


def test_runs_vary_among_what_is_offered_and_harmless() -> None:
    offered = set(OFFERED) - {"clock_jump"}
    plans = [storm(Model(), seed, offered=sorted(offered), seconds=30) for seed in range(40)]
    used = {fault.kind for plan in plans for fault in plan.faults}
    assert used <= offered - {"corrupt", "wipe"}
    assert len(used) >= 15
    assert {fault.scenario for plan in plans for fault in plan.faults} >= {one.name for one in SCENARIOS}


@pytest.mark.parametrize("kind", OFFERED)
def test_every_kind_can_be_asked_for(kind: str) -> None:
    model = Model()
    storm(model, 1, (kind,), seconds=1)
    assert {begun for begun, _ in model.begun()} == {kind}


def test_a_paused_leader_wakes_while_replies_from_before_the_election_are_on_their_way(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    only(monkeypatch, "late-replies")
    model = Model()
    plan = storm(model, 1)
    times = {(row[1], row[2]): row[0] for row in model.rows}
    pause = next(index for index, fault in enumerate(plan.faults) if fault.kind == "pause")
    asleep_ns, awake_ns = times["begin", pause], times["end", pause]
    assert any(row[1] == "leader" and asleep_ns < row[0] < awake_ns for row in model.rows)
    arrivals_ns = {
        asleep_ns + int(fault.params["delay_ns"])
        for index, fault in enumerate(plan.faults)
        if fault.params.get("peer") and times["begin", index] <= asleep_ns < times["end", index]
    }
    assert len(arrivals_ns) == 2 and min(arrivals_ns) >= awake_ns - TICK_NS


class Compacting(Model):
    def _tick(self, scheduler):
        super()._tick(scheduler)
        if self.now % (300 * MILLISECOND) == 0:
            for node in filter(self._healthy, range(self.nodes)):
                scheduler.observe(node, "replica", "renamed", 0, self.now)


def test_when_a_node_compacts_the_leader_goes_away_and_a_lagging_node_returns(monkeypatch):
    only(monkeypatch, "housekeeping")
    model, offer = Compacting(), Offer(OFFERED, ("renamed",), (), (), True, 45 * SECOND)
    plan = model.run(StormScheduler(plan_of(seed=1, storm=Storm()), model, model.record, offer))
    times = {(row[1], row[2]): row[0] for row in model.rows}
    faults = list(enumerate(plan.faults))
    returns = {times["end", index] for index, one in faults if one.until and one.target == "agent:@follower2"}
    departures = {times.get(("begin", index)) for index, one in faults if one.trigger and "@leader" in one.target}
    assert len(returns & departures) >= 3
    assert all(time_ns % (300 * MILLISECOND) == 0 for time_ns in returns & departures)


def test_a_log_event_of_an_action_is_awaited_only_with_that_action() -> None:
    offer = Offer(OFFERED, ("synced",), ("transfer_leadership",), ("transfer_leadership",), True, 45 * SECOND)
    awaiting = set()
    for seed in range(10):
        model = Model()
        plan = model.run(StormScheduler(plan_of(seed=seed, storm=Storm()), model, model.record, offer))
        awaiting |= {fault.scenario for fault in plan.faults if "said:" in f"{fault.trigger} {fault.until}"}
    assert awaiting == {"operator-action"}


def test_a_run_goes_on_for_a_while_if_nobody_was_served_during_a_fault():
    def scenarios(served):
        model, offer = Model(), Offer(OFFERED, names_leader=True)
        plan = plan_of(seconds=1, seed=1, storm=Storm(scenarios=1))
        stored = model.run(StormScheduler(plan, model, model.record, offer, lambda: served))
        return len({fault.from_ns for fault in stored.faults})

    assert scenarios(True) == 1
    assert 5 < scenarios(False) < 15


def test_a_short_plan_waits_for_a_slow_failover() -> None:
    model = Model(failover_ns=20 * SECOND)
    assert storm(model, 1, seconds=2).duration_ns > 20 * SECOND
    assert model.failovers() == 1


def test_the_wait_for_a_failover_is_bounded() -> None:
    model = Model(failover_ns=10**6 * SECOND)
    assert storm(model, 1, seconds=2).duration_ns < 50 * SECOND
    assert not model.failovers()


@pytest.mark.parametrize("names_leader", [True, False])
def test_later_faults_are_long_enough_for_a_slow_system(names_leader: bool) -> None:
    models = [Model(failover_ns=6 * SECOND, names_leader=names_leader) for _ in range(3)]
    for seed, model in enumerate(models):
        storm(model, seed, seconds=120)
    assert sum(model.failovers() - 1 for model in models) >= 5  # beyond the one that is measured


def test_a_fault_lasts_until_another_node_leads() -> None:
    model = Model()
    fault = Fault("pause", "leader", 0, duration_ns=5 * SECOND, until="failover", linger_ns=SECOND)
    model.run(ChainedScheduler(plan_of(faults=(fault,)), model, model.record))
    times = {row[1]: row[0] for row in model.rows}
    assert times["end"] == times["leader"] + SECOND


def test_the_outcast_of_the_strategy_outside_dies_in_isolation() -> None:
    plan = generate("outside", 1, Frame(plan_of(), "system", 3, 60 * SECOND))
    model = Model()
    faults = tuple(fault for fault in plan.faults if fault.from_ns)[:2]
    model.run(ChainedScheduler(plan_of(seconds=60, faults=faults), model, model.record))
    assert model.failovers() == 1
    assert [names for _, names in model.begun()] == [("n1",), ("n1",)]


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({"target": "agent:@leader"}, "from_ns"),
        ({"target": "agent:@follower3", "from_ns": 0}, "@follower3"),
        ({"until": "failovr"}, "until"),
        ({"until": "failover", "duration_ns": 0}, "limit"),
        ({"linger_ns": 1}, "linger_ns"),
        ({"within_ns": 1}, "within_ns"),
    ],
)
def test_mistakes_in_a_chained_fault_are_named(fields: dict[str, Any], named: str) -> None:
    with pytest.raises(PlanError, match=named):
        validate(plan_of(faults=(Fault("kill", **{"at_ns": 0, "duration_ns": 1, **fields}),)))
