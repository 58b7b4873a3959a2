"""The first step of shrinking: short plans that have only one or a few episodes of the failed run."""

import itertools
from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from harness.failures.findings.symptoms import is_specific
from harness.failures.reproducing.shrinking import rewrites
from harness.failures.reproducing.shrinking.excerpt import LONG_WARM_UP_NS, WARM_UP_NS, FailedRun, nudge_ns
from harness.failures.reproducing.shrinking.races import provoked_races
from nemesis.faults import KINDS
from nemesis.plan import Plan

EXCERPTS_PER_RACE = 4


class Setting(NamedTuple):
    """One way to run episodes alone."""

    same_seed: bool = True
    """The seed also sets the speed of the disks and how often threads are preempted."""
    same_nodes: bool = True
    """Whether the faults of later episodes keep their nodes, or else their roles."""
    busy: bool = False
    """A longer and heavier load builds up the state that the omitted episodes had left, such as a snapshot."""
    slow_disks: bool = False
    anchored: bool = False
    """Whether one timed fault waits for a site instead (``anchors.py``)."""


SETTINGS = (
    Setting(),
    Setting(same_seed=False),
    Setting(same_nodes=False, busy=True),
    Setting(busy=True, slow_disks=True),
    Setting(same_nodes=False),
    Setting(same_seed=False),
    Setting(same_seed=False, busy=True, anchored=True),
    Setting(),
)
"""Each further try of the same episodes takes the next setting."""


def excerpts(run: FailedRun, seeds: Iterator[int]) -> Iterator[Plan]:
    """Yield plans without end, the likeliest to fail first."""
    races = itertools.cycle(provoked_races(run))
    for number, plan in enumerate(_episodes_alone(run, seeds), 1):
        yield plan
        if number % EXCERPTS_PER_RACE == 0:
            race = next(races, None)
            if race is not None:
                yield replace(race, seed=next(seeds))


def _episodes_alone(run: FailedRun, seeds: Iterator[int]) -> Iterator[Plan]:
    if not run.suspects:
        yield replace(run.excerpt([], warm_up_ns=WARM_UP_NS), final_power_cut=run.needs_final_cut)
    tried: list[list[int]] = []
    for group in _episode_groups(run):
        tries = tried.count(group)
        tried.append(group)
        setting = SETTINGS[tries % len(SETTINGS)]
        plan = _isolated(run, group, setting, tries)
        seed = plan.seed if setting.same_seed else next(seeds)
        yield replace(plan, seed=seed, final_power_cut=needs_final_cut(run, group))


def needs_final_cut(run: FailedRun, group: list[int]) -> bool:
    """For an earlier episode, the final power cut stands in for the later faults that exposed its damage.

    It could also expose another bug, which only a specific symptom rules out.
    """
    stands_in = run.suspects[-1] not in group and is_specific(run.attempt.failures[0].symptom)
    return run.plan.final_power_cut and (run.needs_final_cut or stands_in)


def _isolated(run: FailedRun, group: list[int], setting: Setting, tries: int) -> Plan:
    if setting.anchored:
        run = _with_anchor(run, group, tries // len(SETTINGS))
    warm_up_ns = LONG_WARM_UP_NS if setting.busy else WARM_UP_NS
    plan = run.excerpt(group, warm_up_ns=warm_up_ns + nudge_ns(tries), same_nodes=setting.same_nodes)
    if setting.busy:
        plan = rewrites.busier(plan)
    if setting.slow_disks:
        plan = rewrites.with_slow_disks(plan)
    return plan if tries else rewrites.on_plain_machines(plan)


def _with_anchor(run: FailedRun, group: list[int], turn: int) -> FailedRun:
    """The run in which one of the group's timed faults waits for a site. Each turn takes an earlier fault."""
    timed = [index for index in reversed(group) if rewrites.can_anchor(run, index)]
    timed = [index for index in timed if KINDS[run.plan.faults[index].kind].device != "link"]
    if not timed:
        return run
    index = timed[turn % len(timed)]
    return FailedRun(rewrites.anchored(run, index, run.begun[index].anchors[0]), run.attempt)


def _episode_groups(run: FailedRun) -> Iterator[list[int]]:
    """Yield the faults of ever more distant episodes, and between them those of the likeliest episodes again."""
    episodes = run.episodes()
    if not episodes:
        return
    last = len(episodes) - 1
    first = run.first_suspect_episode()
    # A group is a set of positions in ``episodes``. The likeliest are the episode of the earliest evidence (``first``)
    # and that of the violation (``last``). With each turn, ``other`` moves one episode further back.
    for turn in itertools.count():
        other = last - 1 - turn % max(1, last)
        groups = [{first}, {last}, {first, last}, {last}, {other, last}]
        neighbourhood = {first - 1, first, first + 1}
        groups.append(neighbourhood if turn % 2 else {other})
        if turn % 3 == 2:  # an ever longer tail of the run, which is the most expensive group
            groups.append(set(range(first - turn - 1, last + 1)))
        for places in groups:
            faults = [index for place in sorted(places) if 0 <= place <= last for index in episodes[place]]
            if faults:
                yield faults
        if turn % 2:  # an action, such as the removal of a member, outlasts its episode
            earlier = [index for episode in episodes[:last] for index in episode]
            actions = [index for index in earlier if run.plan.faults[index].kind == "action"]
            yield actions + episodes[last]
