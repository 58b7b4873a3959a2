"""Retries: which of a channel's overdue commands are sent again.

If each of hundreds of commands searched for the leader by itself, their copies could keep the links full for good.

Rules
* Only one command, the **scout**, retries without evidence, and only while nothing succeeds.
* The others wait for a success. They are then sent to that leader, unless it may still be working on them.
* If a scout succeeds and the others do not, they were probably lost, so there are more scouts the next time.
"""

from paxos_impl.client import Finished
from paxos_impl.library.clients.session import CallSession
from paxos_impl.messages import Reply

SCOUTS_FACTOR = 4
SCOUTS_MAX = 1024


class Retries:
    def __init__(self, quiet_ns: int) -> None:
        self._quiet_ns = quiet_ns
        self._scouts_max = 1
        self.scouts: set[CallSession] = set()
        """The channel removes a session when its command ends."""
        self._succeeded_ns = 0
        self._served_until_ns = 0
        """When the latest successful request was first sent. An older one without an answer has been overtaken."""

    def note_success(self, session: CallSession, reply: Reply, now_ns: int) -> None:
        """Call this before the session handles the reply."""
        self._succeeded_ns = now_ns
        if not session.is_answered_by(reply):
            return  # the answer to a copy of an earlier request
        self._served_until_ns = session.timing.asked_ns
        if session.retried_ns < session.timing.asked_ns:
            self._scouts_max = 1
        elif session in self.scouts:
            self._scouts_max = min(SCOUTS_MAX, self._scouts_max + SCOUTS_FACTOR - 1)

    def on_due(self, session: CallSession, leader: int, now_ns: int) -> Finished | None:
        """Pass the newest command first: it has the most time left to scout. A command that must wait stays due."""
        if session.has_timed_out(now_ns):
            return session.on_time(now_ns)
        sent_ns = max(session.timing.asked_ns, session.retried_ns)
        is_missed = not session.awaits(leader) or self._served_until_ns > sent_ns + self._quiet_ns
        if session.is_redirected() or self._may_scout(session, now_ns):
            session.retried_ns = now_ns
            return session.on_time(now_ns)
        if is_missed and self._succeeded_ns > sent_ns:
            session.retry_at(leader, now_ns)
        return None

    def _may_scout(self, session: CallSession, now_ns: int) -> bool:
        if now_ns - self._succeeded_ns < self._quiet_ns:
            return False
        if len(self.scouts) < self._scouts_max:
            self.scouts.add(session)
        return session in self.scouts
