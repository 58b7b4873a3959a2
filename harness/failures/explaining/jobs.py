"""Follows an operation's job through a queue, by the ids and values that first appear in that operation's requests.

Behind a backlog, the time of a fault does not show which job it has met.
"""

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from harness.failures.explaining.struck_requests import Strike
from harness.record.observations import Message, Observation, ServiceRequest

MAX_REQUESTS_SINCE = 12
"""After so many requests without a sign of the job, a worker has gone on to another."""
MAX_WORDS = 50
_WORD = re.compile(rb"[A-Za-z0-9]{5,}")


class _Part(NamedTuple):
    """A message of a request, or of its reply."""

    message: Message
    request: ServiceRequest


class Jobs:
    def __init__(self, observations: Iterable[Observation]) -> None:
        self._parts: list[_Part] = []
        unsent: dict[tuple[str, str], ServiceRequest] = {}
        by_connection: dict[int, ServiceRequest] = {}
        for observation in observations:
            if isinstance(observation, ServiceRequest):
                unsent[observation.node, observation.peer] = observation
            elif isinstance(observation, Message):
                if request := unsent.pop((observation.node, observation.peer), None):
                    by_connection[observation.connection] = request
                if observation.connection in by_connection:
                    self._parts.append(_Part(observation, by_connection[observation.connection]))

    def strike_on(self, caller: tuple[int, int], strikes: Sequence[Strike]) -> Strike | None:
        """The fault that came the fewest requests after a worker had handled this operation's job."""
        marks = self._marks_of(caller)
        background = [part for part in self._parts if part.request.caller is None]
        signs = [part for part in background if any(mark in part.message.content for mark in marks)]
        by_distance: dict[int, Strike] = {}
        for strike in (strike for strike in strikes if strike.request.caller is None):
            node, struck_ns = strike.request.node, strike.fault.start_ns
            earlier = [
                one.message.time_ns for one in signs if one.request.node == node and one.message.time_ns <= struck_ns
            ]
            if earlier:
                requests = (part.request for part in background if part.request.node == node)
                since = {request.serial for request in requests if earlier[-1] < request.time_ns <= struck_ns}
                by_distance.setdefault(len(since), strike)
        return next((by_distance[gap] for gap in sorted(by_distance) if gap <= MAX_REQUESTS_SINCE), None)

    def _marks_of(self, caller: tuple[int, int]) -> list[bytes]:
        """The words that no earlier message has. A plain number is most likely a time."""
        own = [part.message for part in self._parts if part.request.caller == caller]
        if not own:
            return []
        words = dict.fromkeys(word for message in own for word in _WORD.findall(message.content))
        mixed = [word for word in words if not word.isalpha() and not word.isdigit()][:MAX_WORDS]
        before = [part.message.content for part in self._parts if part.message.time_ns < own[0].time_ns]
        return [word for word in mixed if not any(word in content for content in before)]
