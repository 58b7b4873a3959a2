"""Finds the message and the place of a crash in a node's output.

A checker quotes the line that looks most like an error. That may be a *generic* line, such as "Aborting" or "exit
status 2", which a program prints for every bug. The message is then the last line before it that gives a reason.
"""

import itertools
import re
from collections.abc import Sequence
from functools import cached_property

from harness.failures.findings import python_tracebacks, stack_traces
from harness.failures.findings.error_lines import level_of, without_metadata
from harness.record.log_lines import LogLine, Logs
from harness.text.masking import masked
from nemesis.plan import MILLISECOND, SECOND

REASON_NS = SECOND
"""A reason is looked for this long before a generic line."""
LAST_WORDS_NS = 100 * MILLISECOND
CONTEXT_LINES = 300
QUOTED_CHARACTERS = 200
"""A violation quotes so much of the start of a line. Of a longer line it adds the end."""
ROUTINE_COUNT = 2
"""A line without a level is routine, and no reason, if the node has printed it this often before."""
CAUSED_BY = "Caused by: "

_STOP_WORD = re.compile(
    r"abort(ed|ing)?|exit(ed|ing|s)?|fatal|ftl|panic(ked|king)?|err|errors?|crit(ical)?|severe|emerg|fail(ed|ure|ing)?"
    r"|terminat(e|ed|ing)|shut(ting|down)?|stop(ped|ping)?|quit(ting)?|crash(ed|ing)?|halt(ed|ing)?|dying|died|giving"
    r"|bailing|(good)?bye|continue|unrecoverable|exception|assertion"
)
_FILLER_WORD = re.compile(
    r"an?|the|this|is|was|has|will|be|of|to|due|with|in|for|after|because|and|now|up|down|out|can|cannot|not|t|unable"
    r"|process|program|server|service|node|daemon|application|main|thread|status|code|signal|core|dumped|see|logs?|above"
    r"|previous|earlier|details|occurred|encountered|internal|unexpected(ly)?|abnormal(ly)?|immediately|complete|info"
    r"|warn(ing)?|uncaught|unhandled|please|report|bug|[a-z]"
)
_STOCK_LINE = re.compile(
    r"note: (run with `RUST_BACKTRACE|Some details are omitted)|fatal runtime error: failed to initiate panic"
    r"|.*\bline \d+: +\d+ (Aborted|Killed|Terminated)\b"  # a shell, which goes on to quote the command
)
_LOG_PREFIX = re.compile(r"(?:\[[^]]*\]|\S*(?:\*|\w[./]\w|::)\S*|[A-Z]{1,8}\b|\W)*(?:[\w-]+: )?")
"""The time, the level, the source file and the program's name."""
_START_UP = re.compile(r"(?i)\b(starting|started|listening|serving|ready)\b(?!.*: )")
_EXCEPTION = re.compile(r"\w(Exception|Error)\b")
_DETAIL_BELOW = re.compile(r"==> |[\w.$]+(Exception|Error)(: |$)")
"""Redis names the failed assertion below a banner, and Java's loggers print the exception below the message."""
_RUNTIME_WORDS = re.compile(
    r"^panic: | \[recovered.*\]$|^Exception in thread \".*?\" |^Caused by: |^thread (?:'.*?'|\d+) (?:\(\d+\) )?"
)
"""One bug can strike in any thread."""
_RUST_STOCK_PANIC = re.compile(r"\.rs:\d+:(\d+): (called `Option::unwrap|assertion `left|explicit panic)")
"""These messages say nothing, and most have no trace. Unlike the line, the column survives edits of the file."""


class CrashOutput:
    """The lines around a crash. ``quoted`` is the index of the line that the checker has picked."""

    def __init__(self, lines: Sequence[LogLine], quoted: int) -> None:
        start = max(0, quoted - CONTEXT_LINES)
        self._lines = lines[start : quoted + CONTEXT_LINES]
        self._printed = [line.text for line in self._lines]
        self._texts = list(map(python_tracebacks.without_margin, self._printed))
        self._quoted = quoted - start

    @classmethod
    def find(cls, logs: Logs, nodes: Sequence[str], quote: str, time_ns: int) -> CrashOutput | None:
        """The output around the quoted line. Of several such lines, it takes the one nearest to that time."""
        files = [file for file in logs.files if file.node in nodes]
        found = [(file.lines, at) for file in files for at, line in enumerate(file.lines) if _is_quoted(line, quote)]
        if not found:
            return None
        lines, quoted = min(found, key=lambda hit: abs(hit[0][hit[1]].time_ns - time_ns))
        return cls(lines, quoted)

    @property
    def better_quote(self) -> str:
        """The line that gives the reason, if the quoted one does not; otherwise ""."""
        return "" if self._position == self._quoted else self._text_at(self._position)

    def has_last_words(self, ended_ns: int) -> bool:
        """Whether the message seems to be about an exit at that time, and not just the last thing that was printed."""
        is_recent = ended_ns - self._lines[self._quoted].time_ns <= LAST_WORDS_NS
        return is_recent and self._may_be_reason(self._position)

    @property
    def message(self) -> str:
        """The masked message. A server often wraps all errors in one exception, so it includes the root cause."""
        text = self._text_at(self._position)
        message = _masked_message(text)
        if stock := _RUST_STOCK_PANIC.search(text):
            return f"{message} (column {stock[1]})"
        if self._root_cause != self._position:
            cause = re.sub(r"^\d+: ", "", self._text_at(self._root_cause))
            return f"{message}, caused by {_masked_message(cause)}"
        return message

    @property
    def place(self) -> str:
        return self._place_at(self._root_cause)

    def _place_at(self, position: int) -> str:
        raised = self._raised_at(position)
        above = stack_traces.place_of(raised) if raised else ""
        return above or stack_traces.place_below(self._texts[position + 1 :])

    def _raised_at(self, position: int) -> python_tracebacks.Raised | None:
        return python_tracebacks.raised_at(self._printed, position)

    def _text_at(self, position: int) -> str:
        """The line, together with the part of its message that the runtime prints on another line."""
        text = without_metadata(self._texts[position]).strip()
        below = "".join(self._texts[position + 1 : position + 2]).strip()
        if text.endswith(":") or below.startswith("what():"):
            return f"{text} {below}"
        if text == "AssertionError" and (raised := self._raised_at(position)) and raised.statement:
            return f"{text}: {raised.statement}"
        return text

    # -- skipping generic lines

    @cached_property
    def _position(self) -> int:
        """The index of the message."""
        quoted = python_tracebacks.culprit_around(self._printed, self._quoted)
        text = self._texts[quoted]
        if stack_traces.is_trace_line(text) and level_of(text) != "error":
            return self._reason_before(quoted)
        if not is_generic(self._text_at(quoted)):
            return quoted
        if any(map(_DETAIL_BELOW.match, self._texts[quoted + 1 : quoted + 2])):
            return quoted + 1
        return quoted if self._place_at(quoted) else self._reason_before(quoted)

    def _reason_before(self, last: int) -> int:
        """The nearest line that may be a reason, or else ``last``. In a log with levels, errors come first."""
        since_ns = self._lines[last].time_ns - REASON_NS
        recent = [at for at in reversed(range(last)) if self._lines[at].time_ns >= since_ns]
        reasons = (at for at in recent if self._may_be_reason(at))
        if level_of(self._texts[last]):
            errors = (at for at in recent if level_of(self._texts[at]) == "error" and self._may_be_reason(at))
            position = next(itertools.chain(errors, reasons), last)
        else:
            position = next(reasons, last)
        is_continuation = 0 < position < last and self._texts[position - 1].endswith(":")
        return position - 1 if is_continuation else position

    def _may_be_reason(self, position: int) -> bool:
        text = self._texts[position]
        level = level_of(text)
        if level == "info" or stack_traces.is_trace_line(text) or is_generic(without_metadata(text)):
            return False
        return level == "error" or not self._is_routine(position)

    def _is_routine(self, position: int) -> bool:
        text = masked(self._texts[position])
        is_start_up = _START_UP.search(text) and not any(map(_STOP_WORD.fullmatch, _words(text)))
        return bool(is_start_up) or self._masked_texts[:position].count(text) >= ROUTINE_COUNT

    @cached_property
    def _masked_texts(self) -> list[str]:
        return [masked(text) for text in self._texts[: self._quoted + 2]]

    # -- following chains of exceptions

    @cached_property
    def _root_cause(self) -> int:
        """The index of the innermost exception; that of the message if it wraps none."""
        position = self._position
        if raised := self._raised_at(position):
            return raised.root_cause.position
        below = self._texts[position + 1 :]
        if below[:2] == ["", "Caused by:"]:  # Rust's anyhow lists the causes, one on each line
            return position + 2 + len(list(itertools.takewhile(lambda text: text.startswith(" "), below[2:])))
        trace = itertools.takewhile(lambda text: text.startswith((" ", "\t", CAUSED_BY)), below)
        return max((at for at, text in enumerate(trace, position + 1) if text.startswith(CAUSED_BY)), default=position)


def is_generic(line: str) -> bool:
    """Whether the line says no more than that the program stops."""
    if _STOCK_LINE.match(line):
        return True
    if _EXCEPTION.search(line):
        return False
    text = masked(line)
    has_stop_word = any(map(_STOP_WORD.fullmatch, _words(text)))
    words = _words(_LOG_PREFIX.sub("", text, count=1) if not text.isupper() else text)
    return has_stop_word and all(_STOP_WORD.fullmatch(word) or _FILLER_WORD.fullmatch(word) for word in words)


def _words(text: str) -> list[str]:
    return re.findall(r"[^\W\d_]+", text.lower())


def _masked_message(text: str) -> str:
    return masked(_RUNTIME_WORDS.sub("", text))


def _is_quoted(line: LogLine, quote: str) -> bool:
    """A quote may have been cut. If a line ends in a colon, its quote goes on with the next one."""
    text = line.text.strip()
    return quote[:QUOTED_CHARACTERS].removesuffix("…") in text or (text.endswith(":") and quote.startswith(text))
