"""How `4b189b24` spelled the message and the place of a symptom.

Its known findings, campaigns and shrunk plans hold that spelling, and lack the output from which to derive today's. So
each new symptom carries its former spelling too. Do not improve this module: it must agree with that release.
"""

import itertools
import re
from collections.abc import Sequence

from harness.findings.random_names import is_random
from harness.record.log_lines import Logs
from nemesis.plan.reproducer import Spelling

TRACE_LINES = 40
PYTHON_FRAME_LINES = 3
CAUSED_BY = "Caused by: "

_VARIABLE = re.compile(r"\w*\d\w*|\b(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b")
_UUID = re.compile(r"(?i)\b[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}\b")
_CUT_WORDS = re.compile(r"(?<=^.{100}).*…$")
_WILDCARDS = re.compile(r"-?\*(?:\W*\*)*")
_FRAME = re.compile(r"^(\S+\.\S+?)\([^()]*\)$|^\s+at ([\w.$/<>]+) ?\(|^\s+#\d+ 0x\w+ in (\w+)")
_RUNTIME_FRAME = re.compile(r"^(runtime|log|java|jdk|net/http)[./]|^__|/zap|[pP]anic|Fatal")
_PYTHON_FRAME = re.compile(r'^\s+File ".*", line \d+, in (\S+)')


def former_message(text: str) -> str:
    without_ids = _UUID.sub("*", " ".join(text.split()))
    starred = _WILDCARDS.sub("*", _VARIABLE.sub("*", without_ids))
    return _CUT_WORDS.sub("…", starred).removeprefix("* ").removeprefix("panic: ")


def without_random_names(message: str) -> str:
    """That release masked a random name only if it happened to have a digit. This masks the others in the same way."""

    def replacement(token: re.Match[str]) -> str:
        is_temporary = re.fullmatch(r"tmp[a-zA-Z]\w{5,}", token[0])
        has_random_part = any(is_random(part, is_suffix=False) for part in token[0].split("_"))
        return "*" if is_temporary or has_random_part else token[0]

    return _WILDCARDS.sub("*", re.sub(r"\w+", replacement, message))


def former_crash(quote: str, logs: Logs | None, nodes: Sequence[str]) -> Spelling:
    before, after = _lines_around(logs, nodes, quote) if logs else ([], [])
    trace = itertools.takewhile(lambda text: text.startswith((" ", "\t", CAUSED_BY)), after)
    causes = [place for place, text in enumerate(trace) if text.startswith(CAUSED_BY)]
    if not causes:
        return Spelling(former_message(quote), _top_frame(before, after))
    cause = after[causes[-1]].removeprefix(CAUSED_BY)
    message = f"{former_message(quote)}, caused by {former_message(cause)}"
    return Spelling(message, _top_frame(before, after[causes[-1] + 1 :]))


def _lines_around(logs: Logs, nodes: Sequence[str], quote: str) -> tuple[list[str], list[str]]:
    wanted = quote.removesuffix("…")
    for file in logs.files:
        if file.node in nodes and wanted in file.text:
            lines = [line.text for line in file.lines]
            position = next((place for place, text in enumerate(lines) if wanted in text), len(lines))
            return lines[:position], lines[position + 1 :]
    return [], []


def _top_frame(before: list[str], after: list[str]) -> str:
    for text in reversed(before[-PYTHON_FRAME_LINES:]):
        if match := _PYTHON_FRAME.match(text):
            return match[1]
    for text in after[:TRACE_LINES]:
        match = _FRAME.match(text)
        function = "".join(match.groups("")) if match else ""
        if function and not _RUNTIME_FRAME.search(function):
            return function.rpartition("/")[2]
    return ""
