"""Recognizes exceptions and error messages in common log formats."""

import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, NamedTuple

import msgspec

from harness.failures.findings import python_tracebacks
from harness.failures.findings.stack_traces import AT_FRAME
from harness.record.log_warnings import Kind
from harness.text.abridging import last_words
from harness.text.masking import LONGEST, masked

HINT = re.compile(
    r"err|exception|fatal|panic|crit|severe|emer|ftl|traceback| # | e \|"
    r'|"\s*:\s*"?(?:[ef]|[56]0)\b|="?(?:[ef]|[56]0)\b'  # a short level in JSON or logfmt
    r"|\[e\b|<e\b|\te\b"
    r"|e(?<!\we)\d{4}|f(?<!\wf)\d{4}"  # not \b[ef]: the search is faster if every branch starts with a literal
)
"""Every line that ``error_at`` recognizes contains this once it is in lower case."""
LONGEST_LINE = 1000
LONGEST_JSON = 20_000
LONGEST_MESSAGE = 120
REASON_CHARACTERS = 80
"""A longer message also keeps its end."""

_ERROR_LEVELS = "error|erro|err|fatal|fata|ftl|panic|dpanic|critical|crit|severe|emerg|emer"
_LEVELS = f"{_ERROR_LEVELS}|warning|warn|wrn|notice|note|info|inf|log|debug|dbg|trace"
_ERROR_LEVEL = re.compile(f"{_ERROR_LEVELS}|e|f|50|60", re.IGNORECASE)  # 50 and 60: pino and Bunyan
_WARNING_LEVEL = re.compile("warning|warn|w|40", re.IGNORECASE)
_TEXT_LEVEL = re.compile(
    r"^([IWEF])\d{4,8} [\d:.]+ +\d+ "  # glog: E0102 15:04:05.000001   42 raft.go:9] text
    r"|\d ([DINWE]) \| "  # capnslog: 2024-01-02 15:04:05.000001 E | raft: text
    rf"|\b({_LEVELS.upper()})\b"  # in capitals, anywhere
    rf"|(?i:[\[<\t]({_LEVELS}|[iwe]) ?[\]>\t])"  # between brackets or tabs
    rf"|(?i:^[\d\W]*({_LEVELS}):)"  # at the start, or after a timestamp
)
_REDIS_ERROR = re.compile(r"^\d+:[MSCX] [\w :.]+ # (?P<text>.*(?:error|fail|can't|unable|corrupt).*)", re.IGNORECASE)
"""Redis has no error level, and marks all important lines with #: ``7:M 02 Jan 2024 15:04:05.000 # Can't save``."""
_LOGGER = re.compile(r"^(?:\[.*?\]|[\w.$]+) +- ")
"""The thread or class that Java's loggers print before the message."""
_LOGFMT_FIELD = re.compile(r'(?<!\S)([\w.@]+)=("(?:[^"\\]|\\.)*"|\S*)')
"""``level=error`` or ``msg="cannot save"``."""
_LEVEL_KEYS = ("level", "lvl", "severity", "levelname", "log.level", "@level", "s")
_MESSAGE_KEYS = ("msg", "message", "@message", "event")
_ERROR_KEYS = ("error", "err", "exception")
_METADATA_KEY = re.compile(
    r"(?i)@?(t|ts|time|timestamp|caller|source|file|line|logger|target|module|stack|stacktrace|thread\w*|pid|host\w*"
    r"|fields)"
)
_PLAIN_WORD = re.compile(r"(^| )[a-z]{3,} ")

_EXCEPTION = re.compile(r'(?:Caused by: |Exception in thread ".*?" )?(?P<text>[\w.$]+(?:Exception|Error)(?:: .*)?)')
_GO_PANIC = re.compile(r"^panic: .*|\bpanic serving .*|\bruntime error: .*")

_NETWORK = re.compile(
    r"connection.{0,12}(refused|reset|closed|lost|loss|abort|broken)|broken.?pipe|timed.?out|timeout(?![=\w])"
    r"|deadline.?exceeded|no.?route.?to.?host|unreachable (host|network)|(host|network) is unreachable"
    r"|closed.?(network|channel)|(socket|connect|timeout)(exception|error)|end.?of.?stream|(?<!unexpected )\bEOF\b",
    re.IGNORECASE,
)


class LoggedError(NamedTuple):
    kind: Kind
    message: str
    """The masked message."""
    position: int
    """The index of the line that has the message."""


def error_at(lines: Sequence[str], position: int) -> LoggedError | None:
    """Return the exception or error that begins at this line, if there is one."""
    line = lines[position][:LONGEST_LINE]
    if python_tracebacks.is_header(line):
        return _python_exception(lines, position)
    exception = _EXCEPTION.fullmatch(line)
    if exception:
        frame = AT_FRAME.match(lines[position + 1]) if position + 1 < len(lines) else None
        function = frame["function"] if frame else ""
        return _logged("exception", exception["text"], position, function)
    fields = _fields(lines[position])
    panic = _GO_PANIC.search(line)
    if panic and not fields:
        return _logged("exception", panic.group(), position)
    message = _structured_error(fields) if fields else _text_error(line)
    return _logged("error", message, position) if message else None


def level_of(line: str) -> str:
    """`error`, `warning` or `info`, each with its synonyms; "" if the line does not begin with a level."""
    name = _first(_fields(line), _LEVEL_KEYS)
    level = _TEXT_LEVEL.search(line[:LONGEST_LINE])
    if not name and level and not _PLAIN_WORD.search(line[: level.start()]):
        name = next(group for group in level.groups() if group)
    if not name:
        return ""
    if _ERROR_LEVEL.fullmatch(name):
        return "error"
    return "warning" if _WARNING_LEVEL.fullmatch(name) else "info"


def without_metadata(line: str) -> str:
    """A line in JSON or logfmt as ``message: error key=value``, without level, time and caller. Others stay as they are."""
    fields = _fields(line)
    text = ": ".join(filter(None, (_first(fields, _MESSAGE_KEYS), _first(fields, _ERROR_KEYS))))
    if not text:
        return line
    keys = [key for key in fields if key not in _LEVEL_KEYS + _MESSAGE_KEYS + _ERROR_KEYS]
    details = [f"{key}={fields[key]}" for key in sorted(keys) if not _METADATA_KEY.fullmatch(key)]
    return " ".join([text, *details])


def _logged(kind: Kind, text: str, position: int, function: str = "") -> LoggedError:
    """Mask the text so that repeats are equal: ``peer 10.0.0.2:80 sent term 7`` becomes ``peer * sent term *``."""
    text = " ".join(text[:LONGEST_LINE].split())
    message = masked(text)
    if len(message) > LONGEST_MESSAGE + REASON_CHARACTERS:
        # The cut comes after the masking, so that it does not depend on the length of a number.
        reason = last_words(masked(last_words(text, LONGEST)), REASON_CHARACTERS)
        message = f"{message[:LONGEST_MESSAGE]}… {reason}".rstrip()
    if function:
        class_and_method = ".".join(function.split(".")[-2:])
        message += f" (in {class_and_method[:LONGEST_MESSAGE]})"
    return LoggedError("network" if _NETWORK.search(text) else kind, message, position)


def _python_exception(lines: Sequence[str], start: int) -> LoggedError | None:
    raised = python_tracebacks.first_below(lines, start)
    if raised is None:
        return None
    culprit = raised.culprit
    function = culprit.frames[-1].function if culprit.frames else ""
    return _logged("exception", culprit.text, culprit.position, function)


def _fields(line: str) -> dict[str, Any]:
    """The fields of a line in JSON or logfmt; empty for any other line."""
    if line.startswith("{") and len(line) <= LONGEST_JSON:
        with suppress(msgspec.DecodeError, RecursionError):
            fields = msgspec.json.decode(line, type=dict[str, Any])
            nested = fields.get("fields")  # Rust's tracing
            return fields | nested if isinstance(nested, dict) else fields
    fields = {key: value.strip('"') for key, value in _LOGFMT_FIELD.findall(line[:LONGEST_LINE])}
    if _first(fields, _LEVEL_KEYS) and _first(fields, _MESSAGE_KEYS + _ERROR_KEYS):
        return fields
    return {}


def _first(fields: dict[str, Any], keys: Sequence[str]) -> str:
    return next((str(fields[key]) for key in keys if fields.get(key)), "")


def _structured_error(fields: dict[str, Any]) -> str:
    """The message of an error, or of a warning that carries an error."""
    level = _first(fields, _LEVEL_KEYS)
    error = _first(fields, _ERROR_KEYS)
    if _ERROR_LEVEL.fullmatch(level) or (error and _WARNING_LEVEL.fullmatch(level)):
        return ": ".join(part for part in (_first(fields, _MESSAGE_KEYS), error) if part)
    return ""


def _text_error(line: str) -> str:
    """The text after the line's level, if that is an error.

    Only the first level counts, as a message may quote another.
    """
    if redis := _REDIS_ERROR.match(line):
        return redis["text"]
    level = _TEXT_LEVEL.search(line)
    if level is None or line.startswith(("\t", "    ")):  # an indented line belongs to a stack trace
        return ""
    name = next(group for group in level.groups() if group)
    if not _ERROR_LEVEL.fullmatch(name):
        return ""
    return _LOGGER.sub("", line[level.end() :].lstrip("]:|- \t"))
