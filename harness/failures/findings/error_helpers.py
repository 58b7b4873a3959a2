"""Guesses from a function's name whether it only reports errors. The guess groups crashes, and decides no verdict."""

import re

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
"""One word of a name in camelCase or snake_case."""
_ALWAYS_HELPER = re.compile(r"must|assert|d?panic(f|ln|w)?|fatal(f|ln|w)?|die|unwrap|bail")
"""One of these words makes a helper, whatever the others are."""
_HELPER = re.compile(
    r"check|expect|require|ensure|verify|invariant|abort|fail(ed|ure|f)?|crash|throw|rethrow|raise|unreachable|bug|oops"
    r"|exit|halt|err|error|errorf|assertion|backtrace|stacktrace|sig(segv|abrt)?|segv|signal"
)
"""These words make a helper only if no other word names a subject."""
_FILLER = re.compile(
    r"or|on|if|and|with|no|not|non|nil|null|none|true|false|that|equals?|eq|ne|ok|state|argument|condition|handler?"
    r"|log|print|report|message|msg|internal|impl|sneaky|f"
)
"""Words that name no subject."""
_HELPER_OWNER = re.compile(r"(?i)\b(\w*logger|zap|zapcore|logrus|[gks]log|zerolog|preconditions|assert(s|ions)?)\b")
"""Packages and classes in which every function is a helper."""


def is_error_helper(function: str) -> bool:
    """``mustSync`` and ``check_not_null`` are helpers. ``checkQuorum`` is not: its name says what it is about."""
    *owners, name = re.split(r"\.|::", function)
    words = [word.lower() for word in _WORD.findall(name)]
    if _HELPER_OWNER.search(" ".join(owners)) or any(map(_ALWAYS_HELPER.fullmatch, words)):
        return True
    significant = [word for word in words if not _FILLER.fullmatch(word)]
    return bool(significant) and all(map(_HELPER.fullmatch, significant))
