"""CallSession: the protocol's client session, extended for a client that lives long and shares its cluster."""

from typing import Any

from msgspec.structs import replace

from paxos_impl.client import ClientSession, Finished
from paxos_impl.library.arguments import DESCRIBED
from paxos_impl.messages import BUSY, EXPIRED, MALFORMED, NO_NODE, Command, Reply, Request
from paxos_impl.state.sessions import CLOSE
from paxos_impl.timing.interface import QUICK_REDIRECTS


class CallSession(ClientSession):
    ticket: Any = None
    """What the caller knows the current command by."""
    postponed: tuple[int, str] = (-1, "")
    """The last command that a leader has put off with a reason, and that reason."""
    retried_ns = 0
    """When a request was last repeated."""

    def has_timed_out(self, now_ns: int) -> bool:
        return now_ns >= self._give_up_ns

    def is_answered_by(self, reply: Reply) -> bool:
        return self._operation is not None and self.answers(reply, self._operation)

    def awaits(self, server: int) -> bool:
        """Whether that server has been sent the request, and has not refused it."""
        return server in self.timing.awaited_until_ns or (server == self.server and self._unanswered > self._refused)

    def is_redirected(self) -> bool:
        """Whether its first few attempts were all refused, so that the next one is no copy."""
        return self._unanswered == self._refused <= QUICK_REDIRECTS

    def retry_at(self, leader: int, now_ns: int) -> None:
        self.server = leader
        self.retried_ns = now_ns
        self.timing.on_leader_found()
        self._attempt(now_ns)

    def shorten_timeout(self, waited_ns: int) -> None:
        """Count the time that the command has waited before it was invoked."""
        assert self.deadline_ns is not None
        self._give_up_ns -= waited_ns
        self.deadline_ns = min(self.deadline_ns, self._give_up_ns)

    def on_unsuccessful_reply(self, now_ns: int, source: int, reply: Reply) -> Finished | None:
        """Like ``on_reply``, but repeats the command in a new session if the old one expired before it ran.

        That is certain if all other attempts were refused, because the library's networks never duplicate a request.
        """
        command = self._operation
        assert command is not None
        if reply.status == BUSY and reply.result:
            self.postponed = (reply.seq, str(reply.result))
        has_expired = reply.status == EXPIRED and reply.result is None and reply.seq == command.seq
        is_only_attempt = self._unanswered - self._refused == 1
        is_invalid = reply.status == MALFORMED and reply.seq == command.seq
        if is_invalid and self._unanswered - self._refused > 1 and command.value.startswith(DESCRIBED):
            return self._finish("info", None, source, reply.result)  # a leader with other code may have taken it
        if not (has_expired and is_only_attempt):
            return self.on_reply(now_ns, source, reply)
        self.session = 0
        self.seq = self.next_seq()  # several learners may report the same expiry
        self._operation = replace(command, seq=self.seq)
        self._first_attempt(now_ns)
        return None

    def abandon(self, reason: str) -> Finished:
        """Stop retrying the command. The session can take another."""
        return self._finish("fail" if self.is_definite_failure() else "info", None, NO_NODE, reason)

    def release_request(self) -> Request:
        return Request(Command(self.client, self.next_seq(), self.session, CLOSE, ""))
