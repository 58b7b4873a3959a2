"""Backoff: paces something that is repeated while it gets no answer."""


class Backoff:
    """The wait doubles with each attempt, from ``shortest_ns`` to ``longest_ns``."""

    __slots__ = ("attempted_ns", "longest_ns", "shortest_ns", "wait_ns")

    def __init__(self, shortest_ns: int, longest_ns: int) -> None:
        self.shortest_ns = shortest_ns
        self.longest_ns = longest_ns
        self.attempted_ns = 0
        self.wait_ns = 0

    def is_due(self, now_ns: int) -> bool:
        """A clock that was set back ends the wait."""
        return not 0 <= now_ns - self.attempted_ns < self.wait_ns

    def note_attempt(self, now_ns: int) -> None:
        self.attempted_ns = now_ns
        self.wait_ns = min(self.longest_ns, max(self.shortest_ns, 2 * self.wait_ns))

    def shorten(self) -> None:
        """The last attempt was answered, so the next one follows it after the shortest wait."""
        self.wait_ns = min(self.wait_ns, self.shortest_ns)

    def reset(self) -> None:
        """The next attempt is due at once."""
        self.wait_ns = 0
