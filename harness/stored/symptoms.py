"""Compares symptoms of version 1, whose message and place `4b189b24` spelled by other rules, with those of today.

Its known findings, campaigns and shrunk plans hold that spelling, and lack the output from which to derive today's. So
each new symptom carries its former spelling too. Do not improve these rules: they must agree with that release.
"""

import itertools
import re
from collections.abc import Sequence

from msgspec.structs import replace

from harness.text.masking import masked
from harness.text.random_names import is_random
from nemesis.plan.reproducer import Spelling, Symptom

VERSION = 2
"""See ``Symptom.version``."""
TRACE_LINES = 40
PYTHON_FRAME_LINES = 3
CAUSED_BY = "Caused by: "

_VARIABLE = re.compile(r"\w*\d\w*|\b(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b")
_KEY_LIKE_NAME = re.compile(r"(?<![^\W_])(i(8|16|32|64)|x509)(?![^\W_])")
_UUID = re.compile(r"(?i)\b[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}\b")
_CUT_WORDS = re.compile(r"(?<=^.{100}).*…$")
_WILDCARDS = re.compile(r"-?\*(?:\W*\*)*")
_FRAME = re.compile(r"^(\S+\.\S+?)\([^()]*\)$|^\s+at ([\w.$/<>]+) ?\(|^\s+#\d+ 0x\w+ in (\w+)")
_RUNTIME_FRAME = re.compile(r"^(runtime|log|java|jdk|net/http)[./]|^__|/zap|[pP]anic|Fatal")
_PYTHON_FRAME = re.compile(r'^\s+File ".*", line \d+, in (\S+)')


def with_former_spelling(symptom: Symptom, former: Spelling) -> Symptom:
    """A symptom of today's version. ``former`` is how version 1 would have spelled it."""
    return replace(symptom, version=VERSION, former=None if former == _spelling(symptom) else former)


def without_former_spelling(symptom: Symptom) -> Symptom:
    return replace(symptom, former=None)


def may_quote_generic_line(symptom: Symptom) -> bool:
    """Version 1 did not skip lines such as "Aborted"."""
    return symptom.version == 1


def comparable_spellings(one: Symptom, other: Symptom) -> list[tuple[Spelling, Spelling]]:
    """A symptom that an older release or a user wrote is compared with both spellings of a new one."""
    pairs = [(_spelling(one), _spelling(other))]
    if one.version != other.version:
        pairs.append((Spelling(masked(one.message), one.place), Spelling(masked(other.message), other.place)))
        pairs.append((_former_spelling(one), _former_spelling(other)))
    return pairs


def without_former_remnants(message: str) -> str:
    """Some releases kept the margin of an exception group, and the keys that look like technical names."""
    return _KEY_LIKE_NAME.sub("*", message.removeprefix("| "))


def _spelling(symptom: Symptom) -> Spelling:
    return Spelling(symptom.message, symptom.place)


def _former_spelling(symptom: Symptom) -> Spelling:
    former = symptom.former or _spelling(symptom)
    return replace(former, message=_without_random_names(former.message))


def former_message(text: str) -> str:
    without_ids = _UUID.sub("*", " ".join(text.split()))
    starred = _WILDCARDS.sub("*", _VARIABLE.sub("*", without_ids))
    return _CUT_WORDS.sub("…", starred).removeprefix("* ").removeprefix("panic: ")


def _without_random_names(message: str) -> str:
    """That release masked a random name only if it happened to have a digit. This masks the others in the same way."""

    def replacement(token: re.Match[str]) -> str:
        is_temporary = re.fullmatch(r"tmp[a-zA-Z]\w{5,}", token[0])
        has_random_part = any(is_random(part, is_suffix=False) for part in token[0].split("_"))
        return "*" if is_temporary or has_random_part else token[0]

    return _WILDCARDS.sub("*", re.sub(r"\w+", replacement, message))


def former_crash(quote: str, log: Sequence[str]) -> Spelling:
    """``log``: the lines of the log that has the quote."""
    before, after = _lines_around(log, quote)
    trace = itertools.takewhile(lambda text: text.startswith((" ", "\t", CAUSED_BY)), after)
    causes = [place for place, text in enumerate(trace) if text.startswith(CAUSED_BY)]
    if not causes:
        return Spelling(former_message(quote), _top_frame(before, after))
    cause = after[causes[-1]].removeprefix(CAUSED_BY)
    message = f"{former_message(quote)}, caused by {former_message(cause)}"
    return Spelling(message, _top_frame(before, after[causes[-1] + 1 :]))


def _lines_around(lines: Sequence[str], quote: str) -> tuple[list[str], list[str]]:
    wanted = quote.removesuffix("…")
    position = next((place for place, text in enumerate(lines) if wanted in text), len(lines))
    return list(lines[max(0, position - PYTHON_FRAME_LINES) : position]), list(lines[position + 1 :])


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
