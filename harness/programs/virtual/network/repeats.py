"""Spaces out equal datagrams, so that a flood of repeats lets virtual time pass.

Nodes that repeat a request as soon as it is answered send as fast as the network is. Here a repeat waits until a gap
has passed since its predecessor's arrival, and equal datagrams that are on their way together arrive as one. So the
receiver still gets the bytes of every send within the gap, and no new message is ever late.
"""

from collections.abc import Hashable


class RepeatSpacing:
    def __init__(self, gap_ns: int) -> None:
        self._gap_ns = gap_ns
        self._arrivals_ns: dict[Hashable, int] = {}
        """When each recent datagram last arrived, or will."""
        self._next_sweep_ns = 0

    def delays(self, datagram: Hashable, now_ns: int, usual_ns: list[int]) -> list[int]:
        """Replaces the result of ``Link.delays``. ``datagram`` includes its source and its destination."""
        if not usual_ns:
            return usual_ns
        self._forget_old(now_ns)
        arrives_ns = now_ns + min(usual_ns)
        earlier_ns = self._arrivals_ns.get(datagram)
        if earlier_ns is not None:
            if earlier_ns > now_ns:
                return []
            arrives_ns = max(arrives_ns, earlier_ns + self._gap_ns)
        self._arrivals_ns[datagram] = arrives_ns
        return [arrives_ns - now_ns]

    def _forget_old(self, now_ns: int) -> None:
        if now_ns < self._next_sweep_ns:
            return
        self._next_sweep_ns = now_ns + self._gap_ns
        oldest_ns = now_ns - self._gap_ns
        self._arrivals_ns = {key: time_ns for key, time_ns in self._arrivals_ns.items() if time_ns > oldest_ns}
