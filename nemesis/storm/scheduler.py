"""The scheduler for plans with ``storm``: it generates episodes (fault scenarios) while the run is in progress.

* The run starts by measuring the failover time, unless the campaign already knows it; all later faults are scaled to it. The
  leader is cut off until another node takes over. If the system does not report its leader, each node in turn is made
  unavailable until writes succeed without it.
* An episode ends when its faults are over and its remaining triggers have timed out. A verification follows, and the next
  episode starts when that has passed.
* The run is extended until the measurement is done, each requested kind has been used, and ``storm.scenarios`` episodes have
  run. A few more episodes are added while no operation has succeeded during a fault.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from msgspec.structs import replace

from nemesis.aliases import LEADER
from nemesis.chained_scheduler import GRID_NS, REPORT_DELAY_NS
from nemesis.draws import sample, stream
from nemesis.evidence import took_effect
from nemesis.faults import Fault
from nemesis.faults.verify import VERIFY
from nemesis.plan import MILLISECOND, SECOND, Plan
from nemesis.port import Evidence, FaultHost
from nemesis.scheduler import Record
from nemesis.sites import CODE
from nemesis.storm import follow_ups
from nemesis.storm.composer import compose, single
from nemesis.storm.episode import CRASHES, FOLLOW_UP, OUTAGES, STRIKE, Episode, Offer
from nemesis.storm.live_plan import SOON_NS, LivePlan
from nemesis.storm.memory import LEADING, PERIODIC, PLAYED, STEADY, SUBJECT, SUCCESSOR, Knowledge, Memory
from nemesis.storm.operator_actions import Operator
from nemesis.storm.stimuli import ACTION, CHURN, ELECTION, STATE_TRANSFER
from nemesis.storm.strikes import aftermath
from nemesis.storm.survey import Survey
from nemesis.triggers import FAILOVER, FAULT, SERVED, event_of
from nemesis.verification import PASSED

WARM_UP_NS = 400 * MILLISECOND
OUTAGE_NS = REPORT_DELAY_NS + 4 * GRID_NS
"""If a system does not report its leader, a service interruption longer than this counts as a failover."""
LONGEST_EXTENSION_NS = 180 * SECOND
"""A run is extended by at most this long, plus twice the system's longest failover time."""
ONLY_ON_REQUEST = frozenset({"corrupt", "wipe", "upgrade"})
"""Kinds used only if requested. ``corrupt`` and ``wipe`` destroy acknowledged data, which few systems claim to survive."""
WEIGHTS = {
    "power": 6.0,
    "partition": 5.0,
    "kill": 2.0,
    "pause": 1.5,
    "delay": 1.2,
    "stall": 0.7,
    "action": 1.2,
    "io_error": 1.5,
    "sync_error": 1.5,
    "disk_full": 0.4,
    "clock_jump": 0.7,
    "terminate": 0.4,
}
"""The relative frequency of each kind as an episode's strike (its targeted fault). Other kinds have ``OTHER_WEIGHT``."""
OTHER_WEIGHT = 0.12
IDLE_NS = 30 * MILLISECOND
"""Simulating this much idle time costs about as much as one operation."""
RESTART_COST = 40
"""The cost of simulating one node restart, in client operations."""
EXTRA_EPISODES = 8
EPISODES_IN_SHORT_RUNS = 60
"""After this many episodes, a campaign's runs become half as long again, so that starting and ending them costs less."""
TRIES = 3
"""Attempts to make a requested kind take effect."""
MEASURED, MEASUREMENTS = "failover measured", 2
"""A campaign measures the failover time in this many runs."""

Steps = Iterator[Callable[[], bool]]
"""A coroutine that yields predicates. It is resumed when the last one that it yielded becomes true."""


@dataclass
class _Running:
    episode: Episode
    from_ns: int
    indexes: list[int] = field(default_factory=list)
    struck: int | None = None
    """The node that was struck first."""
    restarts: int = 0
    active_ns: int = 0
    """When a fault other than a background was last seen active or due."""


class StormScheduler(LivePlan):
    def __init__(
        self,
        plan: Plan,
        backend: FaultHost,
        record: Record,
        offer: Offer,
        served: Callable[[], bool] = lambda: True,
        known: Memory | None = None,
        on_end: Callable[[Memory], None] = lambda _: None,
    ) -> None:
        """``served()``: whether an operation has succeeded during a fault. ``known``: what the campaign's earlier runs learned.
        ``on_end`` is called with what this run has learned."""
        assert plan.storm is not None
        super().__init__(replace(plan, storm=None), backend, record)
        self._storm, self._offer, self._served, self._on_end = plan.storm, offer, served, on_end
        self._planned_ns = plan.duration_ns
        self._follows_leader = True
        self._names = [view.name for view in backend.agents()]
        self._knowledge = Knowledge(known)
        self._survey = Survey(backend, self._knowledge)
        usual = [kind for kind in offer.kinds if kind not in {*ONLY_ON_REQUEST, *offer.excluded, *self._storm.without}]
        self._requested = [kind for kind in self._storm.kinds if kind in offer.kinds and kind != "upgrade"]
        rolling = self._storm.rolling_upgrade or "upgrade" in self._storm.kinds
        self._to_upgrade = list(self._names) if rolling else []
        least = 1.0 if self._storm.kinds else 0.0  # if the user has named the kinds, none may be rare
        kinds = self._requested if self._storm.kinds else usual
        self._kinds = {kind: max(least, WEIGHTS.get(kind, OTHER_WEIGHT)) for kind in kinds}
        self._operator = Operator(offer, self._names, self._knowledge, stream(f"{plan.seed}/storm/operator"))
        self._took_effect: set[str] = set()
        self._running: _Running | None = None
        self._verified = True
        self._count = self._now_ns = self._tick_ns = 0
        self._extending = bool(self._kinds or self._to_upgrade)
        self._steps = self._generate() if self._extending else iter(())
        self._awaited: Callable[[], bool] = lambda: True

    def next_time_ns(self) -> int | None:
        due_ns = super().next_time_ns()
        return self._tick_ns if due_ns is None else min(due_ns, self._tick_ns)

    def advance(self, now_ns: int) -> None:
        super().advance(now_ns)
        if not self.healed:
            self._now_ns, self._tick_ns = now_ns, (now_ns // GRID_NS + 1) * GRID_NS
            while not self.verification.failed and self._awaited():
                self._awaited = next(self._steps, lambda: False)
        if self.needs_more_time():
            self.last_until(self.backend.now_ns() + 2 * GRID_NS)

    def needs_more_time(self) -> bool:
        limit_ns = self._planned_ns + LONGEST_EXTENSION_NS + 2 * self._offer.failover_ns
        return self._extending and self._now_ns < limit_ns and not self.verification.failed

    def heal_all(self, broken: frozenset[int] = frozenset()) -> None:
        if not self.healed:
            self._on_end(self._knowledge.learned)
        super().heal_all(broken)

    def observe(self, agent: int, role: str, kind: str, slot: int, now_ns: int) -> None:
        """The triggers of a strike are usually alternatives, so the first that fires disarms the others."""
        armed = self._armed_strikes()
        super().observe(agent, role, kind, slot, now_ns)
        if self._running and not self._running.episode.strikes_repeatedly and (left := self._armed_strikes()) != armed:
            self.cut_off(left)

    def _armed_strikes(self) -> list[int]:
        return [index for index in sorted(self.waiting()) if self.plan.faults[index].name == STRIKE]

    def _begin(self, index: int, now_ns: int, trigger_node: int | None) -> None:
        if (running := self._running) is not None:
            self._note_begin(running, index, trigger_node)
        super()._begin(index, now_ns, trigger_node)

    def _note_begin(self, running: _Running, index: int, trigger_node: int | None) -> None:
        fault, site = self.plan.faults[index], event_of(self.plan.faults[index].trigger)
        targets = self._targets(index, trigger_node)[0]
        running.restarts += len(targets) * (fault.kind in CRASHES)
        if fault.name == STRIKE and running.struck is None:
            running.struck = trigger_node if trigger_node in targets or not targets else targets[0]
        if fault.name in (STRIKE, FOLLOW_UP) and site and not site.startswith(FAULT):
            label = running.episode.strike_label if site.startswith(CODE) else fault.kind
            self._knowledge.add(Memory(strikes={site: {label: 1}}))
        elif fault.name == FOLLOW_UP and fault.kind in CRASHES and trigger_node is not None:
            # Cancel the pending stalls on the crashed node, which would only delay its recovery.
            on_node = f"agent {self._names[trigger_node]} "
            self.cut_off(one for one in self._armed_strikes() if on_node in str(self._fault(one).trigger))

    def _end(self, index: int) -> None:
        active = self._active.get(index)
        super()._end(index)
        if active is None or index in self._active:
            return
        if took_effect(active.fault.kind, active.names, active.evidence):
            self._took_effect.add(active.fault.kind)
        if active.fault.kind == ACTION:
            self._operator.note(str(active.params["name"]), active.evidence.get("outcomes", {}))

    def _end_verification(self, evidence: Evidence) -> None:
        """Stop extending the run after two verifications in a row did not pass, as happens when a node keeps exiting."""
        super()._end_verification(evidence)
        passed = evidence["outcome"] == PASSED
        self._extending &= passed or self._verified or bool(self._to_upgrade)
        self._verified = passed
        self._knowledge.add(Memory(recoveries_ns=[evidence["took_ns"]] if passed else []))

    # The sequence of episodes in a run.

    def _generate(self) -> Steps:
        self._survey.begin(STEADY)
        yield lambda: self._now_ns >= min(WARM_UP_NS, self._planned_ns // 4)
        self._survey.end(self._roles(self.names_at(0), ""))
        can_fail_over = len(self._names) > 1 and self._kinds.keys() & OUTAGES and self._offer.failover_ns
        if can_fail_over and self._knowledge.count(MEASURED) < MEASUREMENTS:
            yield from self._measure_failover() if self._offer.names_leader else self._measure_outages()
            self._knowledge.note(MEASURED)
        for kind in self._requested * TRIES:
            if kind not in self._took_effect:
                yield from self._play(single(self._episode(), kind))
        while self._kinds or self._to_upgrade:
            upgrading = bool(self._to_upgrade)
            if upgrading:
                yield from self._upgrade(self._to_upgrade.pop(0))
            self._extending &= upgrading or self._count < self._least_episodes()
            if not self._kinds:
                continue
            episode = self._episode()
            if not self._extending and self._now_ns + 2 * episode.unit_ns > self._planned_ns:
                return
            yield from self._play(episode, compose(episode, self._forced_action()))
        self._extending = False

    def _least_episodes(self) -> int:
        """The minimum episode count. It is higher until an operation succeeds during a fault (one node: a fault has effect)."""
        conclusive = self._served() if len(self._names) > 1 else bool(self._took_effect)
        longer = self._storm.scenarios // 2 * (self._knowledge.known.episodes > EPISODES_IN_SHORT_RUNS)
        return self._storm.scenarios + longer + (0 if conclusive else EXTRA_EPISODES)

    def _forced_action(self) -> tuple[str, str] | None:
        action = self._operator.next_action() if ACTION in self._kinds else None
        return action and (action[0], _alias(self.names_at(self._next_start_ns()), action[1]))

    def _upgrade(self, node: str) -> Steps:
        """One step of a rolling upgrade, often with another fault during it."""
        episode = self._episode()
        if self._kinds and episode.chance(0.5):
            episode.window_ns = 2 * episode.unit_ns
            single(episode, episode.kind(*self._kinds))
        episode.faults.insert(0, Fault("upgrade", f"agent:{node}", at_ns=0, duration_ns=episode.span(0.2, 2)))
        episode.label = "rolling upgrade"
        yield from self._play(episode)

    def _measure_failover(self) -> Steps:
        """Measure the failover time. Try a partition first, which also shows what the old leader acknowledges while isolated.
        Then try a crash, because some systems detect only those."""
        episode, bound_ns = self._episode(), self._offer.failover_ns
        episode.label, episode.context, episode.subject = "first failover", ELECTION, LEADER
        kind = "partition" if "partition" in self._kinds else episode.kind(*OUTAGES)
        shape = {"shape": "isolate"} if kind == "partition" else None
        episode.add(kind, LEADER, bound_ns, params=shape, until=FAILOVER, linger_ns=episode.span(0.4, 1))
        running = self._start(episode)
        (first,) = running.indexes
        self._survey.begin(ELECTION)
        late_ns = running.from_ns + bound_ns * 3 // 4
        yield lambda: first not in self.busy() or first in self.waited_ns or self._now_ns > late_ns
        if first in self.busy() and first not in self.waited_ns and kind not in CRASHES:
            episode.crash(LEADER, bound_ns // 4, until=FAILOVER, linger_ns=episode.unit_ns)
            self._extend(running)
        yield lambda: self._settled(running)
        self._survey.end(self._roles(self.names_at(running.from_ns), LEADER), election=first in self.waited_ns)
        self._knowledge.add(Memory(failovers_ns=[self.waited_ns[first]] if first in self.waited_ns else []))
        yield from self._finish(running)

    def _measure_outages(self) -> Steps:
        """Estimate the failover time without a known leader, as the longest service interruption caused by losing one node."""
        longest_ns = 0
        for name in sample(stream(f"{self.plan.seed}/storm"), self._names, 3):
            episode, index = self._episode(), len(self.plan.faults)
            episode.label = "first outage"
            episode.take_away(f"agent:{name}", self._offer.failover_ns, until=SERVED, linger_ns=episode.span(0.4, 1))
            yield from self._play(episode)
            longest_ns = max(longest_ns, self.waited_ns.get(index, 0))
            if index not in self.waited_ns or self._now_ns > self._planned_ns // 3:
                break
        self._knowledge.add(Memory(failovers_ns=[longest_ns] if longest_ns > OUTAGE_NS else []))

    # One episode.

    def _episode(self) -> Episode:
        draw = stream(f"{self.plan.seed}/storm/episode/{self._now_ns}/{len(self.plan.faults)}")
        removed = [_alias(self.names_at(self._next_start_ns()), node) for node in self._operator.removed]
        return Episode(self._offer, self._kinds, len(self._names), removed, self._knowledge, draw)

    def _next_start_ns(self) -> int:
        return (self.backend.now_ns() // MILLISECOND + 2) * MILLISECOND

    def _start(self, episode: Episode) -> _Running:
        from_ns = self._next_start_ns()
        lead_ns = -min([0, *(fault.wait_ns if fault.at_ns is None else fault.at_ns for fault in episode.faults)])
        running = self._running = _Running(episode, from_ns, active_ns=from_ns + lead_ns + episode.strike_ns)
        running.indexes = self.append(episode.faults, from_ns, from_ns + lead_ns, episode.label)
        self._count += bool(episode.faults) and not episode.is_chore
        episode.faults.clear()
        return running

    def _extend(self, running: _Running) -> None:
        """Schedule the faults added to the episode since it was last scheduled. Their times count from now."""
        episode = running.episode
        running.indexes += self.append(episode.faults, running.from_ns, self.backend.now_ns() + SOON_NS, episode.label)
        episode.faults.clear()

    def _play(self, episode: Episode, follow_up: str = "") -> Steps:
        running = self._start(episode)
        strike_ns, invoked = running.active_ns, self._client_totals().get("invoke", 0)
        yield lambda: self._wake_at(strike_ns - 1)
        context = "" if episode.strike and episode.stimulus in PERIODIC else episode.context
        self._survey.begin(context, lines=context == episode.stimulus)
        to_the_end = episode.strikes_repeatedly and episode.stimulus == STATE_TRANSFER  # the transfer is retried
        yield lambda: (running.struck is not None and not to_the_end) or self._settled(running)
        names, failover_ns = self.names_at(running.from_ns), self._failover_ns(running)
        self._survey.end(self._roles(names, episode.subject), election=bool(failover_ns) and episode.label == ELECTION)
        self._knowledge.add(Memory(failovers_ns=[failover_ns] if failover_ns else []))
        episode.part = FOLLOW_UP
        if running.struck is not None:
            node = _alias(names, self._names[running.struck])
            self._survey.begin(aftermath(episode.strike), lines=False)
            if follow_up == follow_ups.AGAIN:
                follow_ups.strike_again(episode, node)
                self._extend(running)
            yield lambda: self._settled(running)
        yield from self._finish(running)
        if running.struck is not None:
            self._survey.end({running.struck: SUBJECT})
            if follow_up == follow_ups.RELY_LATER:
                follow_ups.rely_on_it_later(episode, node)
                self._extend(running)
                yield lambda: self._settled(running)
                yield from self._finish(running)
        cost = self._client_totals().get("invoke", invoked) - invoked
        cost += (self._now_ns - running.from_ns) // IDLE_NS + running.restarts * RESTART_COST
        self._knowledge.add(Memory(episodes=1, tried={f"cost: {episode.stimulus}": cost, PLAYED + episode.stimulus: 1}))

    def _failover_ns(self, running: _Running) -> int:
        """How long the episode's first leader took to be replaced; 0 if it was not, or if other faults may have interfered."""
        faults = {index: self.plan.faults[index] for index in running.indexes}
        if running.episode.context not in (ELECTION, CHURN) or any(one.kind == ACTION for one in faults.values()):
            return 0
        first = next((index for index, fault in faults.items() if fault.kind in OUTAGES), -1)
        waited_ns = self.waited_ns.get(first, 0)
        # If service merely resumed at once, the target may not have been the leader.
        return 0 if not waited_ns or (faults[first].until == SERVED and waited_ns <= OUTAGE_NS) else waited_ns

    def _wake_at(self, time_ns: int) -> bool:
        self._tick_ns = min(self._tick_ns, time_ns) if self._now_ns < time_ns else self._tick_ns
        return self._now_ns >= time_ns

    def _settled(self, running: _Running) -> bool:
        """Whether only the episode's background faults are still active, and its triggers have had enough time to fire."""
        faults, busy = self.plan.faults, self.busy()
        backgrounds = {index for index in self._active if faults[index].duration_ns < 0}
        if not (busy - backgrounds).isdisjoint(running.indexes):
            running.active_ns = max(running.active_ns, self._now_ns)
            return False
        patient = not self.waiting().isdisjoint(running.indexes) or (running.struck is None and running.episode.context)
        return self._now_ns >= running.active_ns + (running.episode.grace_ns if patient else 0)

    def _finish(self, running: _Running) -> Steps:
        """End the episode, and verify that the system works before another fault can accidentally unstick a node."""
        episode = running.episode
        for index in self.waiting().intersection(running.indexes):
            if (fault := self.plan.faults[index]).name == STRIKE:
                self._knowledge.note(f"missed in {episode.stimulus}: {event_of(fault.trigger)}")
        self.cut_off(running.indexes)
        yield lambda: not self.busy() and not self.waiting()
        if running.indexes:
            episode.faults.append(Fault(VERIFY, "all", at_ns=0))
            self._extend(running)
            yield lambda: not self.busy()
            polled_ns = self._now_ns + GRID_NS * self._offer.names_leader  # the next episode needs the current leader
            yield lambda: self._now_ns >= polled_ns

    def _roles(self, names: dict[str, str], subject: str) -> dict[int, str]:
        roles = {}
        if self._offer.names_leader:
            leader = self.backend.leader()
            roles = {} if leader is None else {leader: SUCCESSOR}
            roles[self._names.index(names[LEADER])] = LEADING
        return roles | ({self._names.index(names[subject]): SUBJECT} if subject else {})


def _alias(names: dict[str, str], node: str) -> str:
    return next(alias for alias, name in names.items() if name == node and alias != "@followers")
