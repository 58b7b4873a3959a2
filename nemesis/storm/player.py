"""Plays one episode at a time: schedules its faults, surveys what the nodes reach, and verifies the system afterwards.

An episode ends when its faults are over and its remaining triggers have timed out. Late strikes stay armed during the
verification; if one fires, the verification starts again. All faults of an episode have the same ``from_ns`` and the
same ``scenario``, which is unique in the plan, and the last of them is a ``verify``.
"""

from collections.abc import Callable, Iterator, Sequence

from nemesis.aliases import LEADER, bind_aliases
from nemesis.chained_scheduler import GRID_NS, REPORT_DELAY_NS
from nemesis.faults import Fault
from nemesis.faults.verify import VERIFY
from nemesis.sites import CODE
from nemesis.storm.avoidance import site_of
from nemesis.storm.episode import FOLLOW_UP, LATE_STRIKE, LOAD, STRIKE, STRUCK_NODE, Episode, is_strike, peer_aliases
from nemesis.storm.kinds import ACTION, CRASHES, OUTAGES, STALL
from nemesis.storm.live_plan import SOON_NS, LivePlan
from nemesis.storm.memory import LEADING, STALL_AND_CRASH, SUBJECT, SUCCESSOR, Memory, aftermath
from nemesis.storm.outcome import Outcome, learn, record_of
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.survey import Survey
from nemesis.storm.traps import CRASH_IN_RECOVERY, CUT_AT_RISK
from nemesis.triggers import FAULT, SERVED, event_of

OUTAGE_NS = REPORT_DELAY_NS + 4 * GRID_NS
"""If a system does not report its leader, a service interruption longer than this counts as a failover."""

Steps = Iterator[Callable[[], bool]]
"""A coroutine that yields predicates. It is resumed when the last one that it yielded becomes true."""


class Player:
    """Creating a player schedules the episode's first faults."""

    def __init__(self, live: LivePlan, survey: Survey, scene: Scene, episode: Episode, number: int) -> None:
        self._live = live
        self._survey = survey
        self._scene = scene
        self._knowledge = scene.knowledge
        self._episode = episode
        parts = (episode.stimulus, episode.mutation) if episode.parent else episode.parts
        is_routine = episode.stimulus not in scene.knowledge.known.observed
        self._outcome = Outcome(live.plan.seed, f"{number}: {' + '.join(parts)}", is_routine)
        self._operations_before = live.operations()
        self._bytes_before = live.bytes_sent()
        self._unverified = False
        """Whether a fault has begun since the last verification."""
        self._recorded = False
        self.from_ns = live.next_start_ns()
        self.indexes: list[int] = []
        """The positions of the episode's faults in the plan."""
        self._active_ns = self._schedule(episode.faults, self.from_ns) + episode.opening.strike_ns
        """When a fault other than a background was last seen active or due."""

    def play(self) -> Steps:
        """Run the three stages: up to the strike, during the recovery, and after it. If the strike never fires, the later
        stages have nothing to expose, and are skipped."""
        episode, outcome = self._episode, self._outcome
        yield from self._until_struck()
        was_struck = outcome.struck_node is not None
        goes_on = was_struck or not episode.hit.kind
        self._survey.begin(aftermath(episode.hit.kind) if was_struck else "", all_lines=True)
        if goes_on:
            self.extend(self._bound(episode.during_recovery))
            yield self.settled
        if episode.during_verification:
            self.extend(episode.during_verification)
            armed_ns = self._live.backend.now_ns() + SOON_NS
            yield lambda: self._live.wake_at(armed_ns)
        yield from self.verify()
        self._survey.end(self.roles(self._struck_alias()), late=True)
        if goes_on and episode.after_recovery:
            self.extend(self._bound(episode.after_recovery))
            yield self.settled
            yield from self.verify()
            self._survey.end(self.roles(self._struck_alias()), late=True)
        self.finish()

    def _until_struck(self) -> Steps:
        """Record the sites from the arming of the strike until it hits. Only those can be aimed at in later episodes."""
        episode = self._episode
        armed_ns = self._active_ns
        self._survey.begin("")
        yield lambda: self._live.wake_at(armed_ns - 1)
        self._survey.end(self.roles(episode.opening.subject))

        # A mutation, or a wait that the strike ends, does not show what the stimulus usually reaches.
        is_cut_short = episode.hit.kind and Trait.PERIODIC in episode.traits
        context = "" if is_cut_short or episode.parent else episode.context
        is_undisturbed = context == episode.stimulus
        is_rarely_struck = Trait.INTRICATE in episode.traits
        self._survey.begin(context, all_lines=is_undisturbed and not is_rarely_struck)
        if Trait.REPEATED in episode.traits and episode.hit.repeats:
            yield self.settled
        else:
            yield lambda: self._outcome.struck_node is not None or self.settled()

        failovers_ns = self._failovers_ns() if is_undisturbed and Trait.DEPOSES in episode.traits else []
        self._knowledge.add(Memory(failovers_ns=failovers_ns))
        is_plain = episode.parts == (episode.stimulus,) and not is_rarely_struck
        self._survey.end(self.roles(episode.opening.subject), election=bool(failovers_ns) and is_plain)

    def verify(self) -> Steps:
        """End the faults, and verify that the system works before another fault can accidentally unstick a node."""
        live = self._live
        for fault in self._waiting().values():
            if fault.name == STRIKE and not self._episode.parent:
                self._knowledge.note_miss(self._episode.stimulus, event_of(fault.trigger))
        late = {index for index, fault in self._waiting().items() if _is_late(fault)}
        self._unverified = bool(self.indexes)
        yield from self._verify_except(late)
        # Each of these verifies again only if a late strike has fired. One strike may lead to the site of another.
        yield from self._verify_except(late)
        yield from self._verify_except(set())
        polled_ns = live.now_ns + GRID_NS  # the next episode needs the current leader
        if self._scene.offer.names_leader:
            yield lambda: live.now_ns >= polled_ns

    def _verify_except(self, spared: set[int]) -> Steps:
        """End or disarm all faults but the spared ones, and verify the system if a fault has begun since the last time."""
        live = self._live
        live.cut_off(index for index in self.indexes if index not in spared)
        yield lambda: live.waiting() <= spared and self._is_idle()
        if self._unverified:
            self._unverified = False
            self.extend([Fault(VERIFY, "all", at_ns=0)])
            yield self._is_idle

    def _is_idle(self) -> bool:
        """Whether no fault is active or due. Ends any background that a trigger has started at the last moment."""
        self._live.cut_off(self._live.open_ended())
        return not self._live.busy()

    def finish(self, *, completed: bool = True) -> None:
        """Record the episode. One that the end of the run cuts short may have failed, and is not learned from."""
        never_began = not completed and self._live.now_ns < self.from_ns
        if self._recorded or never_began:
            return
        self._recorded = True
        self._outcome.duration_ns = max(0, self._live.now_ns - self.from_ns)
        discoveries = self._survey.finish_episode()
        if completed:
            self._outcome.operations = max(0, self._live.operations() - self._operations_before)
            self._outcome.bytes_sent = self._live.bytes_sent() - self._bytes_before
            learn(self._scene, self._episode, self._outcome, discoveries)
        self._knowledge.add(Memory(episodes=1))
        self._knowledge.learned.records.append(record_of(self._episode, self._outcome, discoveries))

    # Scheduling.

    def extend(self, faults: Sequence[Fault]) -> None:
        """Schedule more faults, whose times count from now."""
        self._schedule(faults, max(self.from_ns, self._live.backend.now_ns() + SOON_NS))

    def _schedule(self, faults: Sequence[Fault], start_ns: int) -> int:
        """Returns the time from which the faults' times count. It is after ``start_ns`` if some are negative."""
        times_ns = [fault.wait_ns if fault.at_ns is None else fault.at_ns for fault in faults]
        origin_ns = start_ns - min([0, *times_ns])
        self.indexes += self._live.append(faults, self.from_ns, origin_ns, self._outcome.scenario)
        return origin_ns

    def _bound(self, faults: Sequence[Fault]) -> list[Fault]:
        """The faults with the placeholders for the struck node and its peers filled in."""
        struck = self._struck_alias() or LEADER
        nodes = self._scene.cluster.nodes
        peers = [node for node in nodes if node != struck]
        aliases = {STRUCK_NODE: struck, **dict(zip(peer_aliases(len(nodes)), peers, strict=True))}
        return [bind_aliases(fault, aliases) for fault in faults]

    def _waiting(self) -> dict[int, Fault]:
        return {index: self._live.plan.faults[index] for index in sorted(self._live.waiting()) if index in self.indexes}

    def settled(self) -> bool:
        """Whether only background faults are still active, and the triggers have had enough time to fire."""
        live = self._live
        if not (live.busy() - live.open_ended()).isdisjoint(self.indexes):
            self._active_ns = max(self._active_ns, live.now_ns)
            return False
        awaits_trigger = any(fault.name not in (CUT_AT_RISK, LOAD) for fault in self._waiting().values())
        is_surveying = self._outcome.struck_node is None and self._episode.context
        grace_ns = self._episode.opening.grace_ns if awaits_trigger or is_surveying else 0
        return live.now_ns >= self._active_ns + grace_ns

    # Events.

    def armed_strikes(self) -> dict[int, Fault]:
        return {index: fault for index, fault in self._waiting().items() if is_strike(fault)}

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
        if fault.kind != VERIFY:
            self._unverified = True
        if fault.kind in CRASHES:
            outcome.restarts += len(targets)
        if fault.name == STRIKE and outcome.struck_node is None:
            outcome.struck_node = trigger_node if trigger_node in targets else next(iter(targets), trigger_node)
        if is_strike(fault) and fault.trigger:
            self._count_strike(fault)
        elif fault.name == FOLLOW_UP and fault.kind in CRASHES and trigger_node is not None:
            # Cancel the pending stalls on the crashed node, which would only delay its recovery.
            on_node = f"agent {self._live.alias_of(trigger_node, self.from_ns)} "
            stalls = {index: one for index, one in self.armed_strikes().items() if one.name == STRIKE}
            self._live.cut_off(index for index, stall in stalls.items() if on_node in str(stall.trigger))

    def _count_strike(self, fault: Fault) -> None:
        event = event_of(fault.trigger)
        crash_follows = fault.kind == STALL and event.startswith(CODE) and fault.until
        label = STALL_AND_CRASH if crash_follows else fault.kind
        self._knowledge.add(Memory(strikes={event: {label: 1}}))
        if fault.name == CRASH_IN_RECOVERY:
            self._knowledge.note_trapped(event, fault.kind)
        if site_of(fault):
            self._outcome.struck_sites.append((fault.kind, event))

    # Observations.

    def _struck_alias(self) -> str:
        node = self._outcome.struck_node
        if node is None:
            return self._episode.opening.subject
        return self._live.alias_of(node, self.from_ns)

    def roles(self, subject: str) -> dict[int, str]:
        """Node -> its role. If it has several, the subject counts before the old leader, and that before the new one."""
        live = self._live
        roles = {}
        if self._scene.offer.names_leader:
            leader = live.backend.leader()
            if leader is not None:
                roles[leader] = SUCCESSOR
            roles[live.node_of(LEADER, self.from_ns)] = LEADING
        if subject:
            roles[live.node_of(subject, self.from_ns)] = SUBJECT
        return roles

    def _failovers_ns(self) -> list[int]:
        """How long the first leader took to be replaced; empty if it was not, or if an action may have interfered."""
        faults = {index: self._live.plan.faults[index] for index in self.indexes}
        first = next((index for index, fault in faults.items() if fault.kind in OUTAGES), None)
        if first is None or any(fault.kind == ACTION for fault in faults.values()):
            return []
        waited_ns = self._live.waited_ns.get(first)
        # If service merely resumed at once, the target may not have been the leader.
        if not waited_ns or (faults[first].until == SERVED and waited_ns <= OUTAGE_NS):
            return []
        return [waited_ns]


def _is_late(fault: Fault) -> bool:
    """Whether the fault is a late strike, or follows one up."""
    return fault.name.startswith(LATE_STRIKE) or event_of(fault.trigger).startswith(FAULT + LATE_STRIKE)
