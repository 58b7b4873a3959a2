"""How long messages take: the simulated latency, and the delay that the host adds unintentionally."""

import math
from bisect import bisect_left
from itertools import accumulate

from harness.foreign.maelstrom.setting import Setting
from harness.record.quantiles import rank
from nemesis.draws import Draw, stream

DELAY_STEP_NS = 100_000
DELAY_STEPS = 10_000
"""The width and the number of the buckets in ``HostDelay``."""


class HostDelay:
    """A histogram of the delay that the host process itself adds to messages, on top of their simulated latency."""

    def __init__(self) -> None:
        self._steps = [0] * (DELAY_STEPS + 1)
        self._longest_ns = 0

    def add(self, delay_ns: int) -> None:
        self._steps[min(max(delay_ns, 0) // DELAY_STEP_NS, DELAY_STEPS)] += 1
        self._longest_ns = max(self._longest_ns, delay_ns)

    def quantiles(self) -> dict[str, float]:
        """Return the quantiles in milliseconds, rounded up to a tenth."""
        totals = list(accumulate(self._steps))
        samples = totals[-1]

        def quantile_ms(share: float) -> float:
            steps = bisect_left(totals, rank(samples, share)) + 1
            return steps * DELAY_STEP_NS / 1e6 if samples else 0.0

        return {"p50": quantile_ms(0.5), "p99": quantile_ms(0.99), "max": round(self._longest_ns / 1e6, 1)}


class Latencies:
    """Message latencies, determined by the seed, the link and the message's sequence number on that link."""

    def __init__(self, setting: Setting, seed: int) -> None:
        self.mean_ns = setting.latency_ms * 1e6
        self._distribution = setting.latency_dist
        self._seed = seed
        self._draws: dict[tuple[str, str], Draw] = {}

    def next_ns(self, source: str, target: str) -> int:
        if self._distribution == "constant" or not self.mean_ns:
            return int(self.mean_ns)
        link = (source, target)
        if link not in self._draws:
            self._draws[link] = stream(f"{self._seed}/latency/{source}>{target}")
        sample = self._draws[link]()
        if self._distribution == "uniform":
            return int(self.mean_ns * 2 * sample)
        return int(self.mean_ns * -math.log(1 - sample))  # exponential
