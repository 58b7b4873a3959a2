"""The calls of a failed run, as the material for a script."""

import math
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

from harness.failures.reproducing.runner import Attempt
from harness.record import rewrites
from harness.record.results import Violation, read_results
from harness.record.rows import NO_CONNECTION, Operation, RecordedRun
from harness.workloads.specified.calls import is_call, operation_name
from harness.workloads.specified.values import error_of

FINAL_READS_NOTE = "last_questions"


@dataclass(frozen=True)
class RecordedCall:
    """Times count from the start of the load."""

    id: tuple[int, int]
    """The call's process and sequence number."""
    operation: str
    arguments: dict[str, Any] = field(compare=False)
    key: str
    node: int
    start_ns: int
    end_ns: int
    outcome: str
    """``ok``, ``fail`` or ``info``."""
    result: Any = field(compare=False)
    error: str
    is_final: bool

    @property
    def process(self) -> int:
        return self.id[0]

    @property
    def was_sent(self) -> bool:
        return not self.error.startswith(NO_CONNECTION)

    @property
    def was_declined(self) -> bool:
        """Whether its answer suggests that it has changed nothing."""
        return self.result is False or bool(error_of(self.result))

    def is_in_flight(self, time_ns: int) -> bool:
        return self.start_ns <= time_ns <= self.end_ns


@dataclass(frozen=True)
class Transcript:
    calls: tuple[RecordedCall, ...]
    """In the order in which they began."""
    violation: Violation | None

    @cached_property
    def proof(self) -> list[RecordedCall]:
        """The calls that the violation cites, the one with the wrong result first."""
        cited = self.violation.operations if self.violation else ()
        by_id = {call.id: call for call in self.calls}
        found = (by_id.get((one.get("process", 0), one.get("seq", 0))) for one in cited)
        return [call for call in found if call is not None]


def read_transcript(attempt: Attempt) -> Transcript:
    """``attempt`` has a record, and was reduced to one failure."""
    directory = Path(attempt.directory)
    results = read_results(directory)
    record = RecordedRun(directory)
    # A script ends with its final reads.
    until_ns = next((row.time_ns for row in record.faults() if row.kind == rewrites.BEGIN), math.inf)
    history = [row for row in record.history() if is_call(row.f) and row.time_ns < until_ns]
    end_ns = history[-1].time_ns if history else 0
    final_ns = next((row.time_ns for row in record.faults() if row.kind == FINAL_READS_NOTE), end_ns + 1)
    completions = {(row.process, row.seq): row for row in history if row.type != "invoke"}

    def call_of(invoked: Operation) -> RecordedCall:
        unanswered = Operation("info", end_ns, invoked.process, invoked.seq, invoked.f, invoked.key)
        ended = completions.get((invoked.process, invoked.seq), unanswered)
        return RecordedCall(
            id=(invoked.process, invoked.seq),
            operation=operation_name(invoked.f),
            arguments=invoked.value or {},
            key=invoked.key,
            node=invoked.node,
            start_ns=invoked.time_ns - results.started_ns,
            end_ns=ended.time_ns - results.started_ns,
            outcome=ended.type,
            result=ended.value if ended.type == "ok" else None,
            error=ended.error or "",
            is_final=invoked.time_ns >= final_ns,
        )

    violation = next((one for one in results.violations if one.sentence == attempt.sentence), None)
    return Transcript(tuple(call_of(row) for row in history if row.type == "invoke"), violation)
