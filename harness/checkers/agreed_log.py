"""The log that the learners of the built-in Paxos agreed on: merged, split into commands, and replayed on a model.

A client's retry can put one command into several slots. Each learner therefore keeps a *session table* with the highest
``seq`` that it has executed for each client, and skips any command that is not above it.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from harness.checkers.agreement import LearnedValues
from harness.checkers.calls import Call, OperationName
from harness.checkers.model import KNOWN, KeyValueModel, Outcome, shown
from harness.record.agent_events import AgentEvents, in_time_order
from harness.record.rows import AgentEvent, Ballot, Command, client_name

Value = tuple[Command, ...]
Learner = tuple[str, int]
"""(agent name, incarnation)"""
NOT_APPLIED = "past it"
"""The skip reason of a command that the session table would skip, in a slot that no learner applied."""
LEARNING_KINDS = ("chosen", "applied")
"""The kinds of event that show which value a learner has for a slot."""
_NOTHING_SKIPPED: Mapping[int, str] = {}


class Chosen(msgspec.Struct, frozen=True, gc=False):
    """The value chosen for a slot, and the first learner that learned it."""

    value: Value
    learner: Learner
    time_ns: int
    ballot: Ballot | None


class Entry(msgspec.Struct, frozen=True, gc=False):
    """A command at its position in the agreed log, with everything that is known about it."""

    slot: int
    place: int
    """The command's position within the slot's value."""
    command: Command
    operation: OperationName
    chosen: Chosen
    call: Call | None
    """The client operation that sent the command, or None if no client requested it."""
    applied: tuple[Learner, AgentEvent] | None
    """The first learner that applied the slot, with its ``applied`` row. None if no learner applied it."""
    skip: str | None
    """Why that learner's client-session table skipped the command (as a duplicate, say). None if it was executed."""


class Replay(msgspec.Struct, frozen=True):
    """The results of replaying the agreed log on the model."""

    outcomes: list[Outcome | None]
    """The result that each of ``Case.executions`` must give; None for a command that is not a client's operation."""
    local: dict[int, Any]
    """The expected result of each local read, by call index.

    It is the key's value after the slot that the read's reply names.
    """
    again: dict[int, list[Outcome]] = {}
    """For each retried read, by call index: its results at the other log positions where it was chosen."""


def learned_slots(
    files: Iterable[tuple[Learner, AgentEvents]],
) -> LearnedValues[int, tuple[Learner, AgentEvent] | None]:
    """Compare the values of all ``chosen`` and ``applied`` rows. They are encoded, so that 1 differs from True.

    A slot's first value has no evidence, which would take more memory than all else.
    """
    encode = msgspec.msgpack.Encoder().encode
    learned: LearnedValues[int, tuple[Learner, AgentEvent] | None] = LearnedValues()
    for evidence in in_time_order(files, LEARNING_KINDS):
        (name, _), row = evidence
        if row.value is not None:
            learned.add(name, row.slot, encode(row.value), evidence if row.slot in learned.first else None)
    return learned


def merge(decided: Mapping[Learner, AgentEvents]) -> dict[int, Chosen]:
    """Slot -> the value that was learned first, in slot order."""
    log: dict[int, Chosen] = {}
    for learner, rows in decided.items():
        for row in rows.of_kinds(*LEARNING_KINDS):
            if row.value is None:
                continue
            known = log.get(row.slot)
            if known is None or row.time_ns < known.time_ns:
                log[row.slot] = Chosen(row.value, learner, row.time_ns, row.ballot)
    return {slot: log[slot] for slot in sorted(log)}


def distinct_outcomes(decided: Mapping[Learner, AgentEvents]) -> dict[int, list[tuple[Learner, AgentEvent]]]:
    """Slot -> its first ``applied`` row, and those with another outcome. The first lacks its value, which the log has."""
    applied: dict[int, list[tuple[Learner, AgentEvent]]] = {}
    for learner, rows in decided.items():
        for row in rows.of_kinds("applied"):
            if row.slot not in applied:
                applied[row.slot] = [(learner, AgentEvent(row.time_ns, "applied", slot=row.slot, extra=row.extra))]
            elif row.extra != applied[row.slot][0][1].extra:
                applied[row.slot].append((learner, row))
    return applied


def entries_of(
    call_of: Mapping[OperationName, Call],
    applied_rows: Mapping[int, list[tuple[Learner, AgentEvent]]],
    log: Mapping[int, Chosen],
) -> list[Entry]:
    """The log's commands, in order. The first learner that applied a slot reports which ones it skipped."""
    entries: list[Entry] = []
    for slot, chosen in log.items():
        applied = None
        skips = _NOTHING_SKIPPED
        if slot in applied_rows:
            applied = applied_rows[slot][0]
            _, row = applied
            skips = skipped(row)
        for position, command in enumerate(chosen.value):
            operation = (command.client, command.seq)
            skip = skips.get(position) if skips else None
            entries.append(Entry(slot, position, command, operation, chosen, call_of.get(operation), applied, skip))
    if log.keys() <= applied_rows.keys():
        return entries
    return _with_inferred_skips(entries)


def _with_inferred_skips(entries: list[Entry]) -> list[Entry]:
    """Rebuild the session table for the slots that no learner applied, as happens at the very end of a run."""
    highest_seq: dict[int, int] = {}
    inferred = []
    for entry in entries:
        if entry.skip is None:
            client, seq = entry.operation
            if client not in highest_seq or seq > highest_seq[client]:
                highest_seq[client] = seq
            elif entry.applied is None:
                entry = msgspec.structs.replace(entry, skip=NOT_APPLIED)
        inferred.append(entry)
    return inferred


def skipped(row: AgentEvent) -> Mapping[int, str]:
    """Position in the slot's value -> reason, for each command that an ``applied`` row reports as skipped."""
    skips = row.extra[1] if row.extra else None  # of [outcomes, skips]
    if not skips:
        return _NOTHING_SKIPPED
    return {int(position): str(reason) for position, reason in skips}


def replay_on_model(local_reads: Sequence[Call], entries: Sequence[Entry]) -> Replay:
    """Execute the entries, and answer each local read after the slot that its reply names in ``seen``.

    A retried read is executed again although it is a duplicate, because sessions do not keep the results of reads.
    """
    model = KeyValueModel()
    replay = Replay([], {})
    waiting = sorted(local_reads, key=lambda call: call.seen, reverse=True)  # the lowest slot is last
    for entry in entries:
        is_retried_read = entry.skip == "duplicate" and entry.command.f == "read" and entry.call is not None
        if entry.skip is not None and not is_retried_read:
            continue
        while waiting and waiting[-1].seen < entry.slot:
            read = waiting.pop()
            replay.local[read.index] = model.state.get(read.key)
        command = entry.command
        known = command.f in KNOWN
        outcome = model.step(command.f, command.key, command.value, command.expected) if known else None
        if not is_retried_read:
            replay.outcomes.append(outcome)
        elif entry.call is not None and outcome is not None:
            replay.again.setdefault(entry.call.index, []).append(outcome)
    replay.local.update((read.index, model.state.get(read.key)) for read in waiting)
    return replay


def brief(value: Any) -> str:
    """A slot's value in a few words: its commands, or a no-op."""
    if value is None:
        return "nothing"
    if not value:
        return "a no-op"
    words = [_command(item) for item in value[:2]]
    more = f" and {len(value) - 2} more" if len(value) > 2 else ""
    return ", ".join(words) + more


def _command(command: Any) -> str:
    """Format a command, recorded or live, which has the fields (process, seq, session, f, key, value, expected)."""
    parts = msgspec.to_builtins(command)
    if not isinstance(parts, (list, tuple)) or len(parts) < 6:
        return repr(command)
    process, seq, _, f, key, value = parts[:6]
    what = "" if value is None else f" {shown(value)}"
    request = f"{f} {key}" if key else f
    return f"{request}{what} (client {client_name(process)}, operation {seq})"
