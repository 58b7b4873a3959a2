"""Payloads and log lines as short text."""

import json
import re
from contextlib import suppress

from harness.abridging import abridged

QUOTED_CHARACTERS = 130
QUOTED_BINARY_CHARACTERS = 190
LOG_CHARACTERS = 190
LOG_ENDING_CHARACTERS = 70
TEXT_SHARE = 0.7
"""This includes binary formats that spell out their field names, such as MessagePack."""
_PRINTABLE = frozenset(range(32, 127)) | frozenset(b"\r\n\t")
_LEADING_TIME = re.compile(r"^\[?\d{4}[-/]\d\d[-/]\d\d[T ]\d\d:\d\d:\d\d[.,\d]*(Z|[+-]\d\d:?\d\d)?\]?[ |\t]*")
_TIME_FIELDS = ("ts", "time", "timestamp", "@timestamp", "stacktrace")
_VARIABLE = re.compile(r"\w*\d\w*|[^ -~]+", re.ASCII)


def is_text(data: bytes) -> bool:
    return bool(data) and sum(byte in _PRINTABLE for byte in data) >= TEXT_SHARE * len(data)


def escaped(data: bytes) -> str:
    return data.decode("latin-1").encode("unicode_escape").decode()


def quoted(data: bytes, size: int) -> str:
    """ ": `text`" if the data is text, and otherwise "". ``size``: its whole length."""
    if not is_text(data):
        return ""
    is_plain = _PRINTABLE.issuperset(data)
    text = " ".join(data.decode().split()) if is_plain else escaped(data)
    if text.startswith("{") or ' {"' in text:  # more of a JSON document fits without its quotes
        text = text.replace('"', "").replace(": ", ":")
    limit = QUOTED_CHARACTERS if is_plain else QUOTED_BINARY_CHARACTERS
    ending = "…" if len(text) > limit or size > len(data) else ""
    return f": `{text[:limit]}{ending}`" if text else ""


def log_text(line: str) -> str:
    """The line without its own timestamp."""
    text = _LEADING_TIME.sub("", line.strip())
    if text.startswith("{"):
        with suppress(ValueError, AttributeError, RecursionError):
            fields = json.loads(text)
            text = " ".join(f"{name}={value}" for name, value in fields.items() if name not in _TIME_FIELDS)
    text = " ".join(text.split())
    return abridged(text, LOG_CHARACTERS - LOG_ENDING_CHARACTERS, LOG_ENDING_CHARACTERS)


def shape(text: str) -> str:
    """What lines or messages of one kind have in common."""
    return _VARIABLE.sub("*", text)
