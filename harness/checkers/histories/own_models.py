"""Reads a history file for a user's own model, which gets the operations as they are written.

The file is read twice: literally, and with the conventions of the bundled models. The second reading supplies what the
notation means, such as keys inside values, and whatever the model expects in that form (``own.readings``).
"""

import re
from collections import Counter
from collections.abc import Container
from typing import Any

from msgspec.structs import replace

from harness.checkers.histories.events import LITERAL, AmbiguousField, FormatError, FunctionNames, is_literal
from harness.checkers.histories.fields import normalize_name
from harness.checkers.histories.outcomes import DATA, is_flag, outcome_of
from harness.checkers.histories.pairing import LOCKS, NAMED_LOCKS
from harness.checkers.histories.reader import Stream
from harness.checkers.histories.status_fields import STATUS_FUNCTIONS
from harness.checkers.histories.unknown_fields import WRITES
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, freeze, show_value
from harness.checkers.linearizability.own.readings import Expectations
from harness.checkers.linearizability.own.usage import Usage
from harness.checkers.linearizability.sequential import RECORDED, Model

_NO_ANSWER = frozenset(
    {"timeout", "timedout", "deadlineexceeded", "error", "err", "unavailable", "disconnected", "noresponse", "noanswer"}
)
"""Results that report on the request, unless the model knows them. Others, such as "failed", may well be data."""
_OUTDATED = re.compile("^not used:|^an operation that did not succeed|the completion's value is used$")
"""Notes that do not apply to the literal reading. This selects only what is printed."""
MAX_CHANGES_NOTED = 8


class OwnReading:
    """Raises FormatError."""

    def __init__(self, stream: Stream, model: Model, *, merges_synonyms: bool = False) -> None:
        self._is_recorded = model.convention == RECORDED
        self._merges_synonyms = merges_synonyms
        self.synonyms: dict[str, str] = {}
        """Names that the file uses beside their standard ones. The model may take them for other operations."""
        self._user_names = FunctionNames(stream.given.names).own
        self._canonical = FunctionNames()
        self.doubtful_words: set[str] = set()
        """Set by ``history``: the results that could be either data or a status."""
        self._base, literal, refusal = _read_both(stream)
        self._notes = [note.replace(LITERAL, "") for note in self._base.notes]
        self._conventional = {op.index: op for op in (*self._base.ops, *self._base.failed)}
        self._failed = {op.index for op in self._base.failed}
        self._unanswered = {op.index for op in literal.failed} | {op.index for op in literal.ops if op.pending}
        every = sorted([*literal.ops, *literal.failed], key=lambda op: (op.call, op.index))
        every = [replace(op, f=op.f.removeprefix(LITERAL)) for op in every]
        standard = {op.index: replace(self._conventional[op.index], f=self._canonical[op.f]) for op in every}
        self._usage = Usage(model, every, standard)
        written = dict.fromkeys(op.f for op in every)
        self._names = {f: self._name(f, written) for f in written}
        self._literal = list(map(self._request, every))
        answered = [op for op in self._literal if op.index not in self._unanswered]
        self._expected = Expectations(model, answered, self._conventional, self._usage)
        self._known_words: dict[tuple[str, str], bool] = {}
        if refusal and not self._is_recorded and any(map(self._is_unread_status, answered)):
            raise refusal

    def history(self, *, doubtful_as_data: bool = True) -> History:
        history = replace(self._base, ops=[], failed=[], notes=list(self._notes))
        changes: Counter[str] = Counter()
        for literal in self._literal:
            op, has_failed = self._reply(literal, doubtful_as_data)
            if has_failed:
                history.failed.append(op)
            else:
                history.ops.append(op)
            if literal.index not in self._unanswered and (has_failed or op.pending):
                meaning = "did not happen" if has_failed else "may have happened"
                changes[f"{op.f} with the result {show_value(literal.result)} counts as one that {meaning}"] += 1
        for change, count in changes.most_common(MAX_CHANGES_NOTED):
            history.notes.append(f"each {change} ({count} in all); to pass a word to the model: --names WORD={DATA}")
        return history

    @property
    def model_knows_words(self) -> bool:
        return all(is_known for (_, word), is_known in self._known_words.items() if word in self.doubtful_words)

    def _name(self, written: str, all_written: Container[str]) -> str:
        name = self._usage.name_for(written, self._canonical[written])
        if name == written or self._is_recorded:
            return written
        if name in all_written and written in self._usage.accepted_names and not self._merges_synonyms:
            self.synonyms[written] = name
            return written
        self._notes.append(f"{written} is passed to the model as {name}, the name that it knows")
        return name

    def _request(self, literal: Op) -> Op:
        """The operation with the name, key and argument that the model gets."""
        other = self._conventional[literal.index]
        op = replace(literal, f=self._names[literal.f])
        if other.f in LOCKS and other.value != op.value:
            expects_lock_as_key = op.f == other.f and self._usage.uses_keys and not self._is_recorded
            if not expects_lock_as_key:
                self._notes = [note for note in self._notes if note != NAMED_LOCKS]
                return op
        has_lost_argument = other.value is None and other.key == op.key
        is_used_whole = literal.f in self._usage.needs_whole_argument or self._usage.uses_field(op.value)
        if self._is_recorded or has_lost_argument or is_used_whole or _takes_result_as_argument(op, other):
            return replace(op, key=other.key)
        return replace(op, key=other.key, value=other.value)

    def _reply(self, literal: Op, doubtful_as_data: bool) -> tuple[Op, bool]:
        """The operation with its result, and whether it did not happen."""
        if self._is_recorded:
            return self._recorded_reply(literal)
        other = self._conventional[literal.index]
        conventional = replace(literal, result=other.result, ret=other.ret)
        if self._is_corrected_write(literal, other):
            return replace(conventional, value=other.value), False
        has_failed = literal.index in self._failed
        is_read = literal.f in self._expected.literal_functions
        has_succeeded = not has_failed and not other.pending
        is_echo = has_succeeded and literal.result == literal.value
        if literal.index in self._unanswered or literal.result is None or is_echo:
            return self._without_own_result(literal, conventional, is_read), has_failed
        if self._is_declared_data(literal.result):
            return literal, False
        word = literal.result if isinstance(literal.result, str) else ""
        status = outcome_of(word, self._user_names) if not word.isdecimal() else None
        is_interpreted = other.result != word or is_literal(other.f)
        if status in ("fail", "info") and is_interpreted:
            if self._is_doubtful(literal.f, word) and doubtful_as_data:
                self.doubtful_words.add(word)
                return literal, False
            if has_failed or (status == "fail" and not other.pending):
                return replace(literal, result=UNKNOWN), True
            return replace(literal, result=UNKNOWN, ret=NEVER), False
        is_ignored_status = not has_succeeded and (not is_read or self._is_foreign_structure(literal))
        if status == "missing" or is_ignored_status or literal.f in self._expected.conventional_functions:
            return conventional, has_failed
        return literal, False

    def _recorded_reply(self, literal: Op) -> tuple[Op, bool]:
        """Every result is data, unless ``--names`` makes it a status."""
        if literal.index in self._unanswered:
            return literal, not literal.pending
        meaning = self._user_names.get(str(literal.result).removeprefix(":"))
        if meaning == "fail":
            return replace(literal, result=UNKNOWN), True
        if meaning == "info":
            return replace(literal, result=UNKNOWN, ret=NEVER), False
        return literal, False

    def _is_corrected_write(self, literal: Op, other: Op) -> bool:
        """Whether Jepsen's rule applies, that the value in a write's completion is the one that was written."""
        is_corrected = literal.value != other.value == literal.result and type(literal.value) is type(other.value)
        return is_corrected and literal.f == other.f and literal.f in self._expected.ignored_functions

    def _without_own_result(self, literal: Op, conventional: Op, is_read: bool) -> Op:
        """For an operation whose result is absent or repeats its argument. Other fields may give the outcome."""
        if not is_read or conventional.result is UNKNOWN:
            return conventional
        if self._conventional[literal.index].f == "cas":
            if not isinstance(literal.value, tuple):  # only its name is that of a compare-and-set
                return literal
            swapped, _ = conventional.result
            return replace(conventional, result=freeze(swapped))
        has_result = literal.index not in self._unanswered and literal.result is not None
        return literal if has_result else conventional

    def _is_foreign_structure(self, op: Op) -> bool:
        """Whether the result is a list or a map, such as ``{"error": "timeout"}``, that means nothing to the model."""
        if not isinstance(op.result, tuple) or self._usage.uses_field(op.result):
            return False
        return self._usage.words.isdisjoint(op.result) and not self._expected.knows(op.f, op.result)

    def _is_declared_data(self, result: Any) -> bool:
        meaning = self._user_names.get(str(result).removeprefix(":"))
        return meaning == DATA if meaning else result in self._usage.words

    def _is_doubtful(self, f: str, word: str) -> bool:
        if word.removeprefix(":") in self._user_names or f in self._expected.ignored_functions:
            return False
        self._known_words[f, word] = self._expected.knows(f, word)
        return self._known_words[f, word] or normalize_name(word) not in _NO_ANSWER

    def _is_unread_status(self, op: Op) -> bool:
        """Whether the result may report a failure that neither the reader nor the model would notice."""
        if op.result in (None, op.value) or self._is_declared_data(op.result) or outcome_of(op.result, {}) == "ok":
            return False
        return op.f in self._expected.ignored_functions and self._canonical[op.f] in STATUS_FUNCTIONS


def _takes_result_as_argument(literal: Op, conventional: Op) -> bool:
    """In Jepsen, a write's completion may fill in its value. Anything else in a completion is a result."""
    if conventional.value != literal.result:
        return False
    if literal.value is None:
        return conventional.f not in WRITES or is_flag(literal.result)
    return not (isinstance(literal.value, tuple) and None in literal.value)


def _read_both(stream: Stream) -> tuple[History, History, FormatError | None]:
    """The conventional reading, the literal one, and why there is no conventional one. Each can replace the other."""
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
        return literal, literal, refusal
    literal_stream.key_in_value = stream.key_in_value
    literal_stream.general_reader = stream.general_reader
    try:
        literal = literal_stream.history()
    except FormatError as error:
        why = str(error).replace(LITERAL, "")
        conventional.notes.append(f"the model gets the names and results of the bundled models, because of {why}")
        return conventional, conventional, None
    # Notes on fields and outcomes describe what the literal reading has left out; ``history`` adds the rest.
    conventional.notes = [note for note in conventional.notes if note in literal.notes or not _OUTDATED.search(note)]
    return conventional, literal, None
