"""A request to another service as a step: ``request:order: INSERT INTO orders -> LPUSH jobs``.

That is the request ``LPUSH jobs``, when the operation ``order`` sends it right after ``INSERT INTO orders``. A trigger
may leave out the operation, the previous request, or both.
"""

from functools import lru_cache
from typing import NamedTuple, Protocol, runtime_checkable

from nemesis.triggers.sites import REQUEST, SIGHTINGS_MAX, matches, step_of

BACKGROUND = "(background)"
"""In place of an operation: no client waits for this work, as with a worker's job."""
FIRST = "(start)"
"""In place of the previous request."""
ANY = "*"
_THEN = " -> "


class RequestStep(NamedTuple):
    operation: str
    previous: str
    name: str

    @classmethod
    @lru_cache(maxsize=SIGHTINGS_MAX)
    def parse(cls, event: str) -> RequestStep:
        """The parts that the event leaves out are ``*``."""
        operation, has_operation, rest = step_of(event).removeprefix(REQUEST).partition(": ")
        if not has_operation or " " in operation.strip():
            operation, rest = "", operation + has_operation + rest
        previous, _, name = rest.rpartition(_THEN)
        return cls(operation.strip() or ANY, previous.strip() or ANY, name.strip())

    @property
    def site(self) -> str:
        return f"{REQUEST}{self.operation}: {self.previous}{_THEN}{self.name}"

    def covers(self, other: RequestStep) -> bool:
        """Whether this step, as a pattern, matches the other in any letter case."""
        return all(matches(pattern.lower(), text.lower()) for pattern, text in zip(self, other, strict=True))


class RequestSighting(NamedTuple):
    node: int
    step: RequestStep
    times: int
    is_reaction: bool
    """Whether a fault had broken an earlier request of the same operation or job."""
    has_overlapped: bool = False
    """Whether several operations ran at once, which may have caused the request."""


@runtime_checkable
class RequestHost(Protocol):
    def requests_seen(self) -> list[RequestSighting]:
        """Return the steps since the previous call."""

    def request_has_overlapped(self, node: int, event: str) -> bool:
        """Whether the request that has just caused this event is of an operation that has overlapped another."""


def is_request(event: str) -> bool:
    return step_of(event).startswith(REQUEST)
