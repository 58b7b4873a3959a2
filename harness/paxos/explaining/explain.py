"""From a failed run of the built-in Paxos to its explanation."""

from collections.abc import Callable
from operator import attrgetter
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UserError
from harness.failures.explaining.explain import MAX_LINES
from harness.failures.findings.leading import leading_in, violation_with
from harness.failures.reproducing.runner import HANG_S
from harness.host.time_limit import Hang, time_limit
from harness.paxos.explaining.account import Account
from harness.paxos.explaining.journal import Action, Journal
from harness.paxos.explaining.recorded_calls import is_about_calls, recorded_calls
from harness.paxos.explaining.recorded_crash import recorded_crash
from harness.paxos.explaining.recorded_stall import recorded_stall, what_lost_it, who_is_stuck
from harness.paxos.explaining.recorded_steps import (
    StackOf,
    first_broken_step,
    last_steps,
    leading_to_broken_rule,
    recorded_faults,
    recorded_steps,
    traced_at,
    wrong_answer,
)
from harness.paxos.explaining.replayed import Replayed, is_stall, replay_failure
from harness.paxos.explaining.source import excerpts, with_file_names
from harness.record.explanation import Event, Explanation
from harness.record.results import Violation, read_results
from harness.record.store import read_environment
from harness.runs.workers.deadline import seconds_left
from harness.text.plurals import count
from nemesis.plan import Plan
from nemesis.plan.reproducer import Symptom
from reports.loading import load
from reports.model import RunModel, run_time

MAX_SUMMARY = 14
MAX_NOTES = 2
MAX_STEPS_BEFORE = 12
"""The protocol steps that are shown before the one that broke a rule."""
MAX_STEPS_AFTER = 6
REPLAYS_S = 3 * HANG_S
REPLAYS_SHARE = 0.7
"""Under a deadline, the rest of the time is kept for explaining from the record."""


def explain_paxos(
    plan: Plan, run: Path, symptom: Symptom | None, scratch: Path, progress: Callable[[str], None]
) -> Explanation:
    """Raises UserError if the run did not fail."""
    results = read_results(run)
    violation = (symptom and violation_with(symptom, results, run)) or leading_in(results, run)
    if violation is None:
        raise UserError(f"{run} broke no rule, so there is nothing to explain")
    progress("reading the trace")
    model = load(run)
    digest = read_environment(run).get("digest")
    notes: list[str] = []
    replayed = None
    if not is_about_calls(violation):
        replayed = _try_replay(plan, violation, model.started_ns if digest else 0, progress, notes)
    if replayed is not None and replayed.digest == digest and replayed.cause is not None:
        account = _from_replay(plan, model, violation, replayed, notes)
    else:
        account = _from_record(model, violation, notes)
        if replayed is not None:
            _add_other_run(account, replayed, digest, notes)
    summary = account.summary[:MAX_SUMMARY]
    room = MAX_LINES - 1 - len(summary) - MAX_NOTES
    events = _within(sorted(account.events, key=_order), room)
    return Explanation(
        headline=violation.sentence,
        rule=violation.rule,
        summary=tuple(summary),
        events=tuple(map(with_file_names, events)),
        notes=tuple(notes[-MAX_NOTES:]),
        exact=True,
        replays=replayed.replays if replayed else 0,
        nodes=model.agents,
        sources=excerpts(events),
    )


def _try_replay(
    plan: Plan, violation: Violation, zero_ns: int, progress: Callable[[str], None], notes: list[str]
) -> Replayed | None:
    limit_s = max(1.0, min(REPLAYS_S, seconds_left() * REPLAYS_SHARE))
    try:
        with time_limit(limit_s):
            return replay_failure(plan, violation, zero_ns, progress)
    except Hang:
        why = f"it took over {limit_s:.0f} s."
    except UserError as error:
        why = str(error)
    notes.append(f"This comes from the record alone. The plan could not be replayed in the simulator: {why}")
    return None


def _from_replay(plan: Plan, model: RunModel, violation: Violation, replayed: Replayed, notes: list[str]) -> Account:
    """The replay's account of the cause, between the recorded steps before it and those that led on to the violation."""
    cause = replayed.cause
    assert cause is not None
    assert replayed.journal is not None
    account = Account(list(replayed.account.summary), list(replayed.account.events))
    is_earlier = cause.time_ns < violation.time_ns and not is_stall(cause)
    if cause.rule != violation.rule or is_earlier:
        account.summary.insert(0, f"The first violation is of {cause.rule}: {cause.sentence.rstrip('.')}.")
    cause_ns = max((event.time_ns for event in account.events), default=run_time(model, cause.time_ns))
    if is_stall(cause):
        account.events[:0] = recorded_faults(model, cause_ns)
        account.summary += who_is_stuck(model, replayed.until_ns - model.started_ns)
        for lost in replayed.account.lost[-1:]:
            account.summary += what_lost_it(model, plan, lost)
        return account
    stack_of = _stacks_before(replayed.account.step, replayed.journal, model.started_ns)
    context = recorded_steps(model, cause, stack_of)
    if violation.slot is not None and cause.slot in (None, violation.slot):
        of_violation = recorded_steps(model, violation, stack_of)
        if any(event.is_key for event in of_violation.events):
            context = of_violation
    account.events, steps = _without_duplicates(account.events, context.events)
    earlier = [event for event in steps if event.time_ns < cause_ns or (event.time_ns == cause_ns and event.stack[1:])]
    later = [event for event in steps if event.time_ns > cause_ns]
    before = last_steps(earlier, context.decisive, MAX_STEPS_BEFORE)
    has_consequence = any(event.is_key for event in later)
    after = leading_to_broken_rule(later, context.decisive, MAX_STEPS_AFTER) if has_consequence else []
    _note_left_out(len(steps) - len(before) - len(after), notes)
    before = [replace(event, stack=event.stack[:1]) for event in before]  # their callers would bury the cause
    return Account([*account.summary, *context.summary], [*before, *account.events, *after])


def _without_duplicates(replayed: list[Event], recorded: list[Event]) -> tuple[list[Event], list[Event]]:
    """Both may have the step that broke the rule. The recorded one is kept if it says which rule of Paxos that is."""
    identity = attrgetter("time_ns", "node", "stack")
    teaching = {identity(event): event for event in recorded if event.is_key}
    known = set(map(identity, replayed))
    merged = [teaching.get(identity(event), event) for event in replayed]
    return merged, [event for event in recorded if identity(event) not in known]


def _stacks_before(step: Action | None, journal: Journal, zero_ns: int) -> StackOf:
    """The steps up to this one get their stacks. Later ones get only the line that traces them."""
    actions = [*journal.latest("trace", before=step), *([step] if step and step.kind == "trace" else [])]
    stacks = {
        (action.time_ns - zero_ns, journal.name(action.agent), action.subject.kind, action.subject.slot): action.stack
        for action in actions
    }
    return lambda one: stacks.get((one.time_ns, one.agent, one.event.kind, one.event.slot)) or traced_at(one)


def _from_record(model: RunModel, violation: Violation, notes: list[str]) -> Account:
    if is_about_calls(violation):
        return recorded_calls(model, violation)
    if is_stall(violation):
        account = recorded_stall(model, violation)
        account.events[:0] = recorded_faults(model, run_time(model, violation.time_ns))
        return account
    crash = recorded_crash(model, violation)
    context = recorded_steps(model, violation, traced_at)
    steps = leading_to_broken_rule(context.events, context.decisive, MAX_STEPS_BEFORE + MAX_STEPS_AFTER)
    _note_left_out(len(context.events) - len(steps), notes)
    answer = [] if any(step.is_key for step in steps) else wrong_answer(model, violation)
    cause = crash.summary or first_broken_step(model, violation, context.events)
    return Account([*cause, *context.summary, *violation.because], [*steps, *crash.events, *answer])


def _add_other_run(account: Account, replayed: Replayed, recorded_digest: str | None, notes: list[str]) -> None:
    """The simulator did not repeat the run. If the plan fails there too, that may still show the bug."""
    if recorded_digest == replayed.digest:
        notes.append("The events come from the record: only the checks of the record found this violation.")
        return
    why = "The code has changed since the run" if recorded_digest else "The run was in real time"
    source = f"{why}, so the events come from its trace, and their lines from today's source."
    if replayed.cause is None:
        notes.append(f"{source} In the simulator its plan passes.")
        return
    notes.append(f"{source} Sentences marked “Simulator” are about another run of its plan.")
    own = account.summary[: MAX_SUMMARY // 2]
    # That run has other nodes in each role, and other times. Only its source lines say something about this one.
    simulated = [f"The plan breaks {replayed.cause.rule}.", *replayed.account.about_code]
    account.summary = [*own, *(f"Simulator: {sentence}" for sentence in simulated)]


def _note_left_out(number: int, notes: list[str]) -> None:
    if number > 0:
        notes.append(f"The run's report has {count(number, 'further step')}.")


def _order(event: Event) -> tuple[int, bool]:
    """A message arrives before the steps that it causes."""
    return event.time_ns, event.sent_ns is None


def _within(events: list[Event], room: int) -> list[Event]:
    """Drop the earliest events that are not key events."""
    droppable = [position for position, event in enumerate(events) if not event.is_key]
    dropped = set(droppable[: max(0, len(events) - room)])
    return [event for position, event in enumerate(events) if position not in dropped]
