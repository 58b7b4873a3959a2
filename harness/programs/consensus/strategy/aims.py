"""Which chains can lead to each situation that a PASS counts. A run begins with one for each situation that is still rare."""

from collections.abc import Callable

from harness.programs.consensus.strategy.chains import Chain, Point, Restart, Victim, Way

Aim = Callable[[Chain], bool]


def hides_a_choice(chain: Chain) -> bool:
    """A rival has to adopt the value."""
    return chain.points[-1] in (Point.QUORUM, Point.LEARNED)


def leaves_a_lone_vote(chain: Chain) -> bool:
    return Point.VOTE in chain.points


def leaves_different_votes(chain: Chain) -> bool:
    return hides_a_choice(chain) and chain.points[-2:-1] == [Point.VOTE]


def delivers_an_old_request(chain: Chain) -> bool:
    """It arrives after a newer promise."""
    if len(chain.stops) < 2 or chain.points[-1] != Point.PROMISES:
        return False
    earlier = chain.stops[-2]
    return earlier.point == Point.VOTE or (earlier.point, earlier.way) == (Point.PROMISES, Way.MUTE)


def delivers_an_old_request_after_a_restart(chain: Chain) -> bool:
    return delivers_an_old_request(chain) and chain.stops[-1].restart == Restart.VOTERS


def restarts_the_only_witness(chain: Chain) -> bool:
    last = chain.stops[-1]
    return hides_a_choice(chain) and (last.restart == Restart.VOTERS or last.way == Way.RESTARTS)


def votes_without_a_promise(chain: Chain) -> bool:
    return any(stop.victim == Victim.NO_PROMISE for stop in chain.stops)
