"""The simulated clock of one agent.

Injects: an offset, a jump, a faster or slower rate. Only a negative jump sets the clock back. Does not inject: coarse
resolution, leap seconds.
"""


class SimulatedClock:
    """Converts between the simulation's true time and the time on the agent's clock, in integer nanoseconds."""

    def __init__(self) -> None:
        self.rate = 1.0
        self._since_ns = 0
        self._read_ns = 0

    def read_ns(self, now_ns: int) -> int:
        if self.rate == 1.0:
            return self._read_ns + now_ns - self._since_ns
        return self._read_ns + int((now_ns - self._since_ns) * self.rate)

    def when_ns(self, reading_ns: int) -> int:
        """The true time at which the clock will show ``reading_ns``."""
        if self.rate == 1.0:
            return reading_ns - self._read_ns + self._since_ns
        return self._since_ns + int((reading_ns - self._read_ns) / self.rate) + 1

    def set(self, now_ns: int, *, jump_ns: int = 0, rate: float | None = None) -> None:
        self._read_ns = self.read_ns(now_ns) + jump_ns
        self._since_ns = now_ns
        if rate is not None:
            self.rate = rate
