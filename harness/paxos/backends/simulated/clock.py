"""The simulated clock of one agent.

Injects: an offset, a jump, a faster or slower rate. Only a negative jump sets the clock back. Does not inject: coarse
resolution, leap seconds.
"""


class SimulatedClock:
    """Converts between the simulation's true time and the time on the agent's clock, in integer nanoseconds."""

    def __init__(self) -> None:
        self.rate = 1.0
        self._set_at_ns = 0
        """The true time at which the clock was last set."""
        self._set_to_ns = 0
        """The clock's reading at that time."""

    def read_ns(self, now_ns: int) -> int:
        if self.rate == 1.0:
            return self._set_to_ns + now_ns - self._set_at_ns
        return self._set_to_ns + int((now_ns - self._set_at_ns) * self.rate)

    def when_ns(self, reading_ns: int) -> int:
        """The true time at which the clock will show ``reading_ns``."""
        if self.rate == 1.0:
            return reading_ns - self._set_to_ns + self._set_at_ns
        return self._set_at_ns + int((reading_ns - self._set_to_ns) / self.rate) + 1  # rounded up

    def set(self, now_ns: int, *, jump_ns: int = 0, rate: float | None = None) -> None:
        self._set_to_ns = self.read_ns(now_ns) + jump_ns
        self._set_at_ns = now_ns
        if rate is not None:
            self.rate = rate
