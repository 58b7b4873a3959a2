"""The time limit for a recovery.

Time in which other programs kept the nodes off the processor, or the host's disk held them up, does not count against it.
"""

from collections.abc import Callable

from nemesis.backend_interface import Evidence, FaultHost

STARVED = "processor_starved"
"""The evidence key of a wait that proves nothing, because the nodes never got their full time."""
MAX_EXTENSION = 4
"""A wait ends after this multiple of its limit, even if the nodes are still starved."""


class Deadline:
    """A time limit that is extended by the time for which the nodes are starved of the processor.

    A backend reports the total of that time through the optional method ``starved_ns``.
    """

    def __init__(self, backend: FaultHost, limit_ns: int) -> None:
        self._now_ns = backend.now_ns
        self._limit_ns = limit_ns
        self._starved_ns: Callable[[], int] = getattr(backend, "starved_ns", lambda: 0)
        self._began_ns, self._starved_before_ns = self._now_ns(), self._starved_ns()

    def left_ns(self) -> int:
        waited_ns, starved_ns = self._so_far()
        return min(self._limit_ns + starved_ns, MAX_EXTENSION * self._limit_ns) - waited_ns

    def starvation(self) -> Evidence:
        """Evidence that the wait reached its longest extension before the nodes had their full time.

        Otherwise empty.
        """
        waited_ns, starved_ns = self._so_far()
        if waited_ns < MAX_EXTENSION * self._limit_ns or waited_ns - starved_ns >= self._limit_ns:
            return {}
        return {STARVED: {"waited_ns": waited_ns, "starved_ns": starved_ns}}

    def heavy_starvation(self) -> Evidence:
        """For a wait that cannot be extended: evidence that the nodes were starved for half of the limit, or empty."""
        waited_ns, starved_ns = self._so_far()
        if 2 * starved_ns < self._limit_ns:
            return {}
        return {STARVED: {"waited_ns": waited_ns, "starved_ns": starved_ns}}

    def _so_far(self) -> tuple[int, int]:
        starved_ns = self._starved_ns() - self._starved_before_ns
        return self._now_ns() - self._began_ns, starved_ns
