"""A long answer to a repeated Prepare is sent less and less often, because the first may still be on its way."""

from paxos_impl.messages import Prepare, Promise, value_bytes
from paxos_impl.timing.backoff import Backoff

_SHORT_BYTES = 1 << 12


class RepeatedPromises:
    def __init__(self, election_timeout_ns: int) -> None:
        self.timeout_ns = election_timeout_ns
        self.latest: dict[int, tuple[Prepare, Backoff]] = {}
        """Candidate -> its latest request that had a long answer."""

    def permit(self, candidate: int, request: Prepare, pages: list[Promise], now_ns: int) -> bool:
        if sum(value_bytes(vote.value) for page in pages for vote in page.votes) <= _SHORT_BYTES:
            return True
        earlier, backoff = self.latest.get(candidate, (None, None))
        if backoff is None or earlier != request:
            backoff = Backoff(self.timeout_ns // 2, 2 * self.timeout_ns)
            self.latest[candidate] = (request, backoff)
        if not backoff.is_due(now_ns):
            return False
        backoff.note_attempt(now_ns)
        return True
