"""The steps that shrink the plan of a ``Consensus`` system, whose links are slow or noisy throughout.

Such a plan fails by the luck of single messages, so moving or tuning its faults only loses the failure. These steps
remove episodes and faults, and end the run earlier. They never add or change one, so the plan stays within the
system's fault model.
"""

import math
from collections.abc import Collection, Iterator

from msgspec.structs import replace

from harness.failures.reproducing.runner import Best, Move
from harness.failures.reproducing.shrinking.excerpt import FailedRun
from harness.failures.reproducing.shrinking.moves import sweep
from nemesis.faults import KINDS, Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import SECOND, Plan
from nemesis.strategies.explored import DENSE_FAULTS, WAIT_FOR_LEARNERS

SHORT_NS = 2 * SECOND
SEEDS = 3
"""Under so many seeds, a longer plan is tried at half its length."""
SHORTEST_VARIATION_NS = 6 * SECOND
EPISODES_IN_VARIATION = 6
SUSPECTS = 3
"""So many of the last episodes before the violation are each tried alone."""


def reduce_noisy_plan(best: Best) -> None:
    _end_at_failure(best)
    if _episodes(best.plan):
        _reduce_episodes(best)
        return
    sweep(best, _without_groups)
    _end_at_failure(best)
    while best.plan.duration_ns > SHORT_NS and best.take_first(_halved(best.plan)) is not None:
        _end_at_failure(best)
    sweep(best, _without_one_fault)
    _end_at_failure(best)


def _reduce_episodes(best: Best) -> None:
    """An episode waits for its steps, so it often fails alone, and under other seeds too."""
    for count in (1, 2, 4):
        if count >= len(_episodes(best.plan)) or best.take_first(_last_episodes(best, count)) is not None:
            break
    _end_at_failure(best)
    sweep(best, _without_some_episodes)
    sweep(best, _without_one_kind)
    sweep(best, _without_one_episode)
    sweep(best, _without_one_fault)
    _end_at_failure(best)


def _episodes(plan: Plan) -> list[int]:
    return sorted({fault.episode for fault in plan.faults} - {0})


def _with_episodes(plan: Plan, kept: Collection[int]) -> Plan:
    """A generated plan lists its closing episodes first, so this sorts them."""
    faults = (fault for fault in plan.faults if not fault.episode or fault.episode in kept)
    return replace(plan, faults=tuple(sorted(faults, key=lambda fault: fault.episode)))


def _last_episodes(best: Best, count: int) -> Iterator[Plan]:
    """A learner may show the violation some episodes after the one that has caused it. The run's end replaces a wait."""
    plan = best.plan
    episodes = sorted({fault.episode for fault in plan.faults if fault.scenario != WAIT_FOR_LEARNERS} - {0})
    ends = range(len(episodes), count - 1, -1)[: SUSPECTS if count == 1 else 1]
    for step in range(SEEDS):
        for end in ends:
            yield replace(_with_episodes(plan, episodes[end - count : end]), seed=plan.seed + step)


def _without_some_episodes(best: Best) -> Iterator[Move]:
    """A mistake in storage may need several crashes, with any number of other episodes between them."""
    plan = best.plan
    dense = {fault.episode for fault in plan.faults if fault.scenario == DENSE_FAULTS}
    episodes = _episodes(plan)
    if len(episodes) <= SUSPECTS:
        return
    if dense and len(dense) < len(episodes):
        yield "all but the dense faults", _with_episodes(plan, dense)
        yield "the dense faults", _with_episodes(plan, set(episodes) - dense)
    yield f"the first half of {len(episodes)}", _with_episodes(plan, episodes[len(episodes) // 2 :])


def _without_one_kind(best: Best) -> Iterator[Move]:
    """The delay stays, since it keeps an episode of dense faults going."""
    plan = best.plan
    for kind in dict.fromkeys(fault.kind for fault in plan.faults if fault.scenario == DENSE_FAULTS):
        dropped = [fault for fault in plan.faults if fault.scenario == DENSE_FAULTS and fault.kind == kind]
        if kind != "delay" and len(dropped) > 1:
            yield kind, replace(plan, faults=tuple(fault for fault in plan.faults if fault not in dropped))


def _without_one_episode(best: Best) -> Iterator[Move]:
    episodes = _episodes(best.plan)
    for episode in reversed(episodes):
        yield f"episode {episode}", _with_episodes(best.plan, set(episodes) - {episode})


def _with_repeated_episodes(plan: Plan) -> Plan:
    episodes = _episodes(plan)
    repeats = range(math.ceil(EPISODES_IN_VARIATION / len(episodes)))
    once = [fault for fault in plan.faults if not fault.episode]
    repeated = [
        replace(fault, episode=fault.episode + repeat * episodes[-1])
        for repeat in repeats
        for fault in plan.faults
        if fault.episode
    ]
    duration_ns = max(plan.duration_ns, SHORT_NS) * len(repeats)
    virtual = replace(plan.virtual, closing_ns=0, usual_end_ns=0)
    return replace(plan, faults=(*once, *repeated), duration_ns=duration_ns, virtual=virtual)


def with_time_to_fail(variation: Plan) -> Plan:
    """A shrunk plan ends right after its lucky moment. Under another seed, it may take longer to produce one."""
    if _episodes(variation):
        return _with_repeated_episodes(variation)
    if not any(map(_is_noise, variation.faults)):
        return variation
    return replace(variation, duration_ns=max(variation.duration_ns, SHORTEST_VARIATION_NS))


def _end_at_failure(best: Best) -> None:
    failed = FailedRun(best.plan, best.last)
    begun = {best.plan.faults[index].episode for index in failed.suspects}
    best.take_first([_with_episodes(failed.prefix(), begun)])


def _is_noise(fault: Fault) -> bool:
    return KINDS[fault.kind].device == "link" and fault.duration_ns == UNTIL_THE_END


def _without_groups(best: Best) -> Iterator[Move]:
    plan = best.plan
    yield "all", replace(plan, faults=())
    yield "all but the noise", replace(plan, faults=tuple(filter(_is_noise, plan.faults)))
    yield "the noise", replace(plan, faults=tuple(fault for fault in plan.faults if not _is_noise(fault)))
    for kind in dict.fromkeys(fault.kind for fault in reversed(plan.faults)):
        yield kind, replace(plan, faults=tuple(fault for fault in plan.faults if fault.kind != kind))


def _without_one_fault(best: Best) -> Iterator[Move]:
    """The latest goes first, because the run stays the same until then."""
    faults = best.plan.faults
    for index in reversed(range(len(faults))):
        yield repr(faults[index]), replace(best.plan, faults=faults[:index] + faults[index + 1 :])


def _halved(plan: Plan) -> Iterator[Plan]:
    duration_ns = plan.duration_ns // 2
    faults = tuple(fault for fault in plan.faults if (fault.at_ns or 0) < duration_ns)
    for step in range(SEEDS):
        yield replace(plan, seed=plan.seed + step, duration_ns=duration_ns, faults=faults)
