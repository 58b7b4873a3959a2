"""Log lines as short text."""

import json
import re
from contextlib import suppress

from harness.text.abridging import abridged

LOG_CHARACTERS = 190
LOG_ENDING_CHARACTERS = 70
_LEADING_TIME = re.compile(r"^\[?\d{4}[-/]\d\d[-/]\d\d[T ]\d\d:\d\d:\d\d[.,\d]*(Z|[+-]\d\d:?\d\d)?\]?[ |\t]*")
_TIME_FIELDS = ("ts", "time", "timestamp", "@timestamp", "stacktrace")


def log_text(line: str) -> str:
    """The line without its own timestamp."""
    text = _LEADING_TIME.sub("", line.strip())
    if text.startswith("{"):
        with suppress(ValueError, AttributeError, RecursionError):
            fields = json.loads(text)
            text = " ".join(f"{name}={value}" for name, value in fields.items() if name not in _TIME_FIELDS)
    text = " ".join(text.split())
    return abridged(text, LOG_CHARACTERS - LOG_ENDING_CHARACTERS, LOG_ENDING_CHARACTERS)
