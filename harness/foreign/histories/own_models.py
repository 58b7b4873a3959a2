"""Reads a history file for a user's own model, which gets the operations as they are written.

The file is read twice: literally, and with the conventions of the bundled models. The second reading supplies what the
notation means, such as keys inside values, and which results could report a failure of the request.
"""

import re

from msgspec.structs import replace

from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op
from harness.checkers.linearizability.sequential import BUNDLED
from harness.foreign.histories.events import LITERAL, AmbiguousField, FormatError, FunctionNames
from harness.foreign.histories.outcomes import outcome_of
from harness.foreign.histories.pairing import LOCKS, NAMED_LOCKS
from harness.foreign.histories.reader import Stream

_OUTDATED = re.compile("^not used:|^an operation that did not succeed|the completion's value is used$")
"""Notes that do not apply to the literal reading. This selects only what is printed."""


class OwnReading:
    """Raises FormatError."""

    def __init__(self, stream: Stream) -> None:
        self._user_names = FunctionNames(stream.given.names).own
        self._base, literal = _read_both(stream)
        self._notes = [note.replace(LITERAL, "") for note in self._base.notes]
        self._conventional = {op.index: op for op in (*self._base.ops, *self._base.failed)}
        self._conventional_failures = {op.index for op in self._base.failed}
        self._failures = {op.index for op in literal.failed}
        every = sorted([*literal.ops, *literal.failed], key=lambda op: (op.call, op.index))
        self._ops = list(map(self._with_key, every))
        self.doubtful = [op for op in self._ops if self._possible_status(op)]
        """The operations whose result could be either an answer or the status of the request."""
        self._note_other_names()

    def history(self, *, doubtful_as_data: bool = True) -> History:
        history = replace(self._base, ops=[], failed=[], notes=list(self._notes))
        for op in self._ops:
            status = self._declared_meaning(op)
            if not doubtful_as_data:
                status = status or self._possible_status(op)
            if op.index in self._failures:
                history.failed.append(op)
            elif status == "fail":
                history.failed.append(replace(op, result=UNKNOWN))
            elif status == "info":
                history.ops.append(replace(op, result=UNKNOWN, ret=NEVER))
            else:
                history.ops.append(op)
        return history

    def _with_key(self, literal: Op) -> Op:
        other = self._conventional[literal.index]
        op = replace(literal, f=literal.f.removeprefix(LITERAL))
        if other.f in LOCKS and other.value != op.value:  # the bundled models take its argument for the lock's name
            self._notes = [note for note in self._notes if note != NAMED_LOCKS]
            return op
        return replace(op, key=other.key)

    def _declared_meaning(self, op: Op) -> str:
        """What ``--names`` says of the result."""
        return self._user_names.get(str(op.result).removeprefix(":"), "")

    def _possible_status(self, op: Op) -> str:
        """The status that the result, a word or a structure, reads like: "fail", "info" or none."""
        if op.pending or op.index in self._failures or op.result == op.value or self._declared_meaning(op):
            return ""
        if isinstance(op.result, str) and not op.result.isdecimal():
            status = outcome_of(op.result, {})
            return status if status in ("fail", "info") else ""
        if not isinstance(op.result, tuple):
            return ""
        if op.index in self._conventional_failures:
            return "fail"
        return "info" if self._conventional[op.index].pending else ""

    def _note_other_names(self) -> None:
        standard = FunctionNames()
        written = next((op.f for op in self._ops if standard[op.f] != op.f), None)
        if written:
            advice = f'to get it as {standard[written]}, set convention = "{BUNDLED}"'
            self._notes.append(f"the model gets {written} under that name; {advice}")


def _read_both(stream: Stream) -> tuple[History, History]:
    """The conventional reading and the literal one. Each can replace the other."""
    literal_stream = Stream(stream.stored, stream.given._replace(literal=True))
    try:
        conventional = stream.history()
    except FormatError as refusal:
        try:
            literal = literal_stream.history()
        except FormatError:
            raise refusal from None
        if isinstance(refusal, AmbiguousField) and refusal.field in literal_stream.task.unused_fields:
            raise  # the model would not see that field either
        return literal, literal
    literal_stream.key_in_value = stream.key_in_value
    literal_stream.general_reader = stream.general_reader
    try:
        literal = literal_stream.history()
    except FormatError as error:
        why = str(error).replace(LITERAL, "")
        conventional.notes.append(f"the model gets the names and results of the bundled models, because of {why}")
        return conventional, conventional
    # Notes on fields and outcomes describe what the literal reading has left out.
    conventional.notes = [note for note in conventional.notes if note in literal.notes or not _OUTDATED.search(note)]
    return conventional, literal
