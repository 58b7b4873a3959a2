"""Arms the stages of a plan's episodes one after the other, and says which events a printed step means for them.

Rules
-----
* An episode's first stage is armed when the episode before it is over. Each later stage is armed when the one before it
  has fired. A stage with ``wait_ns`` is armed that much later. One with ``within_ns`` is skipped after that time.
* The first step that fires a stage chooses the episode's instance, in which no other ballot has votes yet. From then on
  only the steps of that instance are events, except for ``step:decided``, ``step:caught-up`` and the replies.
* The steps of an agent that a stage has taken away, by its name or by a step's target, are no events.
* An episode is over when none of its faults is active or due, apart from those that last until the end. It is given up
  if all that it waits for concerns its instance, and the others have gone on to learn newer ones.
* A rival's quorum that an absent agent completes is an event at that ballot's next step.
* A stage at ``step:decided`` chooses no instance. Until one is chosen, the episode waits for all that its trigger counts.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import chain, groupby
from typing import cast

from msgspec.structs import replace

from nemesis.draws import stream
from nemesis.faults import KINDS_ON_CHILD, Fault, Trait, has_trait
from nemesis.faults.children import children_of
from nemesis.faults.fault import CLOSING, UNTIL_THE_END
from nemesis.faults.steps import Nodes
from nemesis.plan import Plan
from nemesis.scheduling.episodes.ballots import Ballots, Declared
from nemesis.scheduling.episodes.catch_up import CatchUp
from nemesis.scheduling.episodes.targets import Past, StepTargets
from nemesis.targets.child_processes import ANY, CHILD
from nemesis.triggers import Triggers, event_of, parse_trigger, printed_steps
from nemesis.triggers.printed_steps import (
    LEARNED,
    PROCESSES,
    RIVAL,
    STEP,
    Party,
    PrintedStep,
    PrintedStepHost,
    StepWait,
    is_step,
)

NEWER_INSTANCES = 3
"""An episode is given up when so many have been learned since its latest stage fired."""
INSTANCES_BEFORE_START = 12
"""Likewise, if its first stage never fires."""
_IN_ANY_INSTANCE = (printed_steps.DECIDED, printed_steps.CAUGHT_UP, *printed_steps.OF_MESSAGES)


@dataclass
class _Episode:
    faults: list[int]
    stages: deque[list[int]]
    """The faults of the stages that have not fired."""
    passing: list[int]
    """Its faults, except for those that last until the end."""
    has_begun: bool = False
    instance: str = ""
    ballots: set[str] = field(default_factory=set)
    newer_instances: int = 0
    returning: list[Party] = field(default_factory=list)
    """The agents that the latest stage has taken away."""


def _episodes_of(plan: Plan) -> Iterator[_Episode]:
    faults = plan.faults
    indexes = [index for index, fault in enumerate(faults) if fault.episode]
    indexes.sort(key=lambda index: (faults[index].episode, faults[index].stage))
    for _, group in groupby(indexes, key=lambda index: faults[index].episode):
        own = list(group)
        stages = deque(list(stage) for _, stage in groupby(own, key=lambda index: faults[index].stage))
        yield _Episode(own, stages, passing=[index for index in own if not _lasts(faults[index])])


class Stages:
    """``triggers`` and ``end_triggers`` are the scheduler's. Faults are known by their index in the plan."""

    def __init__(
        self, plan: Plan, declared: Declared, nodes: Nodes, triggers: Triggers, end_triggers: Triggers
    ) -> None:
        self._plan = plan
        self._nodes = nodes
        self._triggers = triggers
        self._end_triggers = end_triggers
        self._episodes = deque(_episodes_of(plan))
        """The current one, and those after it."""
        self._skipped: list[_Episode] = []
        self._ballots = Ballots(declared)
        self._declared = declared
        self._steps_since_stage = 0
        self._targets = StepTargets(declared, self._ballots, plan.seed)
        self.catch_up = CatchUp(needs_all=declared.claims_catch_up)
        self._away: dict[int, list[Party]] = {}
        """Fault -> the agents that it takes away."""
        self._absences: defaultdict[Party, set[int]] = defaultdict(set)
        """The reverse."""
        self._counted_events = 0
        """The highest count in the triggers of the next stage."""
        self._postponed: dict[tuple[str, str, str], list[str]] = {}
        """(kind of step, instance, ballot) -> the events that absent agents have caused."""
        self.aimed: dict[int, Fault] = {}
        """The faults that have fired, with names in place of a step's target."""
        self.arm_later: Callable[[int], None] = lambda index: None
        """It gets a fault whose trigger must be armed after its ``wait_ns``, or only for its ``within_ns``."""
        self.on_step: Callable[[PrintedStep, list[str], Ballots], None] = lambda step, events, ballots: None
        """It gets every step, with the events that it is in any instance."""
        self.urgent_steps: Callable[[], Collection[str]] = lambda: ()
        """The kinds of step that ``on_step`` must now get at once. See ``PrintedStepHost``."""
        self.on_skipped: Callable[[int, str], None] = lambda index, why: None
        """It gets a fault that will never begin, and what became of its trigger."""

    @property
    def are_over(self) -> bool:
        return not self._episodes

    def step_waits(self, *, awaits_catch_up: bool) -> tuple[StepWait, ...]:
        """For the backend, which would otherwise have to stop at each step."""
        waits = [StepWait(kind) for kind in self.urgent_steps()]
        for triggers in (self._triggers, self._end_triggers):
            events = filter(is_step, triggers.watched_kinds)
            waits += (self._wait_for(event, triggers.events_needed(event)) for event in events)
        if awaits_catch_up:
            waits.append(self._wait_for(STEP + printed_steps.CAUGHT_UP, 1))
        if self._episodes and (decisions := self._decisions_until_left_behind(self._episodes[0])) > 0:
            waits.append(self._wait_for(STEP + printed_steps.DECIDED, decisions))
        return tuple(waits)

    def _wait_for(self, event: str, count: int) -> StepWait:
        instance = self._episodes[0].instance if self._episodes and not self._declared.single_decree else ""
        if kind := printed_steps.pattern_for(event):
            return StepWait(kind, count, instance)
        match event.removeprefix(STEP):
            case printed_steps.NEXT_LEARNER:
                return StepWait(LEARNED, instance=instance)
            case printed_steps.FIRST_LEARNER:
                wait = StepWait(LEARNED, count, instance, recent_steps=0)
            case printed_steps.DECIDED:
                wait = StepWait(LEARNED, count, recent_steps=0)
            case printed_steps.CAUGHT_UP:
                wait = StepWait(LEARNED, recent_steps=self._steps_since_stage)
            case _:
                return StepWait(printed_steps.REPLIED)
        # The backend would take the line of another role for the first learner's.
        return replace(wait, recent_steps=None) if self._declared.learner_roles else wait

    def unreached(self) -> set[int]:
        """The faults of the skipped episodes, and of those after the current one."""
        return {index for episode in self._skipped + list(self._episodes)[1:] for index in episode.faults}

    def skip_to_closing(self) -> bool:
        """Begin no further stage but those of the closing episodes. Returns False if there are none."""
        if not any(map(self._is_closing, self._episodes)):
            return False
        current, *later = self._episodes
        if not self._is_closing(current):
            self._drop(chain.from_iterable(current.stages), "had not fired when the closing episodes were due")
            current.stages.clear()
            self._counted_events = 0
            current.has_begun = True
        self._skipped += [episode for episode in later if not self._is_closing(episode)]
        self._episodes = deque([current, *filter(self._is_closing, later)])
        return True

    def _is_closing(self, episode: _Episode) -> bool:
        return self._plan.faults[episode.faults[0]].scenario.startswith(CLOSING)

    def start(self) -> None:
        """The steps before the load only add to what is known."""
        deque(self.new_steps(active=()), maxlen=0)
        self._episodes[0].newer_instances = 0
        self._arm()

    def _arm(self) -> None:
        self._counted_events = 0
        for index in self._next_stage():
            fault = self._plan.faults[index]
            self._counted_events = max(self._counted_events, parse_trigger(str(fault.trigger)).nth)
            if fault.wait_ns or fault.within_ns:
                self.arm_later(index)
            else:
                self._triggers.add(index, str(fault.trigger))

    def skip_stage_of(self, index: int) -> None:
        """Call this when the fault has waited in vain for its ``within_ns``."""
        if index in self._next_stage():
            self._drop(self._episodes[0].stages.popleft(), "did not fire")
            self._episodes[0].has_begun = True
            self._arm()

    def _drop(self, faults: Iterable[int], why: str) -> None:
        for index in faults:
            self._triggers.forget(index)
            self.on_skipped(index, why)

    def _next_stage(self) -> list[int]:
        return next(iter(self._episodes[0].stages), []) if self._episodes else []

    # -- from steps to events

    def new_steps(self, active: Collection[int]) -> Iterator[tuple[PrintedStep, list[str]]]:
        """Each step that is an event, with its instance. Act on one before you take the next."""
        ballots = self._ballots
        for printed in cast(PrintedStepHost, self._nodes.backend).take_steps():
            self._steps_since_stage += 1
            step = ballots.numbered(printed)
            if step is None:
                continue
            is_away = self.is_away(step.party, active)
            events = ballots.add(step)
            self.on_step(step, events, ballots)
            if step.kind == printed_steps.REPLIED:
                events += self._after_return(step)
            elif step.kind == LEARNED:
                if self.catch_up.add(step) and self._have_caught_up(active):
                    events.append(printed_steps.CAUGHT_UP)
            elif is_away:
                self._postpone(step, events)
            elif self._postponed:
                events = self._postponed.pop((step.kind, step.instance, step.ballot), []) + events
            if events and not is_away and self._episodes and self._may_matter(step, events):
                yield step, self._in_episode(self._episodes[0], step, events)

    def _may_matter(self, step: PrintedStep, events: list[str]) -> bool:
        if printed_steps.DECIDED in events:
            return True
        return step.kind in _steps_behind(self._triggers.watched_kinds, self._end_triggers.watched_kinds)

    def _after_return(self, step: PrintedStep) -> list[str]:
        if not step.senders or not self._episodes:
            return []
        has_left = self.is_away(step.party, self._episodes[0].faults)
        return [printed_steps.REPLY_AFTER_RETURN] if has_left else []

    def is_away(self, party: Party, active: Collection[int]) -> bool:
        return not self._absences[party].isdisjoint(active)

    def _have_caught_up(self, active: Collection[int]) -> bool:
        awaited = self.catch_up.awaited_learners()
        return not awaited or all(self.is_away(party, active) or party.node in self._nodes.gone() for party in awaited)

    def _postpone(self, step: PrintedStep, events: list[str]) -> None:
        """An agent that only cannot send still takes part in a rival's ballot, and may complete its quorum."""
        if events and not self.is_away(self._ballots.proposer_of(step.ballot), self._still_away()):
            self._postponed.setdefault((step.kind, step.instance, step.ballot), []).extend(events)

    def _still_away(self) -> list[int]:
        """The faults that wait for their end."""
        return self._end_triggers.waiting()

    def _in_episode(self, episode: _Episode, step: PrintedStep, events: list[str]) -> list[str]:
        if printed_steps.DECIDED in events and self._ballots.is_newer(step.instance, episode.instance):
            episode.newer_instances += 1
        if not self._concerns(episode, step):
            return [STEP + event for event in events if event in _IN_ANY_INSTANCE]
        own = [STEP + event for event in events]
        if episode.has_begun and step.ballot not in episode.ballots:
            own += [STEP + RIVAL + event for event in events if event in printed_steps.OF_BALLOTS]
        return own

    def _concerns(self, episode: _Episode, step: PrintedStep) -> bool:
        if episode.instance:
            return step.instance in (episode.instance, "")
        return episode.has_begun or step.kind == printed_steps.LEARNED or self._ballots.can_open_episode(step)

    # -- from events to faults

    def aim(self, fired: list[int], step: PrintedStep) -> list[int]:
        """Call this when the step has fired these faults. Returns those that have somebody to hit."""
        stage = [index for index in self._next_stage() if index in fired]
        if not stage:
            return fired
        episode = self._episodes[0]
        missed = [index for index in stage if not self._aim_one(index, step, episode)]
        episode.stages.popleft()
        episode.has_begun = True
        self.catch_up.begin()
        self._steps_since_stage = 0
        awaited = event_of(self._plan.faults[stage[0]].trigger)
        if awaited != STEP + printed_steps.DECIDED:
            episode.instance = episode.instance or step.instance
        episode.ballots.add(step.ballot)
        episode.newer_instances = 0
        episode.returning = list(dict.fromkeys(party for index in stage for party in self._away.get(index, ())))
        self._arm()
        return [index for index in fired if index not in missed]

    def _aim_one(self, index: int, step: PrintedStep, episode: _Episode) -> bool:
        fault = self._plan.faults[index]
        if not is_step(fault.target):
            self._note_absence(index, self._named_by(fault.target))
            return True
        draw = stream(f"{self._plan.seed}/episode/{fault.episode}/{fault.stage}")  # the faults of a stage choose alike
        earlier = [one for one in episode.faults if self._plan.faults[one].stage < fault.stage]
        waiting = self._still_away()
        past = Past(
            episode.returning,
            absent=[party for one in earlier if one in waiting for party in self._away.get(one, ())],
            taken=[party for one in earlier for party in self._away.get(one, ())],
        )
        parties = self._targets.resolve(past, fault, step, self._nodes.gone(), draw)
        aimed = self._with_names(fault, parties) if parties else None
        if aimed is None:
            self.on_skipped(
                index, f"fired, but the fault model lets it hit nobody in {fault.target}{_crash_advice(fault)}"
            )
            return False
        self.aimed[index] = aimed
        self._note_absence(index, parties)
        return True

    def _named_by(self, target: str) -> list[Party]:
        names = target.removeprefix("agent:").split(",") if target.startswith("agent:") else []
        return [Party(view.id) for view in self._nodes.backend.agents() if view.name in names]

    def _note_absence(self, index: int, parties: list[Party]) -> None:
        if has_trait(self._plan.faults[index].kind, Trait.ISOLATES | Trait.RESTARTS):
            self._away[index] = parties
            for party in parties:
                self._absences[party].add(index)

    def _with_names(self, fault: Fault, parties: list[Party]) -> Fault | None:
        """Among the processes of one node, a partition or a kill takes them all, and another fault only the first."""
        named = replace(fault, target="agent:" + ",".join(self._nodes.names(party.node for party in parties)))
        pids = [party.pid for party in parties if party.pid]
        if not pids:
            return named
        if fault.kind in KINDS_ON_CHILD:
            children = {child.pid for child in children_of(self._nodes, parties[0].node)}
            forked = [pid for pid in pids if pid in children]
            pids = forked if has_trait(fault.kind, Trait.RESTARTS) else forked[:1]
            named = replace(named, process=CHILD + ANY)
        return replace(named, params=fault.params | {PROCESSES: ",".join(map(str, pids))}) if pids else None

    def end_if_finished(self, active: Collection[int], due: Collection[int]) -> list[int]:
        """Go on to the next episode if the current one is over or given up. Returns the faults that must end for that."""
        if not self._episodes:
            return []
        episode = self._episodes[0]
        if due and any(index in due for index in episode.faults):
            return []
        passing = list(filter(active.__contains__, episode.passing))
        if (passing or not episode.has_begun) and not self._is_left_behind(episode, passing):
            return []
        self._drop(chain.from_iterable(episode.stages), "had not fired when its episode ended")
        self._episodes.popleft()
        self._arm()
        return passing

    def _decisions_until_left_behind(self, episode: _Episode) -> int:
        limit = NEWER_INSTANCES if episode.has_begun else INSTANCES_BEFORE_START
        if not episode.instance:
            limit += self._counted_events
        return limit - episode.newer_instances

    def _is_left_behind(self, episode: _Episode, passing: list[int]) -> bool:
        if self._decisions_until_left_behind(episode) > 0:
            return False
        faults = self._plan.faults
        waiting = self._end_triggers.waiting()
        if any(index not in waiting for index in passing):  # it ends at a time
            return False
        awaited = [faults[index].until for index in passing] + [faults[index].trigger for index in self._next_stage()]
        return all(_concerns_one_instance(event_of(text)) for text in awaited)


@lru_cache(maxsize=256)
def _steps_behind(*events: frozenset[str]) -> set[str]:
    """The kinds of step that can be one of these events."""
    of_steps = filter(is_step, chain.from_iterable(events))
    others = {STEP + event: printed_steps.REPLIED for event in printed_steps.OF_MESSAGES}
    return {printed_steps.pattern_for(event) or others.get(event, LEARNED) for event in of_steps}


def _crash_advice(fault: Fault) -> str:
    is_passing_crash = has_trait(fault.kind, Trait.RESTARTS) and not _lasts(fault)
    return '; a role that is not in `restarts` needs the duration "forever"' if is_passing_crash else ""


def _lasts(fault: Fault) -> bool:
    return fault.duration_ns == UNTIL_THE_END and fault.until is None


def _concerns_one_instance(event: str) -> bool:
    return is_step(event) and event.removeprefix(STEP) not in _IN_ANY_INSTANCE
