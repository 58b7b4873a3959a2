"""The scheduler for plans with ``storm``: it generates episodes while the run is in progress.

* The run starts by measuring the failover time, unless the campaign already knows it; later faults are scaled to it.
* It is extended until the measurement is done, each requested kind has been used, and ``storm.scenarios`` episodes have
  run. A few more episodes are added while no operation has succeeded during a fault.

An *episode* is one fault scenario (``episode.py``). ``_generate`` lists the run's episodes as a coroutine: it yields a
predicate whenever it must wait, and ``advance`` resumes it once that holds.
"""

import math
from collections.abc import Callable, Collection
from itertools import count
from typing import cast

from msgspec.structs import replace

from harness.programs.servers.storm.application import ApplicationSearch, Outcome, cells_per_run
from harness.programs.servers.storm.children import aim_at_child, child_episode
from harness.programs.servers.storm.composer import compose, single
from harness.programs.servers.storm.effects import NEW_LEADER, PROMOTED, REPLACED, is_hopeless
from harness.programs.servers.storm.episode import STIMULUS, STRIKE, Episode
from harness.programs.servers.storm.features import avoided_features, kinds_of, offer_without
from harness.programs.servers.storm.fitting import (
    Throughput,
    calls_of,
    note_load,
    note_saturation,
    rest_ns,
    starts_slowly,
)
from harness.programs.servers.storm.forming import forming_faults
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.operator_actions import Operator
from harness.programs.servers.storm.player import OUTAGE_NS, Player
from harness.programs.servers.storm.promotion import (
    among_former_members,
    changed_members,
    is_promotion_due,
    is_return_due,
    promotion,
    recovery,
)
from harness.programs.servers.storm.races import note_held
from harness.programs.servers.storm.scene import Cluster, Scene
from harness.programs.servers.storm.scheduled_faults import Steps
from harness.programs.servers.storm.script import ISOLATE, Script
from harness.programs.servers.storm.selection import next_episode, with_system_traits
from harness.programs.servers.storm.sizes import note_trial
from harness.programs.servers.storm.stimuli import action_stimulus
from harness.programs.servers.storm.survey import Survey
from harness.programs.servers.storm.table.filler import PAIRS, Filler, Move, allowed_ways, close_cells_with_causes
from harness.programs.servers.storm.table.order import SCENARIOS, charge, spent
from harness.programs.servers.storm.table.read_back import can_read_and_cut, read_back, reads_back
from harness.programs.servers.storm.table.routes import SLOW, SURVIVES_POWER_CUT
from harness.programs.servers.storm.table.tracker import Tracker, Visit
from nemesis.backend_interface import Evidence, FaultHost
from nemesis.draws import sample, stream
from nemesis.faults import KINDS, Fault
from nemesis.faults.clients import READ_BACK, RUNNING, UNANSWERED, ClientHost, action_key
from nemesis.faults.disks import AFFECTED_CALLS
from nemesis.faults.evidence import took_effect
from nemesis.faults.interleave import places_held
from nemesis.plan import Plan, Storm
from nemesis.recovery.verification import PASSED, TIMED_OUT
from nemesis.scheduling.chained_scheduler import GRID_NS, LeaderHost
from nemesis.scheduling.growing_plan_scheduler import GrowingPlanScheduler
from nemesis.scheduling.scheduler import Record
from nemesis.search_memory import tuning
from nemesis.search_memory.dice import Dice
from nemesis.search_memory.kinds import (
    ACTION,
    CLIENT_RESET,
    CRASHES,
    DESTRUCTIVE,
    ERRORS,
    INTERLEAVE,
    ONLY_ON_REQUEST,
    OUTAGES,
    WIPE,
)
from nemesis.search_memory.memory import EFFECTIVE, ELECTION, LEADING, SHORTENED, STEADY, TRANSFER, Memory, Tally
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.table.cells import REQUESTS, is_live
from nemesis.search_memory.table.counts import Table
from nemesis.search_memory.tuning import ANY_LENGTH, EVENLY, PAIR, SOMETIMES, WITHIN_FAILOVER
from nemesis.targets.aliases import LEADER
from nemesis.targets.child_processes import ChildHost
from nemesis.tolerance.damaged_nodes import may_reorder, minority_of, substitute_victim, was_replaced
from nemesis.tolerance.storage_promises import REORDERING_MODES
from nemesis.tolerance.trusted_programs import Trust
from nemesis.triggers import FAILOVER, SERVED, VERIFIED, event_of
from nemesis.triggers.request_steps import RequestHost, is_request
from nemesis.triggers.single_call import StepHost

MEASURED = "failover measured"
HEAVY_RUN_BYTES = 100_000_000
"""After this much traffic a run plays no more episodes, because every restart and crash image would pay for the data."""


class StormScheduler(GrowingPlanScheduler):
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
        """``served()``: whether an operation has succeeded during a fault. ``known``: what the campaign's earlier runs
        learned. ``on_end`` is called with what this run has learned."""
        assert plan.storm is not None
        self._storm = plan.storm
        if isinstance(backend, LeaderHost):
            # Otherwise a replay would poll ahead of each fault, which this run cannot foresee, and so differ from it.
            plan = replace(plan, virtual=replace(plan.virtual, lazy_leader=True))
        super().__init__(replace(plan, storm=None), backend, record)
        self._knowledge = Knowledge(known)
        self._ways = allowed_ways(offer, _enabled_kinds(self._storm, offer))
        self._tracker: Tracker | None = None
        """None if this run fills no table."""
        self._application: ApplicationSearch | None = None
        """None unless the system has trusted services."""
        self._waits_ns = 0
        """The planned length of the application's episodes. They wait for timeouts and timers, which extends the run."""
        self._last_rest: tuple[int, dict[str, int]] = (0, {})
        """When the workers' latest rest ended, and the clients' totals at that time."""
        self._avoided = avoided_features(self._knowledge.known, keeps_kinds=bool(self._storm.kinds))
        offer = self._offer = self._switch_features_off(offer)
        self._has_lost_member = False
        """Whether a replacement has failed. Further outages would then only take the quorum away."""
        self._served = served
        self._on_end = on_end
        self._planned_ns = plan.duration_ns
        self._follows_leader = True
        self._leader_hints = frozenset(() if offer.names_leader else offer.election_events())
        """The events that show which node leads, if the system cannot be asked."""
        self._survey = Survey(backend, self._knowledge)
        self._kinds = _enabled_kinds(self._storm, offer)
        rolling = self._storm.rolling_upgrade or "upgrade" in self._storm.kinds
        self._to_upgrade = list(self.names) if rolling else []
        # Without healthy peers, a node whose data was destroyed has nobody to get it from.
        fewest = tuning.SMALLEST_CLUSTER if set(self._kinds) & set(DESTRUCTIVE) else 1
        self._operator = Operator(offer, self.names, self._knowledge, stream(f"{plan.seed}/storm/operator"), fewest)
        self._slow_actions: list[tuple[int, str]] = []
        """The fault and the node of each action that has outlasted its fault."""
        self._took_effect: set[str] = set()
        self._player: Player | None = None
        self._table_episodes = 0.0
        """The table's part of ``_counted_episodes``."""
        self._numbers = count(1)
        self._counted_episodes = 0.0
        """Those that count towards ``storm.scenarios``."""
        self._start_calls = 0
        """The system calls before the load."""
        self._verified = True
        """Whether the latest verification passed."""
        self._extending = bool(self._kinds or self._to_upgrade)
        """Whether required episodes remain, for which the run may exceed its planned duration."""
        self._steps = self._generate() if self._extending else iter(())
        self._awaited: Callable[[], bool] = lambda: True
        self._plan_forming_faults()

    def _plan_forming_faults(self) -> None:
        """Add faults for the cluster's first start to the plan, once an earlier run has shown that the system starts.

        Otherwise a mistake in its set-up would pass for a bug.
        """
        if self._knowledge.known.episodes:
            dice = Dice(stream(f"{self.plan.seed}/storm/forming"), self._knowledge.failover_ns)
            kinds = set(self._kinds) - ({"power"} if self.plan.durable_first_boot else set())
            faults = forming_faults(self._offer, kinds, self.names, dice)
            self.plan = replace(self.plan, faults=(*self.plan.faults, *faults))

    def _switch_features_off(self, offer: Offer) -> Offer:
        self._knowledge.add(Memory(runs_without=dict.fromkeys(self._avoided, 1)))
        if "power" in kinds_of(self._avoided):
            self.plan = replace(self.plan, final_power_cut=False)
        return offer_without(offer, self._avoided)

    def describe_clients(
        self, *, has_watchers: bool, lease_ns: int, operations: tuple[str, ...] = (), changes: tuple[str, ...] = ()
    ) -> None:
        """The workload is chosen only once the nodes are up. ``Offer`` explains the arguments."""
        self._offer = replace(
            self._offer, has_watchers=has_watchers, lease_ns=lease_ns, operations=operations, changes=changes
        )

    @property
    def watched_kinds(self) -> frozenset[str]:
        return frozenset() if self.healed else super().watched_kinds | self._leader_hints

    def advance(self, now_ns: int) -> None:
        super().advance(now_ns)
        if self._player and not self.healed and not self.verification.failed:
            self._player.poll()
        while not self.healed and not self.verification.failed and self._awaited():
            self._awaited = next(self._steps, lambda: False)
        if self.needs_more_time():
            self.last_until(self.backend.now_ns() + 2 * GRID_NS)

    def needs_more_time(self) -> bool:
        limit_ns = self._planned_ns + tuning.LONGEST_EXTENSION_NS + 2 * self._offer.failover_ns
        limit_ns += self._waits_ns
        is_unfinished = (self._extending and self.now_ns < limit_ns) or self._awaits_verification()
        return is_unfinished and not self.verification.failed

    def _awaits_verification(self) -> bool:
        return any(active.fault.until == VERIFIED for active in self._active.values())

    def heal_all(self, broken: frozenset[int] = frozenset()) -> None:
        if not self.healed:
            if self._player:
                self._player.finish(completed=False)
            if self._application:
                self._application.list_remaining_requests()
            self._on_end(self._knowledge.learned)
        super().heal_all(broken)

    def note_backlog(self, changes_per_second: float) -> None:
        """After the faults: the workers have fallen behind, and have managed this rate. Later runs then send less."""
        self._knowledge.add(Memory(capacities=[max(1, round(changes_per_second))]))
        self._on_end(self._knowledge.learned)

    def observe(self, agent: int, role: str, kind: str, slot: int, now_ns: int) -> None:
        if kind in self._leader_hints:
            self.presumed_leader = None if self._offer.trust.get(self.names[agent], Trust()).is_whole else agent
        self._skip_unmarked_call(agent, kind)
        self._skip_wrong_request(agent, kind)
        armed = self._player.armed_strikes() if self._player else {}
        super().observe(agent, role, kind, slot, now_ns)
        if self._player and armed:
            self._player.disarm_alternatives(armed)

    def _skip_wrong_request(self, node: int, event: str) -> None:
        if self._application and self._player and self._application.is_wrong_request(node, event):
            for index in self._player.faults.armed():
                if self.is_awaited(index, node, event):
                    self.skip_event(index)

    def _skip_unmarked_call(self, node: int, event: str) -> None:
        if self._tracker and self._tracker.awaits_marked_call and self._player:
            for index, fault in self._player.faults.armed().items():
                if self.is_awaited(index, node, event) and not self._tracker.accepts_call(fault, node):
                    self.skip_event(index)

    def _begin(self, index: int, now_ns: int, trigger_node: int | None) -> None:
        fault = self.plan.faults[index]
        if fault.kind in DESTRUCTIVE:
            self._keep_damage_to_minority(index, trigger_node)
        if fault.params.get("unsynced") in REORDERING_MODES:
            self._keep_reordering_to_minority(index, trigger_node)
        if fault.scenario and fault.kind in ("kill", "terminate", "pause") and self._offer.trust and not fault.process:
            self._spare_other_programs(index, trigger_node)
        if fault.scenario and fault.kind in self._offer.child_kinds and not self.plan.faults[index].process:
            self._narrow_to_child(index, trigger_node)
        if self._player:
            targets, _ = self._targets(index, trigger_node)
            self._player.on_begin(self.plan.faults[index], targets, trigger_node)
            if self._tracker:
                self._tracker.on_begin(self.plan.faults[index], targets, now_ns)
        super()._begin(index, now_ns, trigger_node)

    def _spare_other_programs(self, index: int, trigger_node: int | None) -> None:
        """Hit only the sender of a request, and never kill a trusted program on the same node."""
        fault = self.plan.faults[index]
        event = event_of(fault.trigger)
        beside_trusted = [program for trust in self._offer.trust.values() if trust.trusted for program in trust.tested]
        if is_request(event) and trigger_node is not None:
            sender = cast(StepHost, self.backend).call_at(trigger_node, event)["program"]
            self.rewrite(index, replace(fault, process=sender))
        elif fault.kind == "kill" and beside_trusted and not self._targets(index, trigger_node)[0]:
            self.rewrite(index, replace(fault, process=beside_trusted[index % len(beside_trusted)]))

    def _narrow_to_child(self, index: int, trigger_node: int | None) -> None:
        """Decided only now, because a child may live for just a moment, as one that writes a snapshot does."""
        fault = self.plan.faults[index]
        targets, _ = self._targets(index, trigger_node)
        if fault.name == STRIKE and len(targets) == 1 and isinstance(self.backend, ChildHost):
            children = self.backend.children(targets[0])
            draw = stream(f"{self.plan.seed}/storm/child/{index}")
            self.rewrite(index, aim_at_child(fault, children, self._knowledge, draw))

    def _keep_damage_to_minority(self, index: int, trigger_node: int | None) -> None:
        """Change the fault's target if need be, or only kill it if removals leave no disk to spare. The plan stores that."""
        fault = self.plan.faults[index]
        if not fault.scenario:
            return  # the user wrote it
        targets, _ = self._targets(index, trigger_node)
        at_risk = self.nodes.damaged | self.nodes.reordered
        members = self._fewest_members(fault.scenario)
        if members < len(self.names) and len({*targets, *at_risk}) > minority_of(members):
            self.rewrite(index, replace(fault, kind="kill", params={}))
        elif (victim := substitute_victim(targets, at_risk, members)) is not None:
            self.rewrite(index, replace(fault, target=f"agent:{self.names[victim]}"))

    def _fewest_members(self, episode: str) -> int:
        """How many members remain if the removals in doubt and those of this episode all take effect."""
        in_doubt = (self.names[node] for node in self.verification.removed.current())
        actions = (fault for fault in self.plan.faults if fault.scenario == episode and fault.kind == ACTION)
        planned = sum(action.params["name"] in self._offer.removals() for action in actions)
        return len(self.names) - len({*self._operator.removed, *in_doubt}) - planned

    def _keep_reordering_to_minority(self, index: int, trigger_node: int | None) -> None:
        """Tear writes instead of reordering them, if more than a minority could otherwise refuse their disks."""
        fault = self.plan.faults[index]
        targets, _ = self._targets(index, trigger_node)
        at_risk = self.nodes.damaged | self.nodes.reordered
        if fault.scenario and not may_reorder(targets, at_risk, len(self.names), self._members()):
            self.rewrite(index, replace(fault, params={**fault.params, "unsynced": "torn"}))

    def _members(self) -> int:
        return len(self.names) - len(self._operator.removed)

    def _end(self, index: int) -> None:
        active = self._active.get(index)
        running = {view.id for view in self.backend.agents() if view.up}  # the end of a disk error restarts the others
        super()._end(index)
        if active is None or index in self._active:
            return
        has_effect = took_effect(active.fault.kind, active.names, active.evidence)
        if has_effect:
            self._took_effect.add(active.fault.kind)
            if active.fault.name == STRIKE or active.fault.kind == INTERLEAVE:
                self._knowledge.note(EFFECTIVE + active.fault.kind)
            if active.fault.kind == INTERLEAVE:
                note_held(self._knowledge, places_held(active.names, active.evidence))
        if active.fault.kind in ERRORS and self._player:
            affected = active.evidence.get(AFFECTED_CALLS, {})
            survivors = [node for node in running if affected.get(self.names[node])]
            self._player.on_error_ended(active.fault, survivors, took_effect=has_effect)
        if active.fault.kind == WIPE and active.fault.name == STIMULUS:
            self._has_lost_member = not all(was_replaced(active.evidence, name) for name in active.names)
            self._knowledge.note_effect(REPLACED, worked=not self._has_lost_member)
        if READ_BACK in active.evidence:
            note_trial(self._knowledge, int(active.params["value_bytes"]), accepted=active.evidence[READ_BACK])
        if active.fault.kind == ACTION:
            outcomes = active.evidence.get("outcomes", {})
            self._operator.note(str(active.params["name"]), outcomes)
            self._slow_actions += [(index, node) for node, outcome in outcomes.items() if outcome == RUNNING]

    def _end_verification(self, evidence: Evidence) -> None:
        is_under_fault = self._awaits_verification()
        super()._end_verification(evidence)
        self._verified = evidence["outcome"] == PASSED
        if self._tracker and evidence.get(TIMED_OUT):
            self._tracker.on_timed_out()
        if self._verified and not is_under_fault:
            self._knowledge.add(Memory(recoveries_ns=[evidence["took_ns"]]))
            if self._tracker:
                running = {view.id for view in self.backend.agents() if view.up}
                self._tracker.on_verified(running - self.verification.removed.current().keys(), self.backend.now_ns())

    # The sequence of episodes in a run.

    def _generate(self) -> Steps:
        if len(self.names) > 1 and not self._offer.trust:  # a cluster has found no more bugs in shorter runs
            self._storm = replace(self._storm, max_calls=0)
        if self._storm.max_calls:
            self._start_calls = calls_of(self.backend)
        if self._storm.spares_slow_starts and not self._offer.trust and starts_slowly(self.backend):
            self._keep_run_brief()
        yield from self._warm_up()
        yield from self._use_requested_kinds()
        while self._to_upgrade:
            yield from self._upgrade(self._to_upgrade.pop(0))
            if self._kinds:
                yield from self._search(self._scene())
        self._open_table()
        if self._offer.trust:
            yield from self._search_application()
        elif self._begins_with_surveys():
            yield from self._survey_files(skipped=SLOW)
        else:
            yield from self._search_until_the_end()
        self._extending = False

    def _begins_with_surveys(self) -> bool:
        """A single node's first run only shows its usual steps to the first pass. A cluster needs elections too."""
        can_crash = self._tracker is not None and not set(self._kinds).isdisjoint(CRASHES)
        return self._storm.defers_slow_work and len(self.names) == 1 and can_crash

    def _keep_run_brief(self) -> None:
        """One episode, and no restart. A node may also exit after a disk error."""
        gentle = tuple(kind for kind in self._kinds if kind not in (*CRASHES, *ERRORS))
        if set(gentle) & set(OUTAGES):
            self._kinds = gentle
            self._storm = replace(self._storm, scenarios=1, without=(*self._storm.without, WIPE))
            self.plan = replace(self.plan, final_power_cut=False)

    def _use_requested_kinds(self) -> Steps:
        """Inject each kind that the user has named by itself, and retry those that had no effect."""
        for kind in self._storm.kinds * tuning.MOST_FAILED_TRIES:
            if kind in self._kinds and kind not in self._took_effect:
                scene = self._scene()
                yield from self._play(scene, single(scene, kind, scene.dice.moment_ns))

    def _search_application(self) -> Steps:
        is_plain = self._offer.is_plain_application
        share = 1 if is_plain else EVENLY

        def play(scene: Scene, move: Move) -> Outcome:
            if self._storm.fits_rate and any(fault.kind != "surge" for fault in move.episode.faults):
                yield from self._let_workers_catch_up()
            self._waits_ns += sum(fault.duration_ns for fault in move.episode.faults)
            yield from self._play(scene, move.episode, counts=False, visit=move.visit)
            return self._verified

        def is_enough(cells: int) -> bool:
            has_cells = cells >= share * cells_per_run(self._storm.scenarios)
            is_long_enough = has_cells and self.now_ns >= share * self._planned_ns
            return is_long_enough or self._has_too_many_unanswered() or (cells > 0 and self._has_spent_calls(share))

        host = self.backend if isinstance(self.backend, RequestHost) else None
        search = self._application = ApplicationSearch(host, self._scene, play)
        defers = self._storm.defers_slow_work
        has_struck = yield from search.fill_requests(is_enough, defers_watch=defers)
        if defers and has_struck:
            return
        if search.is_healthy and not (has_struck and is_plain):
            yield from self._search_until_the_end()
        elif search.is_healthy and not search.has_due_cells():
            yield from self._survey_files()  # most applications have none, and their table is then complete
        if self._verified:
            self._extending = True
            yield from search.disturb_dependencies()

    def _let_workers_catch_up(self) -> Steps:
        since_ns, totals = self._last_rest
        recent = Throughput.between(totals, self.totals(), self.now_ns - since_ns)
        if length_ns := rest_ns(self._knowledge, recent):
            self._waits_ns += length_ns
            until_ns = self.now_ns + length_ns
            yield lambda: self.now_ns >= until_ns
        self._last_rest = (self.now_ns, dict(self.totals()))

    def _survey_files(self, skipped: Collection[str] = ()) -> Steps:
        """Play the surveys that are due, except on the ``skipped`` routes."""
        while self._verified:
            scene = with_system_traits(self._scene())
            turn = Filler(self, scene).next_move(math.inf, skipped)
            if turn is None or Trait.SURVEYS not in turn[1].episode.traits:
                return
            route, move = turn
            yield from self._play_move(scene, move, route)

    def _search_until_the_end(self) -> Steps:
        """Play the required number of episodes, and then more while the planned time has room for two failovers."""
        has_just_booted = not self.plan.durable_first_boot
        while self._kinds and not self._has_lost_member and not self._is_dead():
            if self._extending and self._counted_episodes >= self._least_episodes():
                self._extending = False
            scene = self._scene()
            if not self._extending and self.now_ns + 2 * scene.dice.failover_ns > self._planned_ns:
                break
            yield from self._search(scene.having(Trait.JUST_BOOTED) if has_just_booted else scene)
            has_just_booted = False
            if self._has_too_many_unanswered():
                self._knowledge.note(SHORTENED)
                break
            if (self._tracker and self.bytes_sent() > HEAVY_RUN_BYTES) or self._has_spent_calls():
                break

    def _has_spent_calls(self, share: float = 1) -> bool:
        """Whether an early run should end. Its episodes must outweigh its start, and the restart at its end."""
        limit = max(self._storm.max_calls, tuning.STARTS_PER_RUN * self._start_calls)
        return bool(self._storm.max_calls) and calls_of(self.backend) - self._start_calls >= share * limit

    def _is_dead(self) -> bool:
        """Whether every node has exited again after the verification restarted it."""
        return self._tracker is not None and not self._verified and not any(view.up for view in self.backend.agents())

    def _has_too_many_unanswered(self) -> bool:
        """Whether a key has so many unanswered changes that a later bug could not be proved, and the run should end."""
        return 0 < self._storm.max_unanswered <= self.totals().get(UNANSWERED, 0)

    def _warm_up(self) -> Steps:
        """Record the sites that are reached without faults, and then measure the failover time."""
        self._survey.start()
        yield lambda: self.now_ns >= min(tuning.WARM_UP_NS, self._planned_ns // 4)
        yield from self._measure_capacity()
        self._survey.end({self.node_of(LEADER, self.now_ns): LEADING} if self._offer.names_leader else {})
        self._survey.take_discoveries()  # discards them, so that the first episode is not credited with them
        can_fail_over = len(self.names) >= PAIR and set(self._kinds) & set(OUTAGES) and self._offer.failover_ns
        if self._offer.is_plain_application:
            return
        measurements = self._knowledge.count(MEASURED)
        is_known = self._offer.names_leader and self._knowledge.failover_ns  # ordinary elections then refine it
        if not can_fail_over or is_known or measurements >= tuning.MEASUREMENTS:
            return
        yield from self._measure_failover() if self._offer.names_leader else self._measure_outages()
        self._knowledge.note(MEASURED)

    def _measure_capacity(self) -> Steps:
        """If the system seems to lag behind the steady load, watch it for longer. Later runs then send less."""
        rate = self.plan.workload.rate

        def so_far() -> Throughput:
            return Throughput.between({}, self.totals(), self.now_ns)

        if not self._storm.fits_rate or "invoke" not in self.totals():
            return
        yield lambda: not so_far().lags_behind(rate) or self.now_ns >= tuning.PATIENT_WARM_UP_NS
        if "surge" not in self._kinds:  # such clients may block on purpose, as for a lock
            note_load(self._knowledge, so_far(), rate)
        elif so_far().lags_behind(rate):
            note_saturation(self._knowledge, so_far())

    def _least_episodes(self) -> int:
        episodes = self._storm.scenarios
        if self._knowledge.known.episodes > tuning.EPISODES_IN_SHORT_RUNS:
            episodes *= 2
        conclusive = self._served() if len(self.names) >= PAIR else bool(self._took_effect)
        return episodes if conclusive else episodes + tuning.EXTRA_EPISODES

    def _search(self, scene: Scene) -> Steps:
        """One episode of the search, unless an operator action is due. That mostly runs without any fault."""
        if turn := self._table_move(scene):
            account, move = turn
            yield from self._play_move(scene, move, account)
            yield from self._complete_checks(account)
            return
        excused = {self.names[node]: action for node, action in self.verification.removed.current().items()}
        if scene.has(ACTION) and (repair := self._operator.next_repair(excused)):
            yield from self._run_action(scene, *repair)
            self._charge_forced(repair[0])
            return
        forced = self._operator.next_action() if scene.has(ACTION) else None
        if forced is None:
            episode = self._child_episode(scene) or next_episode(scene)
            yield from self._play(scene, episode)
            yield from self._play_sequels(scene, episode)
            return
        action, node = forced
        disturbed = None
        if scene.dice.chance(SOMETIMES):
            disturbed = compose(action_stimulus(action, self._next_alias(node)), with_system_traits(scene))
        if disturbed and not scene.avoids(disturbed):
            yield from self._play(scene, disturbed)
        else:
            yield from self._run_action(scene, action, node)
        self._charge_forced(action)

    def _charge_forced(self, action: str) -> None:
        """The latest episode counts as a turn of its action. An undo is also charged to the action that it undoes."""
        cost = self._knowledge.learned.records[-1].cost
        self._knowledge.note_scenario(f"{ACTION} {action}", Tally(tries=1, played=1, effects=1, cost=cost))
        if undone := self._offer.undoes.get(action):
            self._knowledge.note_scenario(f"{ACTION} {undone}", Tally(cost=cost))

    def _open_table(self) -> None:
        if isinstance(self.backend, StepHost) and (self._offer.trust or allowed_ways(self._offer, self._kinds)):
            can_restart = not set(self._kinds).isdisjoint(CRASHES)
            self._tracker = Tracker(self.backend, self._knowledge, self.names, can_restart=can_restart)
            ways = [way for way in self._ways if is_live(way)]
            can_cut = can_read_and_cut(self._scene())
            self._knowledge.add(Memory(table=Table(ways=ways, surveys={STEADY: 0}, reads_back=can_cut)))
            close_cells_with_causes(self._knowledge)

    def _table_move(self, scene: Scene) -> tuple[str, Move] | None:
        """The account that pays for the table's next episode, and that episode. None if it is a scenario's turn."""
        if self._tracker is None or not self._verified:
            return None
        budget: float = spent(self._knowledge, SCENARIOS)
        if not self._offer.is_plain_application and (len(self.names) > 1 or self._offer.is_specified):
            if 2 * self._table_episodes >= self._counted_episodes:  # the scenarios get at least half of each run
                return None
            budget *= tuning.ROUTE_SHARE
        scene = with_system_traits(scene)
        if turn := Filler(self, scene).next_move(budget):
            return turn
        has_budget = spent(self._knowledge, PAIRS) <= budget
        if self._application and has_budget and (pair := self._application.next_pair(scene)):
            return PAIRS, pair
        return None

    def _play_move(self, scene: Scene, move: Move, account: str) -> Steps:
        self._counted_episodes += tuning.TABLE_EPISODE
        self._table_episodes += tuning.TABLE_EPISODE
        # Cells take little virtual time, so without a pause a run of a given length would cost many restarts.
        next_ns = min(self.now_ns + tuning.TABLE_EPISODE_NS, self._planned_ns - 2 * GRID_NS)
        cuts_power = any(fault.kind == "power" and not fault.trigger for fault in move.episode.faults)
        # The try and a guess at its cost count at once, because a failure may end the run.
        self._knowledge.add(Memory(effects={SURVIVES_POWER_CUT: Tally(tries=int(cuts_power))}))
        charge(self._knowledge, account, tuning.USUAL_COST)
        yield from self._play(scene, move.episode, counts=False, visit=move.visit)
        charge(self._knowledge, account, self._knowledge.learned.records[-1].cost - tuning.USUAL_COST)
        self._knowledge.add(Memory(effects={SURVIVES_POWER_CUT: Tally(effects=int(cuts_power and self._verified))}))
        yield lambda: self.now_ns >= next_ns or Trait.SURVEYS in move.episode.traits

    def _complete_checks(self, account: str) -> Steps:
        """Restart the struck nodes before other work, such as a checkpoint, can repair their files."""
        if self._tracker and self._tracker.pending_nodes:
            self._extending = True
            scene = self._scene()
            yield from self._play_move(scene, Filler(self, scene).restart(self._tracker.pending_nodes), account)

    def _play_sequels(self, scene: Scene, episode: Episode) -> Steps:
        """Let a node lead that the episode has left in a rare state. Its scenario pays for that."""
        assert self._player is not None
        if not self._verified or self._has_lost_member:
            return
        records = self._knowledge.learned.records
        first = len(records)
        if is_promotion_due(scene, episode, had_effect=self._player.had_effect):
            yield from self._test_rebuilt_state(self._player, episode)
        elif is_return_due(scene, episode):
            yield from self._bring_back_leader(self._player, episode)
        if episode.scenario:
            self._knowledge.note_scenario(episode.scenario, Tally(cost=sum(record.cost for record in records[first:])))

    def _run_action(self, scene: Scene, action: str, node: str) -> Steps:
        """An episode without any fault."""
        alias = self._next_alias(node)
        script = Script(scene, STIMULUS)
        script.act(action, alias)
        name = f"{ACTION} {action}"
        chore = Episode((name,), script.opening(subject=alias, grace_ns=0), tuple(script.faults), context=name)
        yield from self._play(scene, chore, counts=False)

    def _test_rebuilt_state(self, player: Player, transfer: Episode) -> Steps:
        """A restart cures a wrong list of members in the node's memory, so after a change that must be tested first."""
        node = player.subject
        changed = [self.node_of(alias, player.faults.from_ns) for alias in changed_members(transfer, self._offer)]
        if changed and self._operator.removed:
            yield from self._test_node(node, among_former_members)
        yield from self._promote(node, {self.names[member] for member in changed})
        is_untested = changed and not self._leads(node)
        if not is_untested:
            yield from self._test_node(node, recovery)

    def _test_node(self, node: int, test: Callable[[Scene, str], Episode]) -> Steps:
        scene = self._scene()
        episode = test(scene, self._next_alias(self.names[node]))
        if self._verified and episode.faults:
            yield from self._play(scene, episode, counts=False)

    def _bring_back_leader(self, player: Player, episode: Episode) -> Steps:
        """If the episode has deposed the leader without restarting it, let it lead again with what it remembers."""
        node = self.node_of(LEADER, player.faults.from_ns)
        if node not in player.restarted:
            yield from self._promote(node, newcomers=set())

    def _promote(self, node: int, newcomers: set[str]) -> Steps:
        """Another node may win the election, so try until this one leads. It may not know the ``newcomers``."""
        name = self.names[node]
        peers = [other for other in self.names if other != name and other not in self._operator.removed]
        peers.sort(key=lambda peer: (peer in newcomers, self._next_alias(peer) == LEADER))
        for _ in range(tuning.PROMOTIONS):
            if self._leads(node) or name in self._operator.removed or not self._verified:
                return
            scene = self._scene()
            episode = promotion(scene, self._next_alias(name), [self._next_alias(peer) for peer in peers])
            if not episode.faults:
                return
            yield from self._play(scene, episode, counts=False)
            self._knowledge.note_effect(PROMOTED, worked=self._leads(node))
            peers.reverse()  # it may be unable to reach one of the voters

    def _leads(self, node: int) -> bool:
        return node == (self.backend.leader() if self._offer.names_leader else self.presumed_leader)

    def _child_episode(self, scene: Scene) -> Episode | None:
        """A kind that only children tolerate is never a strike's, so it gets episodes of its own."""
        offer = self._offer
        kinds = [kind for kind in offer.child_kinds if kind in offer.excluded and kind not in self._storm.without]
        if (
            self._storm.kinds
            or not kinds
            or not isinstance(self.backend, ChildHost)
            or not scene.dice.chance(SOMETIMES)
        ):
            return None
        node = scene.dice.pick(self.names)
        children = self.backend.children(self.names.index(node))
        return child_episode(scene, scene.dice.pick(kinds), node, children) if children else None

    def _upgrade(self, node: str) -> Steps:
        """One step of a rolling upgrade, often with another fault during it."""
        scene = self._scene()
        upgrade = Fault("upgrade", f"agent:{node}", at_ns=0, duration_ns=scene.dice.time(ANY_LENGTH))
        kind = scene.kind(*self._kinds)
        if kind and scene.dice.chance(EVENLY):
            episode = single(scene, kind, scene.dice.patience_ns)
        else:
            episode = Episode(parts=(), opening=Script(scene, STIMULUS).opening(), faults=())
        yield from self._play(scene, replace(episode, parts=("rolling upgrade",), faults=(upgrade, *episode.faults)))

    def _measure_failover(self) -> Steps:
        """Try a partition first, which also shows what the old leader acknowledges while it is isolated. Then try a
        crash, because some systems detect only those."""
        scene = self._scene()
        limit_ns = self._offer.failover_ns
        kind = scene.kind("partition") or scene.kind(*OUTAGES)
        script = Script(scene, STIMULUS)
        linger_ns = scene.dice.time(WITHIN_FAILOVER)
        script.take_away(LEADER, limit_ns, kind, ISOLATE, until=FAILOVER, linger_ns=linger_ns)
        script.probe_all(linger_ns, on=FAILOVER)
        episode = Episode(("first failover",), script.opening(), tuple(script.faults), context=ELECTION)
        player = self._start(scene, episode)
        outage = player.faults.indexes[0]
        self._survey.begin(ELECTION, all_lines=True)

        def undecided() -> bool:
            return outage in self.busy() and outage not in self.waited_ns

        crash_ns = limit_ns // 4
        yield lambda: not undecided() or self.now_ns > player.faults.from_ns + limit_ns - crash_ns
        if undecided() and kind not in CRASHES:
            script = Script(scene, STIMULUS)
            script.crash(LEADER, crash_ns, until=FAILOVER, linger_ns=scene.dice.failover_ns)
            player.faults.add_now(script.faults)
        yield player.poll_settled
        self._survey.end(player.roles(LEADER), election=outage in self.waited_ns)
        self._knowledge.note_effect(NEW_LEADER, worked=outage in self.waited_ns)
        if outage in self.waited_ns:
            self._knowledge.add(Memory(failovers_ns=[self.waited_ns[outage]]))
        yield from player.verify()
        self._survey.end(player.roles(LEADER))
        player.finish()

    def _measure_outages(self) -> Steps:
        """Without a known leader, the failover time is the longest interruption that the loss of one node causes."""
        waits_ns = []
        for name in sample(stream(f"{self.plan.seed}/storm"), self.names, tuning.NODES_MEASURED):
            script = Script(self._scene(), STIMULUS)
            linger_ns = script.dice.time(WITHIN_FAILOVER)
            script.take_away(f"agent:{name}", self._offer.failover_ns, until=SERVED, linger_ns=linger_ns)
            outage = len(self.plan.faults)  # the index that this fault will get
            yield from self._play(script.scene, Episode(("first outage",), script.opening(), tuple(script.faults)))
            if outage not in self.waited_ns:
                break
            waits_ns.append(self.waited_ns[outage])
            if self.now_ns > self._planned_ns // tuning.NODES_MEASURED:
                break
        if waits_ns and max(waits_ns) > OUTAGE_NS:
            self._knowledge.add(Memory(failovers_ns=[max(waits_ns)]))

    # One episode.

    def _scene(self) -> Scene:
        draw = stream(f"{self.plan.seed}/storm/episode/{self.now_ns}/{len(self.plan.faults)}")
        tested_nodes = len(self.names) - sum(trust.is_whole for trust in self._offer.trust.values())
        cluster = Cluster(tested_nodes, [self._next_alias(node) for node in self._operator.removed])
        dice = Dice(draw, self._knowledge.failover_ns)
        kinds = self._kinds
        if self._lacks_files() and not self._storm.kinds:
            on_disk = {
                kind for kind in kinds if KINDS[kind].device == "disk" or (kind == "power" and self._offer.trust)
            }
            kinds = tuple(kind for kind in kinds if kind not in on_disk) or kinds
        replaceable = self._replaceable(cluster)
        avoided = frozenset(self._avoided)
        return Scene(self._offer, kinds, cluster, self._knowledge, dice, replaceable=replaceable, avoided=avoided)

    def _lacks_files(self) -> bool:
        if self._offer.trust and all(trust.trusted for trust in self._offer.trust.values()):
            return True
        table = self._knowledge.known.table
        is_surveyed = self._tracker is not None and bool(table.surveys) and all(table.surveys.values())
        on_files = (section for section in table.sections.values() if section.context.route != REQUESTS)
        return is_surveyed and not any(section.rows for section in on_files)

    def _replaceable(self, cluster: Cluster) -> str:
        """A follower whose disk the cluster can spare, or "". An operator replaces nodes only in a healthy cluster."""
        is_whole = self._verified and not cluster.removed and not self.verification.removed.current()
        if not _replaces_nodes(self._storm, self._offer) or not is_whole or is_hopeless(self._knowledge, REPLACED):
            return ""
        at_risk = self.nodes.damaged | self.nodes.reordered
        for alias in cluster.followers:
            node = self.node_of(alias, self.next_start_ns())
            if substitute_victim([node], at_risk, len(self.names)) is None:
                return alias
        return ""

    def _next_alias(self, name: str) -> str:
        """The alias, such as ``@follower1``, that the node will have in the next episode."""
        return self.alias_of(self.names.index(name), self.next_start_ns())

    def _start(self, scene: Scene, episode: Episode, *, counts: bool = True) -> Player:
        if counts and episode.faults:
            self._counted_episodes += 1
        self._player = Player(self, self._survey, scene, episode, next(self._numbers))
        return self._player

    def _play(self, scene: Scene, episode: Episode, *, counts: bool = True, visit: Visit | None = None) -> Steps:
        """The run is not extended after two unverified episodes in a row, as happens when a node keeps exiting."""
        verified_before = self._verified
        if self._tracker:
            self._tracker.begin(visit or Filler(self, with_system_traits(scene)).visit_of(episode))
            yield from self._play_tracked(self._tracker, self._start(scene, episode, counts=counts), episode)
        else:
            yield from self._start(scene, episode, counts=counts).play(on_armed=lambda: None)
        if visit is None:
            charge(self._knowledge, SCENARIOS, self._knowledge.learned.records[-1].cost)
        if not (verified_before or self._verified or self._to_upgrade):
            self._extending = False
        if self._slow_actions:
            yield from self._await_slow_actions()

    def _play_tracked(self, tracker: Tracker, player: Player, episode: Episode) -> Steps:
        def read_back_if_due() -> Steps:
            if tracker.awaits_verification() and reads_back(scene := self._scene()):
                yield from read_back(self, player.faults, scene, tracker.pending_nodes[0])

        player.faults.before_verification = read_back_if_due
        yield from player.play(tracker.on_armed)
        if tracker.awaits_verification() or self._is_dead():  # a node has exited late, and this restarts it
            yield from player.verify()
            tracker.give_up()
        had_no_transfer = episode.stimulus == TRANSFER and not player.had_effect
        tracker.end(is_typical=self._verified and not had_no_transfer)

    def _await_slow_actions(self) -> Steps:
        """The next episode depends on who is a member, so it waits a while for the actions that may change that."""
        slow = [(index, node) for index, node in self._slow_actions if self._changes_members(index)]
        self._slow_actions = []
        backend = cast(ClientHost, self.backend)

        def outcome(index: int, node: str) -> str:
            outcomes = backend.client_report().get("actions", {})
            return str(outcomes.get(action_key(index, self.names.index(node)), RUNNING))

        limit_ns = self.now_ns + self._scene().dice.patience_ns
        yield lambda: self.now_ns >= limit_ns or all(outcome(*action) != RUNNING for action in slow)
        for index, node in slow:
            self._operator.note(str(self.plan.faults[index].params["name"]), {node: outcome(index, node)})

    def _changes_members(self, index: int) -> bool:
        action = str(self.plan.faults[index].params["name"])
        return self._offer.undoes.get(action, action) in self._offer.removals()


def _replaces_nodes(storm: Storm, offer: Offer) -> bool:
    is_wanted = WIPE in storm.kinds if storm.kinds else WIPE not in (*offer.excluded, *storm.without)
    return is_wanted and offer.replaces_nodes and WIPE in offer.kinds


def _enabled_kinds(storm: Storm, offer: Offer) -> tuple[str, ...]:
    if storm.kinds:
        return tuple(kind for kind in storm.kinds if kind in offer.kinds and kind != "upgrade")
    unusual = ONLY_ON_REQUEST - {CLIENT_RESET} if offer.is_specified else ONLY_ON_REQUEST
    unwanted = {*unusual, *offer.excluded, *storm.without}
    return tuple(kind for kind in offer.kinds if kind not in unwanted)
