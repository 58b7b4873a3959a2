"""The episodes in which a learner stays away for long, instead of a ballot being stopped.

A *lag* lasts for so many instances that the learner needs a snapshot. The transfer is then interrupted at one of the
learner's first replies. No line shows that moment, so the episodes try different replies.
An *idle absence* lasts for minutes, which cost little in virtual time, while hardly any values come.
In a *long outage*, the nodes beyond a declared quorum are down for longer than a recovery may take.
"""

from collections.abc import Iterator
from enum import Enum, auto

from msgspec.structs import replace

from harness.programs.consensus.strategy.circumstances import IDLE_ABSENCE_NS, Theme, lag_name, lags_to_try
from harness.programs.consensus.strategy.operator_steps import Episode
from harness.programs.consensus.strategy.program import can_restart
from harness.programs.consensus.strategy.run import Run
from harness.programs.consensus.strategy.stage_faults import Stage, StageFaults, delayed, one_way
from harness.programs.consensus.strategy.stop_events import DECIDED, nth
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults import Fault
from nemesis.faults.partition import HELD, LOST
from nemesis.plan import SECOND
from nemesis.tolerance.fault_model import named_nodes
from nemesis.triggers.printed_steps import REPLY_AFTER_RETURN, STEP

INSTANCES_IN_RUN = 300


class Strike(Enum):
    """What happens to a transfer."""

    HELD = auto()
    """It arrives when the others are a whole snapshot further."""
    CUT = auto()
    """The learner keeps a part of one snapshot until the sender has the next."""
    RESTART = auto()


STRIKES = (
    (Strike.HELD, 1), (Strike.CUT, 1), (Strike.HELD, 2), (Strike.RESTART, 1), (Strike.HELD, 1), (Strike.CUT, 2),
    (Strike.HELD, 3), (Strike.RESTART, 2), (Strike.HELD, 2), (Strike.CUT, 3), (Strike.HELD, 4), (Strike.RESTART, 3),
)  # fmt: skip
"""Each with the learner's reply at which it comes. The lags take turns.

A transfer mostly follows an early reply, but an election and a refused request may come first.
"""
QUIET_UNITS = 4
FIRST_LAG_AT = 16
"""The learner then has a state that the snapshot must replace."""
DOWN_SHARE = 0.8
"""A node that was down has not raised its ballot, and gets no backlog of messages, so its transfer begins sooner.

Before a held transfer it is always killed. After a power cut, its peers would go on using their dead connections.
"""
DECISIONS_AFTER_TAKEOVER = 3
_RETURNED = STEP + REPLY_AFTER_RETURN


def idle_absence(run: Run, draw: Draw) -> Episode:
    cut = StageFaults(run.program, draw).cut(DECIDED, "learners", "", LOST, IDLE_ABSENCE_NS)
    return Episode([replace(fault, until=None, stage=1, scenario=Theme.IDLE_ABSENCE.value) for fault in cut])


def long_outage(run: Run, draw: Draw) -> Fault:
    model = run.program.model
    role = choice(draw, [role for role in model.roles if model.may_lose(role)])
    crashable = [node for node in model.crashable(run.seed) if node in model.roles[role]]
    target = named_nodes(sample(draw, crashable, model.spare(role)))
    at_ns = min(run.program.scale.pace.start_ns, run.duration_ns // 2) + SECOND
    return Fault("kill", target, at_ns, duration_ns=run.recovery_ns + 2 * SECOND, must_serve=True)


def lags(run: Run, draw: Draw) -> list[Episode]:
    return [lag(run, instances, number, draw) for number, instances in enumerate(_lengths(run))]


def lag(run: Run, instances: int, number: int, draw: Draw) -> Episode:
    """``number`` counts those of the run."""
    turn = run.progress.played.get(lag_name(instances), 0) + number
    strike, reply = STRIKES[turn % len(STRIKES)]
    begin = DECIDED if number else nth(FIRST_LAG_AT, DECIDED)
    stages = enumerate(_lag(run, begin, instances, strike, reply, draw), 1)
    faults = [replace(one, stage=at, scenario=lag_name(instances)) for at, stage in stages for one in stage]
    return Episode(faults, has_lag=True)


def _lengths(run: Run) -> list[int]:
    *shorter, longest = lags_to_try(run.progress)
    return shorter + [longest] * max(1, (INSTANCES_IN_RUN - sum(shorter)) // longest)


def _lag(run: Run, begin: str, instances: int, strike: Strike, reply: int, draw: Draw) -> Iterator[Stage]:
    program, scale = run.program, run.program.scale
    faults = StageFaults(program, draw)
    may_crash = can_restart(program.model) and program.model.restarting == tuple(program.model.nodes)
    has_lagged = nth(instances, DECIDED)
    limit_ns = scale.patience_ns + instances * scale.unit_ns
    if may_crash and (strike == Strike.HELD or draw() < DOWN_SHARE):
        absence = faults.downtime(begin, "learners", has_lagged, limit_ns, prefers_kill=strike == Strike.HELD)
    else:
        absence = faults.cut(begin, "learners", has_lagged, LOST, limit_ns)
    yield absence + faults.more_writes(begin, has_lagged, limit_ns)

    # Slow links keep the episode going until the reply, and widen the moment between two parts of a transfer.
    in_transfer = nth(reply, _RETURNED)
    slow = faults.slow_links(has_lagged, in_transfer, scale.reaction_ns, scale.patience_ns)
    if not slow:
        return
    # Without new values, the learner's first replies are all about catching up.
    quiet = faults.held_requests(has_lagged, QUIET_UNITS * scale.unit_ns)
    yield slow + [replace(fault, until=in_transfer) for fault in quiet]
    if strike == Strike.RESTART and may_crash:
        yield faults.restart(in_transfer, "author", between(draw, 0, 2 * scale.flight_ns))
        return
    writes = faults.more_writes(in_transfer, has_lagged, limit_ns)
    if strike != Strike.HELD:
        cut = faults.cut(in_transfer, "author", has_lagged, LOST, limit_ns)
        yield delayed(cut + writes, between(draw, 0, scale.flight_ns // 2))
        return

    # The sender still gets the reply, so that it begins the transfer.
    mute = faults.cut(in_transfer, "sender", has_lagged, HELD, limit_ns)
    if may_crash and scale.pace.streams_only:  # after a cut, it would learn from its backlog
        deaf = faults.downtime(in_transfer, "sender", has_lagged, limit_ns, prefers_kill=True)
    else:
        deaf = one_way(faults.cut(in_transfer, "sender", has_lagged, LOST, limit_ns), "deaf")
    yield (one_way(mute, "mute") + delayed(deaf, scale.flight_ns) + delayed(writes, scale.pace.takeover_ns))
    # The learner is then the only witness of that time, so whatever the old transfer has cost it shows.
    yield faults.cut(has_lagged, "untouched", nth(DECISIONS_AFTER_TAKEOVER, DECIDED), LOST)
