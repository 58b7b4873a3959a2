"""Puts the chains of one run in order: the aims first, and then the agenda."""

from collections.abc import Iterator
from itertools import chain as concatenated
from itertools import islice

from harness.programs.consensus.strategy.agenda import Agenda
from harness.programs.consensus.strategy.chains import FILE_POINTS, Chain, Ending, Point, Stop, Victim, Way
from harness.programs.consensus.strategy.circumstances import Links
from harness.programs.consensus.strategy.program import Program, can_restart
from harness.programs.consensus.strategy.run import Run
from nemesis.draws import Draw, choice, sample

UNITS_PER_EPISODE = 6
LEAST_UNITS_PER_EPISODE = 2
MAX_EPISODES = 1000
AFFORDABLE_CHAINS = 80
"""A run that ends at its limit of system calls reaches about ten, and its plan would cost much of its time."""
CHAINS_OF_SCRIPT = 3
"""Before the closing episodes of a program that makes its own values, and may run out of them."""
MORE_UNINFORMED_ON_QUEUES = 3
RUNS_WITH_ALL_AIMS = 2
LATER_AIMS = 1
"""A program may never reach a situation, and a costly one gets only a few episodes in a run."""


def chains_of(run: Run, draw: Draw) -> list[Chain]:
    program = run.program
    agenda = Agenda(program, run.progress, draw)
    if run.circumstances.links == Links.LOSSY:  # chance would spoil the enumerated chains
        endless: Iterator[Chain] = iter(agenda.sample, None)
    else:
        endless = concatenated(_first_chains(run, agenda, draw), agenda)
    chains = [_with_ending(program, chain, draw) for chain in islice(endless, _episode_count(run))]
    return chains if run.is_duration_fixed else chains[:AFFORDABLE_CHAINS]


def _first_chains(run: Run, agenda: Agenda, draw: Draw) -> Iterator[Chain]:
    printed = run.program.printed
    if printed.single_decree and run.seed % 2:  # its only episode must not always go to an aim
        return
    if printed.promises_in_instance and run.program.can_restart_proposers and not printed.single_decree:
        # A proposer that forgets its ballots begins again with its first one, in the first instance.
        yield Chain((Stop(Point.VOTE, Way.RESTARTS),))
    count = len(run.aims) if run.progress.runs < RUNS_WITH_ALL_AIMS else LATER_AIMS
    yield from filter(None, map(agenda.next_for, sample(draw, run.aims, count)))


def _with_ending(program: Program, chain: Chain, draw: Draw) -> Chain:
    last = chain.stops[-1]
    if last.way != Way.AWAY or last.victim == Victim.NOT_STORED or last.point in FILE_POINTS:
        return chain
    endings = [] if chain.has_long_reign else [Ending.AT_ONCE, Ending.AT_ONCE, Ending.LATE]
    if not program.printed.single_decree:  # these two last until later instances have been decided
        endings += [Ending.UNINFORMED, Ending.RESTARTED] if can_restart(program.model) else [Ending.UNINFORMED]
        if program.can_empty_queues:  # it is the only way to miss messages, which half of all absences do on UDP
            endings += [Ending.UNINFORMED] * MORE_UNINFORMED_ON_QUEUES
    return chain._replace(ending=choice(draw, endings))


def _episode_count(run: Run) -> int:
    """Most runs get more than they can finish."""
    scale = run.program.scale
    if run.program.printed.single_decree or (run.closing.episodes and run.program.needs_lasting_crash):
        return 1
    if run.closing.is_owed and not run.program.printed.takes_values:
        return CHAINS_OF_SCRIPT
    if not run.progress.runs and not run.is_duration_fixed:
        return max(1, min(run.duration_ns, scale.duration_ns) // (UNITS_PER_EPISODE * scale.unit_ns))
    return min(MAX_EPISODES, max(1, run.duration_ns // (LEAST_UNITS_PER_EPISODE * scale.unit_ns)))
