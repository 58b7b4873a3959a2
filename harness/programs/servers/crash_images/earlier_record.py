"""The record of a run up to one of its images. The usual checkers then judge the test, with their usual excuses."""

import math
import re
from collections.abc import Iterator
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.programs.clients.resuming import EARLIER_HISTORY
from harness.programs.servers.crash_images.plans import RECENT_CHANGES, Moment
from harness.programs.virtual.crash_images import Situation
from harness.record.availability import READS
from harness.record.log_format import STAMP
from harness.record.pattern_search import first_match
from harness.record.printed_text import decoded, searchable
from harness.record.redaction.masking import PLACEHOLDER
from harness.record.rows import NO_NODE, FaultEvent, Operation, RecordedRun, RowWriter
from harness.systems.loading import declared
from harness.text.ansi import without_ansi
from harness.workloads.catalogue import find_workload
from harness.workloads.extras import PREFIX, SIDE_LOADS
from harness.workloads.register import Registers, is_trial_key
from nemesis.faults.verify import VERIFY
from nemesis.plan import SECOND, members

SAMPLED_READS = 36
"""A test reads the registers that changed last, and this many others, divided among the nodes."""
VALUES_PER_ROW = 8
_SET_UP_NOTES = (declared.NOTE, declared.QUORUM_NOTE, "workload", "load")


class Record(msgspec.Struct, frozen=True):
    """What the tests of a run's images need of its record. Side loads are left out, since their clients hold state."""

    workload: str
    started_ns: int
    history: list[Operation]
    faults: list[FaultEvent]
    logs: dict[str, list[tuple[int, bytes]]]
    """For each file: the lines that the system's invariants read, each with its time since the start of the load."""
    setup_state: bytes
    serial: int
    """It is above the number of any value, key or client of the run."""


def read_record(directory: Path, setup_state: bytes, earlier_serial: int = 0) -> Record | None:
    """None if the load has not begun."""
    run = RecordedRun(directory)
    faults = [row for row in run.faults() if row.kind in _SET_UP_NOTES or (row.is_planned and row.kind != VERIFY)]
    notes = {row.kind: row.evidence for row in faults if not row.is_planned}
    if "load" not in notes:
        return None
    workload = notes["workload"]
    side_loads = workload.pop("side_loads", {})
    workload["name"] = _without_side_loads(workload["name"]) if side_loads else workload["name"]
    history = run.history()
    serial = earlier_serial + VALUES_PER_ROW * len(history)
    history = [row for row in history if row.key not in side_loads and not is_trial_key(row.key)]
    checks = msgspec.convert(notes[declared.NOTE], declared.Declared)
    patterns = [*checks.agreement.values(), *checks.never_decreases.values()]
    logs = {path.name: list(_matching_lines(path, patterns)) for path in directory.glob("logs/*.*.log") if patterns}
    return Record(workload["name"], notes["load"]["began_ns"], history, faults, logs, setup_state, serial)


def _without_side_loads(workload: str) -> str:
    name, _, options = workload.partition("@")
    kept = [option for option in options.split(",") if option.removeprefix(PREFIX) not in SIDE_LOADS]
    return f"{name}@{','.join(kept)}" if kept else name


def _matching_lines(log: Path, patterns: list[str]) -> Iterator[tuple[int, bytes]]:
    """A masked line is left out, because it would differ from the same line when a test prints it."""
    compiled = [re.compile(pattern) for pattern in patterns]
    with log.open("rb") as file:
        for data in file:
            line = without_ansi(decoded(data))
            stamp = STAMP.match(line)
            if stamp is None or PLACEHOLDER.search(line):
                continue
            if any(first_match(pattern, searchable(line[stamp.end() :])) for pattern in compiled):
                yield round(float(stamp[1]) * SECOND), data


def write_past(record: Record, situation: Situation, moment: Moment, directory: Path) -> None:
    history = history_until(record.history, situation, [name for name, _ in members(moment.plan.cluster)])
    if issubclass(find_workload(record.workload), Registers):
        history = _sample_of_keys(history, max(1, SAMPLED_READS // moment.plan.cluster.nodes))
    faults = list(_faults_until(record.faults, situation.time_ns, moment))
    for name, rows in ((EARLIER_HISTORY, history), ("faults/before-crash.rows", faults)):
        writer = RowWriter(directory / name)
        writer.write(rows)
        writer.close()
    (directory / "logs").mkdir()
    for name, lines in record.logs.items():
        if text := b"".join(line for time_ns, line in lines if time_ns < moment.time_ns):
            (directory / "logs" / name).write_bytes(text)


def history_until(history: list[Operation], situation: Situation, nodes: list[str]) -> list[Operation]:
    """The operations in flight get an unknown outcome, except for the one whose reply has just been sent.

    That message may also be a header, or the event of a watch. So an answer counts only if no later one can have caused it.
    """
    crash_ns = situation.time_ns
    past = [row for row in history if row.time_ns <= crash_ns]
    latest = {row.process: row for row in past}
    in_flight = {(row.process, row.seq): row for row in latest.values() if row.type == "invoke"}
    if situation.reply_ns:
        senders = (nodes.index(situation.node), NO_NODE)
        until_ns = situation.next_reply_ns or math.inf
        answers = (row for row in history if situation.reply_ns <= row.time_ns < until_ns and row.node in senders)
        if answer := next((row for row in answers if (row.process, row.seq) in in_flight), None):
            del in_flight[answer.process, answer.seq]
            past.append(replace(answer, time_ns=crash_ns))
    unknown = (replace(row, type="info", time_ns=crash_ns, intended_ns=0, error="crash") for row in in_flight.values())
    return [*past, *unknown]


def _sample_of_keys(history: list[Operation], older: int) -> list[Operation]:
    """Registers are independent, so the others can be left out. The sample begins with the oldest."""
    changed = [row.key for row in history if row.type == "invoke" and row.f not in READS]
    keys = list(dict.fromkeys(row.key for row in history))
    spread = (keys[position * len(keys) // older] for position in range(older) if keys)
    sample = {*changed[-RECENT_CHANGES:], *spread}
    return [row for row in history if row.key in sample]


def _faults_until(rows: list[FaultEvent], crash_ns: int, moment: Moment) -> Iterator[FaultEvent]:
    """The active faults end with the crash. Each row gets its fault's index in the new plan."""
    new_indexes = {old: new for new, old in enumerate(moment.kept)}
    for row in rows:
        if not row.is_planned:
            yield row
        elif row.fault in moment.active or (row.time_ns <= crash_ns and row.fault in new_indexes):
            yield replace(row, fault=new_indexes[row.fault], time_ns=min(row.time_ns, crash_ns))
