"""From a failed run to its explanation."""

import shutil
from collections.abc import Callable
from contextlib import suppress
from itertools import chain
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.backends.registry import recorded_backend
from harness.checkers.anomalies.causes import without_faults
from harness.errors import UserError
from harness.explaining import context, rare_events
from harness.explaining.clues import Clue, Clues, heaviest
from harness.explaining.contact import examine_contact
from harness.explaining.disks import examine_disks
from harness.explaining.evidence import Evidence
from harness.explaining.replayer import Replayer, is_exact
from harness.explaining.sources import find_sources
from harness.explaining.stacks import take_stacks
from harness.explaining.stuck import examine_outage
from harness.explaining.subject import Subject, subject_of
from harness.explaining.trail import follow_values
from harness.explaining.waiting import add_waiting
from harness.masking import Mask
from harness.plugins.registry import plugin_for
from harness.record.explanation import Explanation, write_explanation
from harness.record.observations import DISK_AT_START
from harness.record.store import read_environment
from harness.reproducing.backend_choice import deterministic_backend
from harness.reproducing.recorded_runner import RecordedRunner
from harness.reproducing.replay import changed_programs
from harness.runs.run_secrets import secrets_of_run
from harness.temporary import TemporaryDirectory
from nemesis.plan import Plan
from nemesis.reproducer import Symptom

MAX_LINES = 40
MAX_SUMMARY = 4
MAX_NOTES = 4
Progress = Callable[[str], None]


def explain_run(plan: Plan, run: Path, symptom: Symptom | None, scratch: Path, progress: Progress) -> Explanation:
    """Explain a failed run as its plug-in does, and save the result there if that is possible."""
    explanation: Explanation = plugin_for(plan).explain(plan, run, symptom, scratch, progress)
    if plan.system:  # the record may be older than what is known about its secrets
        mask = Mask(secrets_of_run(plan, run))
        explanation = msgspec.convert(mask.nested(msgspec.to_builtins(explanation)), Explanation)
    with suppress(OSError):
        write_explanation(run, explanation)
    return explanation


def explain_black_box(plan: Plan, run: Path, symptom: Symptom | None, scratch: Path, progress: Progress) -> Explanation:
    """Explain the failure of ``run`` that has the symptom, or else its leading one.

    Raises UserError if the run did not fail, and HarnessFault if a replay does.
    """
    recorded = subject_of(run, symptom) or subject_of(run)
    if recorded is None:
        raise UserError(f"{run} broke no rule, so there is nothing to explain")
    with TemporaryDirectory(scratch, ".explain-") as directory:
        replayer = Replayer(plan, deterministic_backend(plan), directory, progress)
        try:
            replay = replayer.observe(recorded.watch(), "observing messages and disks")
        except UserError as error:
            return _unobserved(recorded, replayer, f"It could not be replayed in virtual time: {error}")
        if is_exact(replay, recorded):
            return _observed(recorded, replay, run, replayer, [])
        return _explain_other_failure(recorded, run, replay, replayer)


def _explain_other_failure(recorded: Subject, run: Path, replay: Path, replayer: Replayer) -> Explanation:
    """The replay is not the recorded run. If it fails in the same way, its own failure is explained."""
    why = _why_different(replayer.plan, run, replay)
    own = subject_of(replay, recorded.symptom)
    if own is None:
        return _unobserved(recorded, replayer, f"{why}, and the replay in virtual time did not fail in this way.")
    again = replayer.observe(own.watch(), "observing the replay's own failure")
    if not is_exact(again, own):
        return _unobserved(recorded, replayer, f"{why}, and two replays differ from each other.")
    note = f"{why}. This explains a replay in virtual time that fails in the same way, not the recorded run."
    return _observed(own, again, run, replayer, [note])


def _why_different(plan: Plan, run: Path, replay: Path) -> str:
    backend = recorded_backend(plan, read_environment(run))
    if not backend.deterministic:
        return "The run was in real time"
    if changed := changed_programs(run, replay):
        return f"{changed[0]} has changed since the run"
    difference = RecordedRunner(backend.name).difference(run, replay).partition(". ")[0]
    return f"The replay has another digest than the run ({difference})"


def _unobserved(subject: Subject, replayer: Replayer, why: str) -> Explanation:
    """What the record alone shows."""
    clues = Clues(notes=[f"{why} These events come from the record alone."])
    context.add_proof(subject, clues)
    context.add_faults(subject, clues)
    rare_events.add_log_lines(subject, clues)
    return _assemble(subject, clues, _select(clues), replayer, exact=False)


def _observed(subject: Subject, replay: Path, run: Path, replayer: Replayer, notes: list[str]) -> Explanation:
    evidence = Evidence(replay, subject.zero_ns, subject.until_ns)
    if not subject.values and (endangered := evidence.endangered_words(subject.since_ns)):
        following = subject.following(endangered)
        if following.values:
            again = replayer.observe(following.watch(), "following the value that a disk error has hit")
            if is_exact(again, subject):
                subject = following
                replay = again
                evidence = Evidence(again, subject.zero_ns, subject.until_ns)
    clues = Clues(notes=list(notes))
    context.add_proof(subject, clues)
    context.add_faults(subject, clues)
    context.add_restarts(subject, evidence, clues)
    follow_values(subject, evidence, clues)
    examine_disks(subject, evidence, clues)
    examine_contact(subject, evidence, clues)
    examine_outage(subject, evidence, clues)
    rare_events.add_log_lines(subject, clues)
    rare_events.add_messages(subject, evidence, clues)
    if subject.is_crash and subject.nodes and len(evidence.starts(subject.nodes[0])) > 1:
        _keep_disk(subject.nodes[0], replay, run, clues)
    taken = take_stacks(subject, evidence, _select(clues), replay, replayer)
    add_waiting(subject, evidence, taken.stacks, clues)
    chosen = [taken.attach(clue) for clue in _select(clues)]
    clues.notes += dict.fromkeys(taken.problems)
    events = [clue.event for clue in chosen]
    sources = find_sources(replayer.plan, events, chain.from_iterable(taken.stacks.values()), clues.notes)
    return replace(_assemble(subject, clues, chosen, replayer, exact=not notes), sources=sources)


def _keep_disk(node: str, replay: Path, run: Path, clues: Clues) -> None:
    name = Path("data", f"{node}.at-failing-start")
    try:
        shutil.rmtree(run / name, ignore_errors=True)
        (run / name).parent.mkdir(exist_ok=True)
        shutil.move(replay / DISK_AT_START, run / name)
    except OSError as error:
        clues.notes.append(f"The disk that {node} started with could not be kept: {error.strerror}.")
    else:
        clues.notes.append(f"{name}/ in the run's directory has the disk that {node} found at its last start.")


def _select(clues: Clues) -> list[Clue]:
    headline_lines = 1
    other_lines = headline_lines + len(clues.summary[:MAX_SUMMARY]) + MAX_NOTES
    return heaviest(clues.lines, MAX_LINES - other_lines)


def _assemble(subject: Subject, clues: Clues, chosen: list[Clue], replayer: Replayer, *, exact: bool) -> Explanation:
    headline = without_faults(subject.violation.sentence)
    if subject.is_crash and subject.symptom.message and subject.symptom.place:
        headline += f" Its stack trace points to {subject.symptom.place}."
    return Explanation(
        headline=headline,
        rule=subject.violation.rule,
        summary=tuple(clues.summary[:MAX_SUMMARY]),
        events=tuple(clue.event for clue in chosen),
        notes=tuple(clues.notes[:MAX_NOTES]),
        exact=exact,
        replays=replayer.count,
        nodes=subject.run.nodes,
    )
