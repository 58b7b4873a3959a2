"""Adds the operator's steps to the episodes of a run: actions at a ballot's stop, and comparisons of digests."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from harness.programs.consensus.strategy.circumstances import Links
from harness.programs.consensus.strategy.run import Run
from harness.programs.consensus.strategy.stop_events import DECIDED
from nemesis.draws import Draw, between, choice, stream
from nemesis.faults import Fault, Trait, has_trait
from nemesis.faults.verify import VERIFY
from nemesis.strategies.explored import OPERATOR_STEP
from nemesis.tolerance.fault_model import named_nodes

RUNS_WITH_ACTIONS = 0.35
"""An action may change the quorums, so the votes after it cannot be checked. Most runs therefore have none."""
EPISODES_WITH_ACTION = 0.4
ACTION_UNITS = 3
UNDO_AFTER_EPISODES = (0, 2)
CRASHES_WITH_DIGESTS = 0.25
"""A comparison pauses the load. It follows this share of the restarts, and every lag, which may need a snapshot."""


class Episode(NamedTuple):
    faults: list[Fault]
    has_lag: bool = False
    wait: Sequence[Fault] = ()
    """The wait for the recovery that follows it."""


def with_operator_steps(run: Run, episodes: Sequence[Episode]) -> Iterator[Sequence[Fault]]:
    """The faults of each episode, and those of the further episodes between them."""
    draw = stream(f"{run.seed}/operator")
    operator = run.program.operator
    actions = [name for name in operator.actions if name not in operator.undone_by.values()]
    if draw() >= RUNS_WITH_ACTIONS:
        actions = []
    undos: dict[int, Fault] = {}
    has_removed = False
    for position, episode in enumerate(episodes):
        faults = list(episode.faults)
        if actions and faults and draw() < EPISODES_WITH_ACTION:
            name = choice(draw, actions)
            has_removed |= name in operator.removals
            target = named_nodes([choice(draw, run.program.model.nodes)])
            faults.append(_action(run, name, target, beside=choice(draw, faults)))
            if name in operator.undone_by:
                due = min(position + between(draw, *UNDO_AFTER_EPISODES), len(episodes) - 1)
                undos[due] = _action(run, operator.undone_by[name], target, beside=comparison_of_digests())
            if name in operator.undone_by or name in operator.removals:  # a second one might leave no quorum
                actions = []
        yield faults
        if position in undos:
            yield [undos[position]]
        if _compares_digests(run, episode, draw):
            yield [comparison_of_digests()]
        elif not has_removed:  # a removed node learns nothing
            yield episode.wait


def comparison_of_digests() -> Fault:
    """A verification of all nodes, as an episode of its own."""
    return Fault(VERIFY, "all", trigger=DECIDED, duration_ns=0, stage=1, scenario=OPERATOR_STEP)


def _action(run: Run, name: str, target: str, beside: Fault) -> Fault:
    """It begins with the stage of that fault."""
    return Fault(
        "action",
        target,
        trigger=beside.trigger,
        duration_ns=ACTION_UNITS * run.program.scale.unit_ns,
        params={"name": name},
        stage=beside.stage,
        wait_ns=beside.wait_ns,
        scenario=beside.scenario,
    )


def _compares_digests(run: Run, episode: Episode, draw: Draw) -> bool:
    """Not while messages are lost throughout, or after a crash for good: the nodes need not converge then."""
    is_noisy = run.circumstances.links == Links.LOSSY or run.circumstances.is_dense
    if not run.program.operator.has_digest or is_noisy or run.program.has_lasting_crashes:
        return False
    has_restart = any(has_trait(fault.kind, Trait.RESTARTS) for fault in episode.faults)
    return episode.has_lag or (has_restart and draw() < CRASHES_WITH_DIGESTS)
