"""The episodes in which a learner stays away for long, instead of a ballot being stopped.

A *lag* lasts for so many instances that the learner needs a snapshot. The transfer is then interrupted at one of the
learner's first replies. No line shows that moment, so the episodes try different replies.
An *idle absence* lasts for minutes, which cost little in virtual time, while hardly any values come.
In a *long outage*, the nodes beyond a declared quorum are down for longer than a recovery may take.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from nemesis.draws import Draw, between, choice, sample
from nemesis.faults import Fault
from nemesis.faults.partition import HELD, LOST
from nemesis.plan import SECOND
from nemesis.strategies.consensus.circumstances import IDLE_ABSENCE_NS, Theme, lag_name, lags_to_try
from nemesis.strategies.consensus.operator_steps import Episode
from nemesis.strategies.consensus.program import can_restart
from nemesis.strategies.consensus.run import Run
from nemesis.strategies.consensus.stage_faults import Stage, StageFaults, delayed, one_way
from nemesis.strategies.consensus.stop_events import DECIDED, nth
from nemesis.tolerance.fault_model import named_nodes
from nemesis.triggers.printed_steps import REPLY_AFTER_RETURN, STEP

INSTANCES_IN_RUN = 300
REPLIES = (2, 1, 3, 2, 1, 4)
"""The lags take turns. A transfer mostly follows an early reply, but an election and a refused request may come first."""
DOWN_SHARE = 0.8
"""A node that was down has not raised its ballot, and gets no backlog of messages, so its transfer begins sooner."""
RECEIVER_SHARE = 0.4
RESTART_SHARE = 0.5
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
    reply = REPLIES[turn % len(REPLIES)]
    stages = enumerate(_lag(run, instances, reply, draw), 1)
    faults = [replace(one, stage=at, scenario=lag_name(instances)) for at, stage in stages for one in stage]
    return Episode(faults, has_lag=True)


def _lengths(run: Run) -> list[int]:
    *shorter, longest = lags_to_try(run.progress)
    return shorter + [longest] * max(1, (INSTANCES_IN_RUN - sum(shorter)) // longest)


def _lag(run: Run, instances: int, reply: int, draw: Draw) -> Iterator[Stage]:
    program, scale = run.program, run.program.scale
    faults = StageFaults(program, draw)
    may_crash = can_restart(program.model) and program.model.restarting == tuple(program.model.nodes)
    has_lagged = nth(instances, DECIDED)
    limit_ns = scale.patience_ns + instances * scale.unit_ns
    if may_crash and draw() < DOWN_SHARE:
        yield faults.downtime(DECIDED, "learners", has_lagged, limit_ns)
    else:
        yield faults.cut(DECIDED, "learners", has_lagged, LOST, limit_ns)

    # Slow links keep the episode going until the reply, and widen the moment between two parts of a transfer.
    in_transfer = nth(reply, _RETURNED)
    slow = faults.slow_links(has_lagged, in_transfer, scale.reaction_ns, scale.patience_ns)
    if not slow:
        return
    yield slow
    if draw() < RECEIVER_SHARE:
        if may_crash and draw() < RESTART_SHARE:
            yield faults.restart(in_transfer, "author", between(draw, 0, 2 * scale.flight_ns))
        else:  # it keeps a part of one snapshot until the sender has the next
            yield faults.cut(in_transfer, "author", has_lagged, LOST, limit_ns)
        return

    # The sender still gets the reply. What it then sends arrives when the others are a whole snapshot further.
    mute = faults.cut(in_transfer, "sender", has_lagged, HELD, limit_ns)
    deaf = faults.cut(in_transfer, "sender", has_lagged, LOST, limit_ns)
    yield one_way(mute, "mute") + delayed(one_way(deaf, "deaf"), scale.flight_ns)
    # The learner is then the only witness of that time, so whatever the old transfer has cost it shows.
    yield faults.cut(has_lagged, "proposer", nth(DECISIONS_AFTER_TAKEOVER, DECIDED), LOST)
