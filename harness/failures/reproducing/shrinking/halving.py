"""The first step of shrinking if runs are slow: a binary search for the episode that causes the failure.

It runs the likeliest episodes alone, and then halves of the rest. If one half passes, the other is assumed to fail, and
is halved without a run. So the whole search costs little more than one run of the original plan.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from msgspec.structs import replace

from harness.failures.reproducing.causes import SHORT_PLAN
from harness.failures.reproducing.shrinking.excerpt import GAP_NS, WARM_UP_NS, FailedRun
from harness.failures.reproducing.shrinking.isolation import needs_final_cut
from harness.failures.reproducing.shrinking.state import ShrinkState
from nemesis.plan import Plan

ASSUMPTIONS_CHECKED = 3
"""If the last part passes, a cut may have divided the cause. So many of the parts that contain it are run then."""

Episode = list[int]
"""The indexes of its faults."""


def halve(state: ShrinkState) -> bool:
    """Returns whether the best plan is now one episode, or has few faults."""
    run = state.best_run()
    episodes = _episodes(run)
    if _is_small(episodes):
        return False
    if state.best.take_first(_alone(run, part) for part in _likeliest(run, episodes)) is not None:
        return True
    while _find_failing_part(state):
        if _is_small(_episodes(state.best_run())):
            return True
    return False


def _likeliest(run: FailedRun, episodes: list[Episode]) -> Iterator[list[Episode]]:
    """Yield the episodes of the earliest evidence and of the violation, unless those came long after them."""
    suspect = run.episodes()[run.first_suspect_episode()][0]
    first = next(position for position, episode in enumerate(episodes) if suspect in episode)
    positions = []
    if run.attempt.cause_ns <= max(map(run.end_ns, episodes[first])) + GAP_NS:
        positions.append(first)
    if not run.needs_final_cut:
        positions.append(len(episodes) - 1)
    for position in positions:
        start = position
        is_written = run.plan.faults[episodes[position][0]].from_ns is None
        while is_written and start and _is_small(episodes[start - 1 : position + 1]):
            start -= 1
        yield episodes[start : position + 1]


def _find_failing_part(state: ShrinkState) -> bool:
    """Make a part of the best plan the best one. Returns whether one has failed."""
    run = state.best_run()
    suspects = _episodes(run)
    assumed = []
    while not _is_small(suspects):
        # Each job runs one part, the latest first. The earliest part is left to the assumption.
        suspects, *others = _split(run, suspects, state.best.jobs + 1)
        if state.best.take_first(_alone(run, part) for part in reversed(others)) is not None:
            return True
        assumed.append(suspects)
    smallest_first = reversed(assumed[-ASSUMPTIONS_CHECKED:])
    return state.best.take_first(_alone(run, part) for part in smallest_first) is not None


def _episodes(run: FailedRun) -> list[Episode]:
    """Like ``FailedRun.episodes``, but written faults belong together if they overlap or name the same scenario."""
    episodes: list[Episode] = []
    for episode in run.episodes():
        if episodes and _continues(run, episodes[-1], episode):
            episodes[-1] += episode
        else:
            episodes.append(episode)
    return episodes


def _continues(run: FailedRun, earlier: Episode, later: Episode) -> bool:
    before, after = run.plan.faults[earlier[-1]], run.plan.faults[later[0]]
    if after.from_ns is not None:
        return False
    if after.scenario:
        return after.scenario == before.scenario
    return before.duration_ns >= 0 and _pause_ns(run, [earlier[-1]], later) <= 0


def _pause_ns(run: FailedRun, earlier: Episode, later: Episode) -> int:
    return min(run.begun[index].time_ns for index in later) - max(map(run.end_ns, earlier))


def _is_small(episodes: Sequence[Episode]) -> bool:
    return len(episodes) <= 1 or sum(map(len, episodes)) <= SHORT_PLAN


def _split(run: FailedRun, episodes: list[Episode], parts: int) -> list[list[Episode]]:
    """Parts of about equal size. Each cut is at the longest pause near its place, where it is least likely to harm."""
    size = len(episodes) / min(parts, len(episodes))
    cuts = set()
    for number in range(1, min(parts, len(episodes))):
        ideal = number * size
        nearest_first = sorted(range(1, len(episodes)), key=lambda cut: abs(cut - ideal))
        near = nearest_first[: max(1, round(size * 2 / 3))]
        cuts.add(max(near, key=lambda cut: _pause_ns(run, episodes[cut - 1], episodes[cut])))
    return [episodes[start:end] for start, end in pairwise([0, *sorted(cuts), len(episodes)])]


def _alone(run: FailedRun, episodes: Sequence[Episode]) -> Plan:
    faults = [index for episode in episodes for index in episode]
    plan = run.excerpt(faults, warm_up_ns=WARM_UP_NS)
    return replace(plan, final_power_cut=needs_final_cut(run, faults))
