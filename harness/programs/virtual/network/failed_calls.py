"""Remembers the addresses that a machine has tried and never reached, to explain why its program got nowhere."""

import os
from collections import Counter

from harness.text.plurals import plural

MAX_REMEMBERED = 1000
MAX_REPORTED = 20
OPEN_PIPE = "open"
Target = tuple[str, int] | bytes
"""An Internet address, or the name of a Unix socket or a named pipe."""
_Attempt = tuple[str, str, Target]


class FailedCalls:
    def __init__(self) -> None:
        self._failures: Counter[_Attempt] = Counter()
        self._errors: dict[_Attempt, int] = {}
        self._successes: set[_Attempt] = set()

    def note(self, machine: str, call: str, target: Target, error: int = 0) -> bool:
        """An ``error`` of 0 is a success. Returns whether one is remembered, so that no further call need be noted."""
        attempt = (machine, call, target)
        if not error:
            if len(self._successes) < MAX_REMEMBERED or attempt in self._failures:
                self._successes.add(attempt)
        elif len(self._failures) < MAX_REMEMBERED or attempt in self._failures:
            self._failures[attempt] += 1
            self._errors[attempt] = error
        return attempt in self._successes

    def sentences(self) -> list[str]:
        """The most frequent first."""
        never_succeeded = [attempt for attempt, _ in self._failures.most_common() if attempt not in self._successes]
        return [self._sentence(attempt) for attempt in never_succeeded[:MAX_REPORTED]]

    def _sentence(self, attempt: _Attempt) -> str:
        machine, call, target = attempt
        count = self._failures[attempt]
        times = plural(count, "once", f"{count:,} times")
        if call == OPEN_PIPE and isinstance(target, bytes):
            return f"{machine}: nobody opened the other end of the named pipe {os.fsdecode(target)!a}"
        return f"{machine}: {call} to {_text(target)} failed {times} ({os.strerror(self._errors[attempt])})"


def _text(target: Target) -> str:
    if isinstance(target, bytes):
        return "the Unix socket " + ascii(os.fsdecode(target))
    ip, port = target
    return f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}"
