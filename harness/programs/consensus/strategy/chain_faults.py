"""Turns a chain into the stages of an episode.

An absence ends at the next stop, so no episode needs to know whether there is a leader. The measured pace only limits
the wait. What a chain leaves open is drawn, such as whether messages are lost or late, and whether a crash cuts the power.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.programs.consensus.strategy.chains import (
    FILE_POINTS,
    Chain,
    Company,
    Ending,
    Point,
    Restart,
    Stop,
    Victim,
    Way,
)
from harness.programs.consensus.strategy.program import Program
from harness.programs.consensus.strategy.stage_faults import (
    Stage,
    StageFaults,
    delayed,
    lingering,
    one_way,
    only_old_connections,
)
from harness.programs.consensus.strategy.stop_events import (
    DECIDED,
    RIVAL_PROMISES,
    crash_at_write,
    final_event,
    nth,
    only_acceptors,
    stop_triggers,
)
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.faults.partition import HELD, LOST
from nemesis.plan import MILLISECOND
from nemesis.tolerance.fault_model import named_nodes
from nemesis.triggers import FAULT
from nemesis.triggers.printed_steps import STEP

HELD_SHARE = 0.5
KILL_SHARE = 0.5
LAG = (2, 5)
LONG_LAG = (20, 30)
"""In instances: enough to pass a snapshot of a program that has made one in the trial."""
LONG_REIGN = (10, 18)
LONG_LAG_SHARE = 0.3
PATIENCES_PER_SNAPSHOT = 4
SLOW_LINK_UNITS = 0.5
SLOW_RESTART_SHARE = 0.4
LATE_UNITS = (2, 6)
HEAD_START_UNITS = 1.5
"""Less than the followers' shortest timeout, which is mostly half of a takeover or more."""

_CRASH = "crash"
_TIMED_BY_RETURN = (Victim.RESTARTED_TIMERS, Victim.NOT_STORED)
"""They need the earlier proposer back at once, which lost messages and connections that resume late would prevent."""


def episode_faults(
    program: Program, chain: Chain, draw: Draw, *, episode: int, skipped_instances: int = 0
) -> Iterator[Fault]:
    """``skipped_instances``: let so many pass before the first stop."""
    stages = filter(None, _Episode(program, chain, skipped_instances, draw).stages())
    for stage, faults in enumerate(stages, 1):
        wait_ns = program.scale.unit_ns if stage == 1 and episode > 1 and _needs_calm(chain) else 0
        for fault in faults:
            yield replace(fault, episode=episode, stage=stage, scenario=str(chain), wait_ns=wait_ns)


def _needs_calm(chain: Chain) -> bool:
    """Whether the episode would miss while the agents are still recovering from the one before it."""
    if chain.stops[0].point == Point.RENAME and not chain.has_lag:  # a recovery may replace files too
        return True
    return any(stop.victim != Victim.NOBODY or stop.way == Way.RESTARTS for stop in chain.stops)


class _Episode:
    def __init__(self, program: Program, chain: Chain, skipped_instances: int, draw: Draw) -> None:
        self._program = program
        self._scale = program.scale
        self._chain = chain
        self._draw = draw
        self._faults = StageFaults(program, draw)
        self._usual_fate = HELD if draw() < HELD_SHARE else LOST
        self._has_long_lag = chain.has_lag and program.scale.pace.renames and draw() < LONG_LAG_SHARE
        if chain.has_lag:
            skipped_instances += between(draw, *(LONG_LAG if self._has_long_lag else LAG))
        if chain.has_long_reign:
            skipped_instances += between(draw, *LONG_REIGN)
        self._triggers = stop_triggers(program, chain, skipped_instances, draw)
        self._ends = [*self._triggers[1:], final_event(program, chain, draw)]
        self._snapshot_ns = PATIENCES_PER_SNAPSHOT * program.scale.patience_ns
        """The longest wait for a file to be replaced."""
        self._all_replaced_ns = program.scale.flight_ns + program.scale.unit_ns // 2
        """How long after the first node the others have usually replaced theirs."""

    def stages(self) -> Iterator[Stage]:
        if self._chain.has_lag:
            yield self._lag()
        for position in range(len(self._chain.stops)):
            yield from self._before_stop(position)
            # The next stop prefers the agents that were taken away first.
            stage = self._restarted_timers(position) + self._stop(position)
            yield stage + self._second_victim(position) + self._restart(position)
        if self._chain.stops[-1].victim == Victim.NEXT_WRITE:
            yield self._crash_in_next_write()
        elif self._chain.ending == Ending.UNINFORMED and self._program.can_empty_queues:
            yield [Fault("kill", "all", trigger=self._ends[-1], duration_ns=MILLISECOND)]

    # -- the stages before a stop

    def _lag(self) -> Stage:
        first = self._chain.stops[0]
        is_long = self._has_long_lag or first.point == Point.RENAME
        limit_ns = self._snapshot_ns if is_long else self._scale.patience_ns
        stage = self._faults.cut(DECIDED, "bystanders,voters", self._triggers[0], LOST, limit_ns)
        return self._leading_to(first, stage, DECIDED, self._triggers[0])

    def _before_stop(self, position: int) -> Iterator[Stage]:
        stop = self._chain.stops[position]
        faults = self._faults
        if stop.victim == Victim.NO_PROMISE:  # the acceptor that has missed phase 1 is then needed for the quorum
            yield one_way(faults.cut(RIVAL_PROMISES, "voter", self._triggers[position], LOST), "deaf")
        if stop.victim != Victim.NOT_STORED:
            return
        # The new proposer's requests stay late, until its next incarnation can get the replies.
        late = only_old_connections(faults.cut(RIVAL_PROMISES, "returning", FAULT + _CRASH, HELD))
        yield lingering(late, self._time_to_restart_ns() + self._scale.unit_ns // 2)
        kind, write = crash_at_write(self._program, prefers_kill=True)
        yield [Fault(kind, STEP + "author", trigger=write, duration_ns=self._scale.flight_ns, name=_CRASH)]

    def _leading_to(self, following: Stop, stage: Stage, trigger: str, until: str) -> Stage:
        """Adapts an absence to the stop at which it ends."""
        scale = self._scale
        if following.victim == Victim.NOT_STORED:  # the next stage takes over from there
            return [replace(fault, until=RIVAL_PROMISES) if fault.until else fault for fault in stage]
        if _has_restart(following):  # the old requests arrive when the restarted nodes are back
            stage = lingering(stage, self._time_to_restart_ns())
        if following.point != Point.RENAME:
            return stage
        # A compaction must keep the votes that are not decided yet, and slow links let there be some.
        if following.restart == Restart.NOBODY or self._draw() < SLOW_RESTART_SHARE:
            stage += self._faults.slow_links(trigger, until, int(SLOW_LINK_UNITS * scale.unit_ns), self._snapshot_ns)
        return stage

    def _time_to_restart_ns(self) -> int:
        """The trial does not measure it, so it varies."""
        return 2 * self._scale.flight_ns + int(self._draw() * self._scale.unit_ns) // MILLISECOND * MILLISECOND

    # -- a stop

    def _stop(self, position: int) -> Stage:
        stop = self._chain.stops[position]
        faults = self._faults
        trigger = self._triggers[position]
        until = self._ends[position]
        if stop.way == Way.FOR_GOOD:
            return self._lasting_crash(trigger)
        if stop.way == Way.UNANSWERED:
            return faults.lose_replies(trigger)
        if stop.restart == Restart.ALL:  # the others must get to replace their files
            return faults.held_requests(trigger, self._all_replaced_ns)
        if stop.way == Way.RESTARTS:
            is_chosen = stop.point == Point.QUORUM
            after_ns = self._scale.reaction_ns if is_chosen else 0
            stage = faults.cut(trigger, "voters,rivals", until, LOST) + faults.lose_in_flight(trigger, "proposer")
            return stage + faults.restart(trigger, "proposer", after_ns, prefers_power=is_chosen)
        if stop.victim == Victim.NOT_STORED:  # the only witness leaves
            return faults.cut(trigger, "author", until, LOST) + faults.lose_in_flight(trigger, "returning")
        if stop.company == Company.HALF:
            nodes = choice(self._draw, self._program.even_roles)
            half = named_nodes(sample(self._draw, nodes, len(nodes) // 2))
            return [replace(fault, target=half) for fault in faults.cut(trigger, "", until, LOST)]
        is_last = position == len(self._chain.stops) - 1
        return self._last_stop(position) if is_last else self._earlier_stop(position)

    def _earlier_stop(self, position: int) -> Stage:
        stop, following = self._chain.stops[position : position + 2]
        trigger = self._triggers[position]
        if following.victim == Victim.NO_PROMISE:
            # Of two cuts on one link the first acts, and the proposer's must keep its requests.
            stage = self._leave(position, stop.way, "proposer", HELD)
            return stage + self._miss_phase_1(trigger, "bystander" if stop.point == Point.VOTE else "voter")
        is_held = _has_restart(following) or following.victim in _TIMED_BY_RETURN
        stage = self._leave(position, stop.way, self._leavers(position), HELD if is_held else self._usual_fate)
        return self._leading_to(following, stage, trigger, self._ends[position])

    def _last_stop(self, position: int) -> Stage:
        stop = self._chain.stops[position]
        ending = self._chain.ending
        way = Way.DOWN if ending == Ending.RESTARTED else stop.way
        fate = {Ending.LATE: HELD, Ending.UNINFORMED: LOST}.get(ending, self._usual_fate)
        stage = self._leave(position, way, self._leavers(position), fate)
        if stop.point == Point.WRITE:  # what the author has sent must still arrive
            return delayed(stage, self._scale.flight_ns)
        if ending == Ending.LATE:
            return lingering(stage, between(self._draw, *LATE_UNITS) * self._scale.unit_ns)
        return stage

    def _leavers(self, position: int) -> str:
        stop = self._chain.stops[position]
        if stop.point in FILE_POINTS and (position or self._chain.has_lag):  # the author stays with those returning
            return "others" if len(self._program.model.roles) == 1 else "proposer,others"
        if position and self._chain.stops[position - 1].victim == Victim.RESTARTED_TIMERS:
            return "proposer,returning"  # the late acceptor must not get to vote again
        author = "author," if stop.point in (Point.LEARNED, Point.REIGN) else ""
        return f"{author}proposer,voters,bystanders"

    def _leave(self, position: int, way: Way, target: str, fate: str) -> Stage:
        faults = self._faults
        trigger = self._triggers[position]
        until = self._ends[position]
        awaits_rename = self._chain.points[position + 1 : position + 2] == [Point.RENAME]
        limit_ns = self._snapshot_ns if awaits_rename else self._scale.patience_ns
        if way == Way.MUTE:
            return one_way(faults.cut(trigger, target, until, HELD, limit_ns), "mute")
        if way != Way.DOWN:
            is_timed = any(stop.victim in _TIMED_BY_RETURN for stop in self._chain.stops[position + 1 : position + 2])
            return faults.absence(trigger, target, until, fate, limit_ns, may_spread=not is_timed)
        cut = faults.cut(trigger, target, until, LOST, limit_ns) if self._program.model.in_flight else []
        return cut + faults.downtime(trigger, target, until, limit_ns)

    def _miss_phase_1(self, trigger: str, target: str) -> Stage:
        """On a stream, only a crash makes a node miss a message."""
        if self._scale.pace.streams_only:
            return self._faults.downtime(trigger, target, RIVAL_PROMISES, self._scale.patience_ns)
        deaf = one_way(self._faults.cut(trigger, target, RIVAL_PROMISES, LOST), "deaf")
        return lingering(deaf, self._scale.reaction_ns)  # the last copy of the request may still be on its way

    def _lasting_crash(self, trigger: str) -> Stage:
        stage = [Fault("kill", STEP + "proposer,voter", trigger=trigger, duration_ns=UNTIL_THE_END)]
        stage += self._faults.lose_in_flight(trigger, "proposer")
        return stage + self._faults.cut(trigger, "learners", DECIDED, LOST, self._scale.flight_ns)

    # -- what else happens at a stop

    def _second_victim(self, position: int) -> Stage:
        stop = self._chain.stops[position]
        trigger = self._triggers[position]
        if stop.victim == Victim.LATE_REPLY:
            return self._late_reply(position)
        if stop.point == Point.LEARNED:  # the other learners hear of the instance only from a later ballot
            return self._faults.lose_in_flight(trigger, "learners")
        return []

    def _late_reply(self, position: int) -> Stage:
        """An acceptor gets this ballot's request and no later one. Its reply arrives at the last stop."""
        model = self._program.model
        has_voted_itself = len(model.roles) == 1 and not model.is_one_program
        later_ballots_with_votes = sum(point != Point.PROMISES for point in self._chain.points[position + 1 :])
        until = nth(later_ballots_with_votes, self._triggers[-1])
        target = "bystander" if has_voted_itself else "voter"
        absence = self._faults.cut(self._triggers[position], target, until, HELD, 2 * self._scale.patience_ns)
        deaf = one_way(absence, "deaf")
        if has_voted_itself and not self._program.printed.promises_in_instance and "pause" in model.kinds:
            # Otherwise it would campaign meanwhile, and its higher ballot would arrive with the reply.
            deaf += [replace(fault, kind="pause", params={}) for fault in absence]
        return one_way(absence, "mute") + delayed(deaf, self._scale.flight_ns)

    def _restarted_timers(self, position: int) -> Stage:
        if self._chain.stops[position].victim != Victim.RESTARTED_TIMERS:
            return []
        after_ns = int(HEAD_START_UNITS * self._scale.unit_ns)
        trigger = self._triggers[position]
        return [Fault("kill", STEP + "others", trigger=trigger, after_ns=after_ns, duration_ns=MILLISECOND)]

    def _crash_in_next_write(self) -> Stage:
        """A node that rewrites its state for a rival's promise may lose the vote that only it can report."""
        kind, write = crash_at_write(self._program, prefers_kill=self._draw() < KILL_SHARE)
        trigger = nth(between(self._draw, 1, 2), only_acceptors(self._program, self._draw) + write)
        return [Fault(kind, STEP + "author", trigger=trigger, duration_ns=MILLISECOND)]

    def _restart(self, position: int) -> Stage:
        stop = self._chain.stops[position]
        trigger = self._triggers[position]
        if stop.restart == Restart.NOBODY:
            return []
        if stop.point == Point.WRITE:
            kind, _ = crash_at_write(self._program, prefers_kill=position > 0)
            return [Fault(kind, STEP + "author", trigger=trigger, duration_ns=MILLISECOND)]
        if stop.restart == Restart.ALL:
            return self._faults.restart(trigger, "author,others", self._all_replaced_ns)
        if stop.point == Point.RENAME:  # it may have more files to replace
            return self._faults.restart(trigger, "author", self._scale.flight_ns)
        # A step that was never answered may be forgotten, so the replies leave first.
        is_chosen = stop.point == Point.QUORUM
        return self._faults.restart(trigger, "voters", self._scale.reaction_ns, prefers_power=is_chosen)


def _has_restart(stop: Stop) -> bool:
    return stop.restart != Restart.NOBODY or stop.victim == Victim.NOT_STORED
