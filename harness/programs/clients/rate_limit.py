"""Keeps the values that several threads submit within one rate."""

import math
import threading
import time


class RateLimit:
    """After it has let N values pass together, it lets none pass for N / ``rate`` seconds."""

    def __init__(self, rate: float = math.inf) -> None:
        self._rate = rate
        self._lock = threading.Lock()
        self.free_s = -math.inf
        """When the next values may pass, on the monotonic clock."""

    def admits(self, values: int) -> bool:
        """Whether these values may pass now. If so, they are counted."""
        if self._rate == math.inf:  # reading the clock takes virtual time
            return True
        with self._lock:
            now_s = time.monotonic()
            if now_s < self.free_s:
                return False
            self.free_s = now_s + values / self._rate
            return True

    def wait_for_turn(self) -> float:
        """Block until one value may pass, ahead of any that ``admits`` is asked for. Returns the seconds that it waited."""
        with self._lock:
            now_s = time.monotonic()
            wait_s = max(0.0, self.free_s - now_s)
            self.free_s = now_s + wait_s + 1 / self._rate
        if wait_s:
            time.sleep(wait_s)
        return wait_s
