"""Short plans from the faults of a failed run that were aimed at one call (``nemesis/triggers/single_call.py``).

Such a fault finds its call again at any time and under any seed, so it often fails the system by itself.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.failures.reproducing.shrinking.excerpt import WARM_UP_NS, FailedRun
from harness.failures.reproducing.shrinking.rewrites import on_plain_machines
from nemesis.faults import Trait, has_trait
from nemesis.plan import Plan
from nemesis.triggers.single_call import cell_of

MOST_CELLS = 3


def cells_alone(run: FailedRun) -> Iterator[Plan]:
    """Yield each likely cell alone, then with what led to its step, and then also with the next restart."""
    cells = [index for index in run.suspects if cell_of(run.plan.faults[index])]
    stages = [_groups_around(run, cell, cells) for cell in _likeliest(run, cells)]
    groups = dict.fromkeys(group for stage in zip(*stages, strict=True) for group in stage)
    for group in groups:
        plan = run.excerpt(group, warm_up_ns=WARM_UP_NS)
        yield on_plain_machines(replace(plan, final_power_cut=run.needs_final_cut))


def _likeliest(run: FailedRun, cells: list[int]) -> list[int]:
    """The cells near the failure and near its earliest evidence. Damage may show only in the next episode."""
    episodes = run.episodes()
    first = run.first_suspect_episode()
    near = [*episodes[-1:], *episodes[first : first + 1], *episodes[-2:-1], *episodes[max(0, first - 1) : first]]
    likely = dict.fromkeys(index for episode in near for index in reversed(episode) if index in cells)
    return list(likely)[:MOST_CELLS]


def _groups_around(run: FailedRun, cell: int, cells: list[int]) -> list[tuple[int, ...]]:
    episode = next(episode for episode in run.episodes() if cell in episode)
    in_context = [index for index in episode if index <= cell or index not in cells]
    later = [index for index in run.suspects if index > max(episode)]
    restarts = [index for index in later if has_trait(run.plan.faults[index].kind, Trait.RESTARTS)]
    return [(cell,), tuple(in_context), (*in_context, *restarts[:1])]
