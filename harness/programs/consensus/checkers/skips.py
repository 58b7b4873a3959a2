"""Counts how often a learner has skipped instances, which is all that its lines show of a snapshot."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from harness.checkers.recording import InjectedFault
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Step
from harness.record import situations
from nemesis.strategies.explored import LAGS, skips_after

LEAST_SKIPPED = 2
"""A crash may cost a learner one line."""


class Skip(NamedTuple):
    step: Step
    """The learner's first line after it."""
    since_ns: int
    """When another learner printed the first of the skipped instances."""
    lag: int
    """How many instances the others were ahead."""


def count_skips(record: ConsensusRecord, absences: Sequence[InjectedFault]) -> dict[str, int]:
    if not record.declared.skips_instances or not record.has_numbered_instances:
        return {}
    skips = list(_skips(record))
    lengths = Counter(skips_after(_length_of(skip.lag)) for skip in skips)
    disturbed = sum(_is_disturbed(skip, absences) for skip in skips)
    return {situations.SKIPS: len(skips), situations.DISTURBED_SKIPS: disturbed, **lengths}


def _skips(record: ConsensusRecord) -> Iterator[Skip]:
    values = record.values
    instances = list(values.first)
    positions = {instance: position for position, instance in enumerate(instances)}
    learned_ns = [first.evidence.time_ns for first in values.first.values()]
    next_positions: Counter[str] = Counter()
    for step in record.decisions:
        expected = next_positions[step.agent]
        position = positions.get(step.instance, -1)
        if position < expected:
            continue
        passed = instances[expected:position]
        if passed and sum(instance not in values.known[step.agent] for instance in passed) >= LEAST_SKIPPED:
            yield Skip(step, learned_ns[expected], bisect_right(learned_ns, step.time_ns) - expected)
        next_positions[step.agent] = position + 1


def _length_of(lag: int) -> int:
    """A planned lag grows a little while the learner returns."""
    return next((length for length in LAGS if lag < 2 * length), max(LAGS))


def _is_disturbed(skip: Skip, absences: Sequence[InjectedFault]) -> bool:
    """Whether an agent was taken away after the learner had returned, and before it went on."""
    until_ns = skip.step.time_ns
    own = (fault for fault in absences if skip.step.line.node in fault.nodes)
    returned_ns = min((fault.end_ns for fault in own if fault.end_ns > skip.since_ns), default=until_ns)
    return any(returned_ns < fault.start_ns < until_ns for fault in absences)
