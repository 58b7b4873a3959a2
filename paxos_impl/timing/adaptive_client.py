"""The adaptive timing of a client's retries.

Rules
* **Searching**: once an attempt has failed, the client waits only briefly for each server, so that a dead one does not
  hide a new leader.
* **Backoff**: retries must not keep a slow leader slow. So the time before a retry follows the latency of the last
  operations, and doubles with each attempt that a server leaves unanswered. That latency may have been a pause, so it
  delays asking the *other* servers only a little.
* A local read avoids the readers that have left it unanswered.
"""

from paxos_impl.messages import NO_NODE
from paxos_impl.runtime.config import ClientConfig
from paxos_impl.timing.interface import QUICK_REDIRECTS, ClientTiming
from paxos_impl.timing.views import Refusal

_EAGER_REFUSALS = 16
"""After more refusals than this, a client pauses twice as long."""
_SEARCHES_PER_RETRY = 4
"""While it searches for the leader, a client asks this many servers in the time of one retry."""
_DOUBLINGS_MAX = 2
"""A silent server may only have been down, so it is not left alone for long."""
_LONGEST_RETRIES = 16
"""Backoff lengthens the time before a retry by at most this factor."""
_PATIENT_RETRIES = 2
"""However slow the leader has been, the search for another one begins after this many times ``retry_ns``."""


class AdaptiveClient(ClientTiming):
    def __init__(self, config: ClientConfig) -> None:
        self.config = config
        self.awaited_until_ns = {}
        self.asked_ns = 0
        self._is_searching = False
        self._named = NO_NODE
        """While searching: the leader that the latest refusal named."""
        self._retry_ns = config.retry_ns
        self._latency_ns = 0
        """The latency of the last operation, if it was slow."""
        self._repeats: dict[int, int] = {}
        """While searching: how often each server has been asked since it last answered."""

    def on_first_attempt(self, now_ns: int) -> None:
        self.asked_ns = now_ns
        if self.awaited_until_ns:
            self.awaited_until_ns = {}
            self._repeats = {}

    def wait_for_server_ns(self, server: int, now_ns: int) -> int:
        wait_ns = min(self._retry_ns, _PATIENT_RETRIES * self.config.retry_ns)
        if self._is_searching:
            self._repeats[server] = self._repeats.get(server, 0) + 1
            self.awaited_until_ns[server] = now_ns + self._backoff_ns(server)
            return wait_ns // _SEARCHES_PER_RETRY
        if wait_ns < self._retry_ns:
            self.awaited_until_ns[server] = now_ns + self._retry_ns
        return wait_ns

    def wait_for_reader_ns(self, reader: int, now_ns: int) -> int:
        """Each of the other readers gets its turn before this one is asked again."""
        self.awaited_until_ns[reader] = now_ns + len(self.config.readers) * self.config.retry_ns
        return self.config.retry_ns

    def pause_ns(self, refusal: Refusal, now_ns: int) -> int | None:
        names_leader = refusal.leader != NO_NODE
        self.awaited_until_ns.pop(refusal.source, None)
        if not refusal.is_local_read:
            self._is_searching = True
            self._note_named(refusal.leader, now_ns)
            self._repeats.pop(refusal.source, None)
            if names_leader and self.is_awaited(refusal.leader, now_ns):
                return None
        if names_leader and refusal.refused <= QUICK_REDIRECTS:
            return 0
        if refusal.refused > _EAGER_REFUSALS:
            return 2 * self.config.pause_ns
        return self.config.pause_ns

    def on_retry_due(self) -> None:
        if not self._is_searching:
            self._is_searching = True
            self._named = NO_NODE

    def on_success(self, leader: int, now_ns: int) -> None:
        if self._is_searching or self._latency_ns:
            self._adapt_retry(leader, latency_ns=now_ns - self.asked_ns)
            self._is_searching = False

    def on_leader_found(self) -> None:
        self._is_searching = False

    def _note_named(self, leader: int, now_ns: int) -> None:
        """When the leader is in doubt or has changed, the wait so far says nothing about its speed."""
        if leader == NO_NODE or self._named not in (NO_NODE, leader):
            self.asked_ns = now_ns
        if leader != self._named and leader in self.awaited_until_ns:  # it may have been down until now
            self.awaited_until_ns[leader] = min(self.awaited_until_ns[leader], now_ns + self._retry_ns)
        self._named = leader

    def _adapt_retry(self, leader: int, latency_ns: int) -> None:
        """One long wait may have been an outage. It counts only if it was a wait for the leader that the others named."""
        was_for_leader = self._is_searching and leader == self._named
        believed_ns = max(self._latency_ns, self._backoff_ns(leader) if was_for_leader else 0)
        self._retry_ns = self._bounded_ns(2 * min(latency_ns, believed_ns))
        self._latency_ns = latency_ns if 2 * latency_ns > self.config.retry_ns else 0

    def _backoff_ns(self, server: int) -> int:
        """How long to wait before asking this server again."""
        return self._bounded_ns(self._retry_ns << min(self._repeats.get(server, 0), _DOUBLINGS_MAX))

    def _bounded_ns(self, retry_ns: int) -> int:
        """A quarter of the operation's time is left for finding another leader."""
        config = self.config
        return max(config.retry_ns, min(retry_ns, _LONGEST_RETRIES * config.retry_ns, config.timeout_ns * 3 // 4))
