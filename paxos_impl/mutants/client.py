"""Planted bugs of the client sessions: what is executed once, and what a client may call a failure."""

from __future__ import annotations

from functools import partial
from typing import Any

from paxos_impl.client import ClientSession, OutcomeType
from paxos_impl.learner import Learner
from paxos_impl.messages import OK, Command, Reply
from paxos_impl.mutants.registry import mutant
from paxos_impl.sessions import DUPLICATE, Outcome, Session, StateMachine

bug = partial(mutant, paper="Ongaro's thesis, 6.3", oracle="witness, linearizability", breaks="L")


@bug("C01", rule="a command is executed once", breaks="X", oracle="exactly-once", difficulty="easy")
class NoDeduplication(StateMachine):
    """A retry that is chosen again is executed again."""

    def remember(self, session: Session, command: Command, result: Any) -> None:
        pass


@bug(
    "C02",
    rule="sessions are part of the replicated state",
    breaks="X",
    source="curvine #676",
    oracle="exactly-once",
    difficulty="easy",
)
class DeduplicatesAtTheLeader(StateMachine):
    """Only the leader's memory has the executed commands, so a command that is chosen twice is executed twice."""

    def is_duplicate(self, session: Session, command: Command) -> bool:
        return False


@bug(
    "C05",
    rule="a command of a session that is gone is not executed",
    breaks="X",
    source="apache/iggy PR 3934",
    oracle="exactly-once",
    difficulty="hard",
)
class ExecutesWithoutSession(StateMachine):
    """A command whose session was evicted is still executed."""

    def without_session(self, command: Command) -> Outcome:
        return Outcome("applied", "ok", self.store.execute(command))


@bug(
    "C07",
    rule="fail means that the operation definitely did not happen",
    paper="Jepsen's histories; design of the client session",
    source="phantom entries, Kongfy blog on Paxos ghost entries",
    difficulty="easy",
)
class TimeoutIsFailure(ClientSession):
    """A timeout is reported as a failure."""

    def is_definite_failure(self) -> bool:
        return True


@bug("C11", rule="sessions end by the log, never by a clock", breaks="RX", oracle="decision")
class ExpiresByClock(Learner):
    """A session ends after a time on the applying node's clock."""

    def apply(self, slot: int) -> None:
        used: dict[int, int] = self.__dict__.setdefault("used_ns", {})
        for command in self.chosen.decided[slot]:
            if self.context.now_ns - used.get(command.client, self.context.now_ns) > 300_000_000:
                self.machine.sessions.pop(command.client, None)
            used[command.client] = self.context.now_ns
        super().apply(slot)


@bug("C20", rule="an answer names the operation it is for")
class TakesAnyAnswer(ClientSession):
    """A client takes the answer to an earlier operation for that to the current one."""

    def answers(self, reply: Reply, operation: Command) -> bool:
        return self.session > 0


@bug(
    "C21",
    rule="every operation of a session has a seq of its own",
    breaks="IX",
    source="sequence numbers that wrap",
    oracle="exactly-once, witness",
    difficulty="easy",
)
class NumbersWrap(ClientSession):
    """Operation numbers wrap around after eight."""

    def next_seq(self) -> int:
        return self.seq % 8 + 1


@bug("C22", rule="a retry gets the same answer", difficulty="easy")
class ForgetsTheResult(StateMachine):
    """The session remembers that a command was executed, not what it returned."""

    def remember(self, session: Session, command: Command, result: Any) -> None:
        super().remember(session, command, [False, None] if command.f == "cas" else result)


@bug("C23", rule="a command is executed once, also one without effect", breaks="X", oracle="exactly-once")
class FailedCasNotRemembered(StateMachine):
    """A compare-and-set that failed is not remembered, so its retry may succeed."""

    def remember(self, session: Session, command: Command, result: Any) -> None:
        if command.f != "cas" or result[0]:
            super().remember(session, command, result)


@bug("C24", rule="only the same seq is answered from the session", difficulty="easy", deployments="collapsed")
class AnswersFromTheSession(StateMachine):
    """A leader answers a new command with the result of the previous one."""

    def cached(self, command: Command) -> Outcome | None:
        session = self.sessions.get(command.client)
        return None if session is None or not session.seq else Outcome("duplicate", "ok", session.result)


@bug("C25", rule="the least recently used session is evicted", breaks="P", oracle="liveness", difficulty="hard")
class EvictsTheNewest(StateMachine):
    """The most recently used session is evicted."""

    def session_to_evict(self) -> int:
        return next(reversed(self.sessions))


@bug(
    "C26",
    rule="a retry repeats the command under the same session",
    breaks="X",
    oracle="witness, exactly-once",
    difficulty="easy",
)
class RetriesUnderAnotherSession(ClientSession):
    """A retry after a timeout opens another session."""

    def must_try_next_server(self) -> bool:
        self.session = 0
        return super().must_try_next_server()


@bug("C27", rule="fail means that the operation definitely did not happen", difficulty="hard")
class ExpiryIsFailure(ClientSession):
    """An expired session is reported as a failure."""

    def outcome_of_expiry(self) -> OutcomeType:
        return "fail"


@bug("C28", rule="local reads are monotonic", paper="PTP, 3.3.4", oracle="local-reads")
class ForgetsTheVersion(ClientSession):
    """A client forgets which version it read last."""

    def note_version(self, version: int) -> None:
        pass


@bug(
    "CQ1",
    rule="only the same seq is answered from the session",
    breaks="",
    equivalent="a client has one operation in flight and knows to which one an answer belongs",
    oracle="",
)
class AnswersLowerSeq(StateMachine):
    """A seq below the last one is answered with the last result."""

    def answer_again(self, session: Session, command: Command) -> Outcome:
        if command.seq < session.seq:
            return Outcome(DUPLICATE, OK, session.result)
        return super().answer_again(session, command)


@bug("C30", rule="a repeated read is read again", oracle="witness")
class RepeatedReadFromSession(StateMachine):
    """A retried read is answered from its session, which does not keep the results of reads."""

    def answer_again(self, session: Session, command: Command) -> Outcome:
        if command.f == "read" and command.seq == session.seq:
            return Outcome(DUPLICATE, OK, session.result)
        return super().answer_again(session, command)
