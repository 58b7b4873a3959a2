"""Plays one episode: schedules its faults stage by stage, and records which sites the nodes reach meanwhile.

For example, the *stimulus* cuts off the leader, which is its *subject*. The *strike* then waits for a *site* of the
election, such as a sync, and cuts the power of the node that reaches it. ``Episode.opening`` says when the strike is
armed, and ``Episode.hit`` what kind it is. Sites are recorded under a *context*, such as "election" or "after crash",
so that later episodes can aim at them.
"""

from collections.abc import Callable, Iterable, Sequence

from harness.programs.servers.storm import effects
from harness.programs.servers.storm.episode import (
    AIMED,
    BACKGROUND,
    FOLLOW_UP,
    LOAD,
    STIMULUS,
    STRIKE,
    STRUCK_NODE,
    Episode,
    is_strike,
    peer_aliases,
    site_of,
)
from harness.programs.servers.storm.fitting import Throughput, note_load
from harness.programs.servers.storm.follow_ups import depend_on_its_disk
from harness.programs.servers.storm.ladders import LADDERS
from harness.programs.servers.storm.outcome import Outcome, learn, record_of
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.scheduled_faults import ScheduledFaults, Steps
from harness.programs.servers.storm.script import Script, group
from harness.programs.servers.storm.survey import NO_CONTEXT, Survey
from nemesis.faults import Fault
from nemesis.scheduling.chained_scheduler import GRID_NS, REPORT_DELAY_NS, successes
from nemesis.scheduling.growing_plan_scheduler import GrowingPlanScheduler
from nemesis.search_memory.kinds import ACTION, CRASHES, OUTAGES, STALL
from nemesis.search_memory.memory import LEADING, STALL_AND_CRASH, SUBJECT, SUCCESSOR, TRANSFER, Memory, aftermath
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import EVENLY, FLASH, SMALLEST_CLUSTER
from nemesis.targets.aliases import LEADER, bind_aliases
from nemesis.triggers import SERVED, event_of
from nemesis.triggers.sites import CODE, step_of

OUTAGE_NS = REPORT_DELAY_NS + 4 * GRID_NS
"""If a system does not report its leader, a service interruption longer than this counts as a failover."""


class Player:
    """Creating a player schedules the episode's first faults."""

    def __init__(self, live: GrowingPlanScheduler, survey: Survey, scene: Scene, episode: Episode, number: int) -> None:
        self._live = live
        self._survey = survey
        self._scene = scene
        self._knowledge = scene.knowledge
        self._episode = episode
        is_routine = episode.stimulus not in scene.knowledge.known.observed
        self._outcome = Outcome(live.plan.seed, f"{number}: {' + '.join(episode.parts)}", is_routine)
        self._totals_before = live.totals()
        self._survivors: set[int] = set()
        """The nodes that have run into a disk error, and have not restarted since."""
        self._after_first_cell = episode.after_first_cell
        self._restarts_at_once = False
        self.restarted: set[int] = set()
        self.had_effect: bool | None = None
        """Whether the stimulus has had its effect; None if that is unknown."""
        self._is_incomplete = False
        """Whether a fault of the stimulus has waited in vain, for its trigger or for a disk operation."""
        self._bytes_before = live.bytes_sent()
        self._recorded = False
        self.faults = ScheduledFaults(live, self._outcome.scenario)
        stimulus_ns = self.faults.add_at(self.faults.from_ns, episode.faults)
        self._strike_armed_ns = stimulus_ns + episode.opening.strike_ns
        self._idle_since_ns = self._strike_armed_ns
        """The start of the grace period in which triggers may still fire. ``poll_settled`` moves it on."""

    def play(self, on_armed: Callable[[], None]) -> Steps:
        """Run the stages: up to the strike, during the recovery, and after it."""
        episode = self._episode
        yield from self._until_armed()
        on_armed()
        if any(fault.must_serve for fault in episode.faults):
            yield from self._hold_minority()
        yield from self._until_struck()
        has_missed = episode.has_strike and not self._was_struck  # then the later faults have nothing to expose
        self._note_completion()

        if not self._works_into_verification:
            self._survey.begin(aftermath(episode.hit.kind) if self._was_struck else NO_CONTEXT, all_lines=True)
        if not has_missed:
            self.faults.add_now(self._bound(episode.during_recovery))
            yield self.poll_settled
        yield from self.verify()
        self._survey.end(self.roles(self._struck_alias()))

        if not has_missed:
            yield from self._further_stage(self._bound(episode.after_recovery))
        yield from self._further_stage(self._test_of_disks())
        self.finish()

    def _note_completion(self) -> None:
        episode = self._episode
        self._is_incomplete |= any(fault.name in (STIMULUS, STRIKE) for fault in self.faults.armed().values())
        self._outcome.took_effect = self._was_struck if episode.has_strike else not self._is_incomplete
        if not episode.stimulus or episode.has_strike or Trait.SWEPT in episode.traits:
            return  # a strike may stop the stimulus on purpose
        for variant in dict.fromkeys(("", episode.opening.variant)):
            effect = effects.completion(episode.stimulus, variant)
            self._knowledge.note_effect(effect, worked=not self._is_incomplete)

    def _further_stage(self, faults: Sequence[Fault]) -> Steps:
        if faults:
            self.faults.add_now(faults)
            yield self.poll_settled
            yield from self.verify()
            self._survey.end(self.roles(self._struck_alias()))

    def _hold_minority(self) -> Steps:
        """If the other nodes serve nothing at all, the system needs the absent ones, and waiting would be wasted.

        That is a violation only if it has declared a quorum.
        """
        live = self._live
        index = next(index for index in self.faults.indexes if live.plan.faults[index].must_serve)
        began_ns = live.plan.faults[index].at_ns or 0
        yield lambda: live.now_ns >= began_ns + REPORT_DELAY_NS
        before = successes(live.totals())
        yield lambda: live.now_ns >= began_ns + live.plan.faults[index].least_ns + GRID_NS
        has_served = successes(live.totals()) > before
        self._knowledge.note_effect(effects.SERVICE, worked=has_served)
        if not has_served and index in live.active() and not self._scene.offer.promises_quorum:
            live.end_now(index)

    def poll(self) -> None:
        """A program that loses a disk error goes on from its memory, and its next snapshot repairs the disk. So a
        survivor often restarts at once. But a restart also cures a hang, so other episodes verify the system first."""
        if self._after_first_cell and self._outcome.aimed_strikes and not self._recorded:
            self.faults.add_now(self._after_first_cell)
            self._after_first_cell = ()
        if self._survivors and self._restarts_at_once and not self._recorded:
            self.faults.add_now(self._restarts_of(self._survivors))
            self._survivors.clear()

    def _test_of_disks(self) -> list[Fault]:
        """A node may work from its memory although its disk can no longer be recovered, until a snapshot repairs that.

        A restart shows such a disk if the node refuses it. If the node silently drops entries, its peers resend them,
        so the cluster must also depend on it.
        """
        nodes = set(self._survivors)
        self._survivors.clear()
        scene = self._scene
        can_depend = len(nodes) == 1 and len(scene.cluster.members) >= SMALLEST_CLUSTER and scene.has(*CRASHES)
        if not can_depend or not scene.dice.chance(EVENLY):
            return self._restarts_of(nodes)
        script = Script(scene, FOLLOW_UP)
        depend_on_its_disk(script)
        return self._bound(script.faults, self._live.alias_of(nodes.pop(), self.faults.from_ns))

    def _restarts_of(self, nodes: set[int]) -> list[Fault]:
        script = Script(self._scene, FOLLOW_UP)
        script.crash(group([self._live.alias_of(node, self.faults.from_ns) for node in sorted(nodes)]), FLASH)
        return script.faults

    def _until_armed(self) -> Steps:
        """No strike can aim at the sites that are reached before it is armed, so they get no context."""
        self._survey.begin(NO_CONTEXT)
        just_before_ns = self._strike_armed_ns - 1
        yield lambda: self._live.wake_at(just_before_ns)
        self._idle_since_ns = max(self._idle_since_ns, self._live.now_ns)  # replacing a node takes time
        self._survey.end(self.roles(self._episode.opening.subject))

    def _until_struck(self) -> Steps:
        """Record what the stimulus reaches, until the strike hits or has had its chance."""
        episode = self._episode
        self._survey.begin(_context_of(episode), all_lines=_is_worth_all_lines(episode))
        if Trait.REPEATED in episode.traits and episode.hit.repeats:
            yield self.poll_settled
        else:
            yield lambda: self._was_struck or self.poll_settled()

        failover_ns = self._failover_ns()
        if failover_ns is not None:
            self._knowledge.add(Memory(failovers_ns=[failover_ns]))
        saw_one_election = failover_ns is not None and _is_simple_stimulus(episode)
        if not self._works_into_verification:
            self._survey.end(self.roles(episode.opening.subject), election=saw_one_election)

    @property
    def _works_into_verification(self) -> bool:
        """A follower may begin to catch up only after an election or a long back-off. Those sites count too."""
        return Trait.RETRIED in self._episode.traits and not self._was_struck

    def verify(self) -> Steps:
        """End the faults, and verify that the system works before another fault can accidentally unstick a node."""
        for fault in self.faults.armed().values():
            if fault.name == STRIKE:
                self._knowledge.note_miss(self._episode.stimulus, event_of(fault.trigger))
        yield from self.faults.end_and_verify()
        if self._scene.offer.names_leader:  # the next episode needs the current leader, so wait until it is polled
            polled_ns = self._live.now_ns + GRID_NS
            yield lambda: self._live.now_ns >= polled_ns

    def finish(self, *, completed: bool = True) -> None:
        """Record the episode. One that the end of the run cuts short may have failed, and is not learned from."""
        never_began = not completed and self._live.now_ns < self.faults.from_ns
        if self._recorded or never_began:
            return
        self._recorded = True
        self._outcome.duration_ns = max(0, self._live.now_ns - self.faults.from_ns)
        visitors = self._survey.visitors
        discoveries = self._survey.finish_episode()
        if completed:
            self._outcome.operations = max(0, self._throughput().invoked)
            self._outcome.is_batched = self._episode.opening.attempt is not None
            self._outcome.bytes_sent = self._live.bytes_sent() - self._bytes_before
            self._check_effect(visitors)
            learn(self._scene, self._episode, self._outcome, discoveries)
        self._knowledge.add(Memory(episodes=1))
        self._knowledge.learned.records.append(record_of(self._episode, self._outcome, discoveries))

    def _throughput(self) -> Throughput:
        return Throughput.between(self._totals_before, self._live.totals(), self._outcome.duration_ns)

    def _check_effect(self, visitors: effects.Visitors) -> None:
        episode = self._episode
        struck = self._was_struck or self._outcome.aimed_strikes > 0
        if any(fault.name == AIMED for fault in episode.all_faults):
            self._outcome.took_effect = self._outcome.aimed_strikes > 0
        attempt = episode.opening.attempt
        if attempt is None:
            if episode.stimulus == TRANSFER and Trait.SWEPT in episode.traits:
                self.had_effect = effects.had_transfer(self._knowledge, visitors, self.subject, struck=struck)
            return
        worked = effects.had_effect(self._knowledge, attempt, visitors, self.subject, struck=struck)
        self.had_effect = worked
        if Trait.SWEPT in episode.traits and worked is False:
            self._outcome.took_effect = False
        ladder = LADDERS[attempt.effect]
        # A background may hold up the writes, so such an attempt can only show that a new rung is enough.
        has_background = any(fault.name == BACKGROUND for fault in episode.faults)
        if has_background and (not worked or ladder.tries(self._knowledge, attempt.length_ns)):
            return
        if worked is not None:
            ladder.note(self._knowledge, attempt.length_ns, worked=worked)
        has_faults = struck or has_background or Trait.FAULTLESS not in episode.traits
        note_load(self._knowledge, self._throughput(), self._knowledge.surge_rate, has_faults=has_faults)

    # Scheduling.

    def _bound(self, faults: Sequence[Fault], struck: str = "") -> list[Fault]:
        """The faults with the placeholders for the struck node and its peers filled in."""
        struck = struck or self._struck_alias() or LEADER
        nodes = self._scene.cluster.nodes
        peers = [node for node in nodes if node != struck]
        aliases = {STRUCK_NODE: struck, **dict(zip(peer_aliases(len(nodes)), peers, strict=True))}
        return [bind_aliases(fault, aliases) for fault in faults]

    def poll_settled(self) -> bool:
        """Whether only background faults are still active, and the triggers have had enough time to fire."""
        live = self._live
        if self.faults.are_busy():
            self._idle_since_ns = max(self._idle_since_ns, live.now_ns)
            return False
        # Extra load is optional, so it does not prolong the episode.
        awaits_trigger = any(fault.name != LOAD for fault in self.faults.armed().values())
        is_surveying = not self._was_struck and (self._episode.context or Trait.SURVEYS in self._episode.traits)
        grace_ns = self._episode.opening.grace_ns if awaits_trigger or is_surveying else 0
        return live.now_ns >= self._idle_since_ns + grace_ns

    # Events.

    def armed_strikes(self) -> dict[int, Fault]:
        return {index: fault for index, fault in self.faults.armed().items() if is_strike(fault)}

    def disarm_alternatives(self, armed_before: dict[int, Fault]) -> None:
        """Strikes of one name are usually alternatives, so the first that fires disarms the others."""
        armed = self.armed_strikes()
        fired = {fault.name for index, fault in armed_before.items() if index not in armed}
        if self._episode.hit.repeats:
            fired.discard(STRIKE)
        if fired:
            self._live.cut_off(index for index, fault in armed.items() if fault.name in fired)

    def on_begin(self, fault: Fault, targets: Sequence[int], trigger_node: int | None) -> None:
        """Note that one of the episode's faults begins. ``trigger_node`` has reached the site that it waited for."""
        outcome = self._outcome
        self.faults.on_begin(fault)
        if fault.kind in CRASHES:
            outcome.restarts += len(targets)
            self.restarted.update(targets)
            self._survivors.difference_update(targets)
        if fault.name == AIMED:
            self._count_aimed(fault)
        if fault.name == STRIKE and not self._was_struck:
            outcome.struck_node = trigger_node if trigger_node in targets else next(iter(targets), trigger_node)
        if is_strike(fault) and fault.trigger:
            self._count_strike(fault)
        elif fault.name == FOLLOW_UP and fault.kind in CRASHES and trigger_node is not None:
            # Cancel the pending stalls on the crashed node, which would only delay its recovery.
            on_node = f"agent {self._live.alias_of(trigger_node, self.faults.from_ns)} "
            stalls = {index: one for index, one in self.armed_strikes().items() if one.name == STRIKE}
            self._live.cut_off(index for index, stall in stalls.items() if on_node in str(stall.trigger))

    def on_error_ended(self, error: Fault, survivors: Iterable[int], *, took_effect: bool) -> None:
        """``survivors`` have run into the error, and are still up. The episode may have its own plans for them."""
        self._is_incomplete |= error.name == STIMULUS and not took_effect
        episode = self._episode
        if Trait.FILLS_TABLE in episode.traits:
            return
        self._survivors.update(survivors)
        crashes = any(fault.kind in CRASHES for fault in episode.all_faults)
        is_planned = crashes or Trait.CHECKS_FIRST in episode.traits
        self._restarts_at_once = not is_planned and self._scene.dice.chance(EVENLY)

    def _count_aimed(self, fault: Fault) -> None:
        self._survey.drop_context()
        self._outcome.aimed_strikes += 1
        step = step_of(event_of(fault.trigger))
        self._outcome.struck_sites.append((fault.kind, step))
        site = step.replace("#", "*")
        if site in self._knowledge.known.reached:
            self._knowledge.add(Memory(strikes={site: {fault.kind: 1}}))

    def _count_strike(self, fault: Fault) -> None:
        event = event_of(fault.trigger)
        crash_follows = fault.kind == STALL and event.startswith(CODE) and fault.until
        label = STALL_AND_CRASH if crash_follows else fault.kind
        self._knowledge.add(Memory(strikes={event: {label: 1}}))
        if site_of(fault):
            self._outcome.struck_sites.append((fault.kind, event))

    # Observations.

    @property
    def subject(self) -> int:
        """The node that the stimulus acts on, or else the leader."""
        return self._live.node_of(self._episode.opening.subject or LEADER, self.faults.from_ns)

    @property
    def _was_struck(self) -> bool:
        return self._outcome.struck_node is not None

    def _struck_alias(self) -> str:
        """The struck node, or else the subject; "" if there is neither."""
        node = self._outcome.struck_node
        if node is None:
            return self._episode.opening.subject
        return self._live.alias_of(node, self.faults.from_ns)

    def roles(self, subject: str) -> dict[int, str]:
        """Node -> its role.

        If it has several, the subject counts before the old leader, and that before the new one.
        """
        live = self._live
        roles = {}
        if self._scene.offer.names_leader:
            leader = live.backend.leader()
            if leader is not None:
                roles[leader] = SUCCESSOR
            roles[live.node_of(LEADER, self.faults.from_ns)] = LEADING
        if subject:
            roles[live.node_of(subject, self.faults.from_ns)] = SUBJECT
        return roles

    def _failover_ns(self) -> int | None:
        """How long the first leader took to be replaced; None if it was not, or if something may have interfered."""
        if Trait.DEPOSES not in self._episode.traits or not _is_undisturbed(self._episode):
            return None
        faults = {index: self._live.plan.faults[index] for index in self.faults.indexes}
        first = next((index for index, fault in faults.items() if fault.kind in OUTAGES), None)
        if first is None or any(fault.kind == ACTION for fault in faults.values()):
            return None
        waited_ns = self._live.waited_ns.get(first)
        # If service merely resumed at once, the target may not have been the leader.
        if not waited_ns or (faults[first].until == SERVED and waited_ns <= OUTAGE_NS):
            return None
        return waited_ns


def _context_of(episode: Episode) -> str:
    """A wait that the strike ends does not show what the stimulus usually reaches."""
    is_cut_short = episode.has_strike and Trait.PERIODIC in episode.traits
    return NO_CONTEXT if is_cut_short else episode.context


def _is_undisturbed(episode: Episode) -> bool:
    """Whether its sites count for the stimulus alone ("election"), and not for a mix ("election with cut links")."""
    return _context_of(episode) == episode.stimulus


def _is_worth_all_lines(episode: Episode) -> bool:
    """Recording every source line is costly, and strikes rarely aim at those of an intricate stimulus."""
    return _is_undisturbed(episode) and Trait.INTRICATE not in episode.traits


def _is_simple_stimulus(episode: Episode) -> bool:
    """Whether the episode has no part but its stimulus, and that does only one thing."""
    return episode.parts == (episode.stimulus,) and Trait.INTRICATE not in episode.traits
