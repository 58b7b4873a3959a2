"""The choices in which an episode can differ from a plain chain. Each gives a *family* of chains."""

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from harness.programs.consensus.strategy.chains import (
    FILE_POINTS,
    MAX_STOPS,
    Chain,
    Company,
    Point,
    Restart,
    Stop,
    Victim,
    Way,
)
from harness.programs.consensus.strategy.program import Program, can_restart
from nemesis.faults.partition import LOST

Change = Callable[[Chain, int], Chain | None]
"""It varies the stop at a position, and returns None if the variation makes no sense there."""
ALL_RESTART_AFTER_FILE = Chain((Stop(Point.RENAME, restart=Restart.ALL),))
"""No node is left to remind the others of what their compaction has dropped."""


class Variation(NamedTuple):
    name: str
    change: Change
    conditions: tuple[Callable[[Program], bool], ...] = ()
    weight: float = 1
    """Its share of the episodes, relative to the others."""
    is_fragile: bool = False
    """Whether its episodes often miss by chance. Its short chains are then repeated before longer ones are tried."""

    def of(self, chain: Chain) -> Iterator[tuple[Chain, int]]:
        """Each varied chain, with the position of the varied stop."""
        for position in range(len(chain.stops)):
            varied = self.change(chain, position)
            if varied is not None and varied != chain:
                yield varied, position


def _setting(
    at: tuple[Point, ...] = (), first: int = 0, stops_after: range = range(MAX_STOPS), **choices: Any
) -> Change:
    """Sets choices of a stop: ``at`` these points, from the position ``first`` on, and with so many stops after it."""

    def change(chain: Chain, position: int) -> Chain | None:
        stop = chain.stops[position]
        is_free = all(getattr(stop, name) == Stop._field_defaults.get(name, stop.point) for name in choices)
        is_placed = position >= first and len(chain.stops) - 1 - position in stops_after
        is_at_point = stop.point in at if at else stop.point not in FILE_POINTS
        return chain.with_stop(position, stop._replace(**choices)) if is_free and is_placed and is_at_point else None

    return change


def _lag(chain: Chain, position: int) -> Chain | None:
    return None if position else chain._replace(has_lag=True)


def _long_reign(chain: Chain, position: int) -> Chain | None:
    """The deposed leader then has many entries to compare, and some that nobody else has."""
    return None if position or chain.points[0] != Point.VOTE else chain._replace(has_long_reign=True)


def _two_reigns(chain: Chain, position: int) -> Chain | None:
    """The last ballot is stopped late, too. Those who return then meet a leader that knows of decisions without them."""
    if not position or position < len(chain.stops) - 1 or chain.stops[position].victim != Victim.NOBODY:
        return None
    return chain.with_stop(position, Stop(Point.REIGN))._replace(has_long_reign=True)


def _late_reply(chain: Chain, position: int) -> Chain | None:
    """The reply arrives at the last stop, where the proposer must be able to hear it."""
    last = len(chain.stops) - 1
    if last - position < 2 or chain.stops[last].point != Point.VOTE or Point.QUORUM in chain.points:
        return None
    varied = _setting(at=(Point.VOTE,), victim=Victim.LATE_REPLY)(chain, position)
    return varied and varied.with_stop(last, chain.stops[last]._replace(way=Way.MUTE))


def _late_reply_after_reelection(chain: Chain, position: int) -> Chain | None:
    """Only the ballot's own proposer gets the reply, and by chance it would seldom lead again."""
    varied = _late_reply(chain, position) if chain.points == [Point.VOTE] * 3 else None
    return varied and _setting(victim=Victim.RESTARTED_TIMERS)(varied, position + 1)


def _no_promise(after: Point) -> Change:
    """The stop before it keeps the acceptor away during phase 1, and holds back the older requests for a vote."""

    def change(chain: Chain, position: int) -> Chain | None:
        varied = _setting(at=(Point.QUORUM,), first=1, victim=Victim.NO_PROMISE)(chain, position)
        earlier = chain.stops[position - 1]
        if varied is None or earlier.point != after:
            return None
        return varied.with_stop(position - 1, earlier._replace(way=Way.MUTE)) if after == Point.PROMISES else varied

    return change


def _not_stored_after_takeover(chain: Chain, position: int) -> Chain | None:
    """The new leader's requests to the old one are still on their way when it has restarted."""
    if chain.points != [Point.VOTE, Point.VOTE]:
        return None
    return _setting(first=1, victim=Victim.NOT_STORED)(chain, position)


def _at_file(point: Point, restart: Restart) -> Change:
    """The chain ends at the file. Somebody has to be away until then, so a chain of one stop gets a lag."""

    def change(chain: Chain, position: int) -> Chain | None:
        has_victim = any(stop.victim != Victim.NOBODY for stop in chain.stops)
        if position < len(chain.stops) - 1 or Point.QUORUM in chain.points[:position] or has_victim:
            return None
        varied = chain.with_stop(position, Stop(point, restart=restart))
        return varied._replace(has_lag=chain.has_lag or position == 0)

    return change


def _all_restart_after_file(chain: Chain, position: int) -> Chain | None:
    return ALL_RESTART_AFTER_FILE if len(chain.stops) == 1 else None


def _has_instances(program: Program) -> bool:
    return not program.printed.single_decree


def _has_links(program: Program) -> bool:
    return bool(program.model.in_flight)


def _can_miss_messages(program: Program) -> bool:
    """On a stream, only a crash makes a node miss one. A Queue keeps it for the successor."""
    if program.scale.pace.streams_only:
        return can_restart(program.model) and not program.model.is_one_program
    return LOST in program.model.in_flight


def _has_company(program: Program) -> bool:
    return program.can_spare_two


def _restarts_proposers(program: Program) -> bool:
    return program.can_restart_proposers


def _renames(program: Program) -> bool:
    return program.scale.pace.renames and _has_instances(program)


def _has_phase_1_in_each_instance(program: Program) -> bool:
    return program.printed.promises_in_instance or not program.printed.votes


def _has_stable_leader(program: Program) -> bool:
    return not _has_phase_1_in_each_instance(program)


def _prints_promises(program: Program) -> bool:
    return program.printed.promises


def _can_lose_replies(program: Program) -> bool:
    return program.can_lose_replies


def _has_own_disks(program: Program) -> bool:
    """Otherwise a file operation does not show its agent."""
    return not program.model.is_one_program


def _can_kill(program: Program) -> bool:
    """After a power cut, the node's peers would go on using their dead connections."""
    return "kill" in program.model.kinds


def _has_even_role(program: Program) -> bool:
    return bool(program.even_roles)


_LAST = range(1)
_AT_QUORUMS = (Point.PROMISES, Point.QUORUM, Point.LEARNED, Point.REPLY)
_CRASH_IN_NEXT_WRITE = _setting(at=(Point.QUORUM,), stops_after=_LAST, victim=Victim.NEXT_WRITE)
_RESTARTED_PROPOSER = _setting(stops_after=_LAST, way=Way.RESTARTS)
_UNANSWERED = _setting(at=(Point.VOTE,), stops_after=_LAST, way=Way.UNANSWERED)
_TO_MISS_PHASE_1 = (_can_miss_messages, _has_company, _prints_promises)
WITHOUT_CRASHES = (
    Variation("halves", _setting(stops_after=_LAST, company=Company.HALF), (_has_instances, _has_even_role)),
    Variation("late reply", _late_reply, (_has_links, _has_company), weight=4, is_fragile=True),
    Variation(
        "no promise",
        _no_promise(Point.PROMISES),
        (*_TO_MISS_PHASE_1, _has_phase_1_in_each_instance),
        weight=2,
        is_fragile=True,
    ),
    Variation(
        "no promise to a leader",
        _no_promise(Point.VOTE),
        (*_TO_MISS_PHASE_1, _has_stable_leader),
        weight=2,
        is_fragile=True,
    ),
    Variation("long reign", _long_reign, (_has_instances, _has_stable_leader), weight=2, is_fragile=True),
    Variation("two reigns", _two_reigns, (_has_instances, _has_stable_leader), weight=3, is_fragile=True),
    Variation("lag", _lag, (_has_instances,), weight=2),
    Variation("replaced file", _at_file(Point.RENAME, Restart.NOBODY), (_renames,), is_fragile=True),
)
WITH_CRASHES = (
    Variation("voters restart", _setting(at=_AT_QUORUMS, restart=Restart.VOTERS), weight=8),
    Variation("proposer restarts", _RESTARTED_PROPOSER, (_restarts_proposers,), weight=4, is_fragile=True),
    Variation("crash at a write", _at_file(Point.WRITE, Restart.VOTERS), (_has_instances,), is_fragile=True),
    Variation("crash in the next write", _CRASH_IN_NEXT_WRITE, weight=2, is_fragile=True),
    Variation(
        "first vote is not stored",
        _not_stored_after_takeover,
        (_prints_promises, _has_stable_leader, _has_own_disks),
        weight=6,
    ),
    Variation(
        "late reply after a re-election",
        _late_reply_after_reelection,
        (_has_links, _has_company, _has_stable_leader, _has_own_disks, _can_kill),
        weight=4,
        is_fragile=True,
    ),
    Variation("replies are lost in a crash", _UNANSWERED, (_can_lose_replies,), weight=2),
    Variation("restart at a replaced file", _at_file(Point.RENAME, Restart.VOTERS), (_renames,), is_fragile=True),
    Variation("all restart at a replaced file", _all_restart_after_file, (_renames,), weight=2),
)


def variations_for(program: Program) -> list[Variation]:
    offered = WITHOUT_CRASHES + WITH_CRASHES if can_restart(program.model) else WITHOUT_CRASHES
    return [variation for variation in offered if all(holds(program) for holds in variation.conditions)]
