"""Small edits to the built-in Paxos, as a user would plant them. A comment marks the line that an explanation must name."""

from paxos_impl.acceptor import Acceptor
from paxos_impl.learning.applier import Applier
from paxos_impl.messages import Accepted, PreVoteReply
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposing.phases import Phases
from paxos_impl.proposing.requests import Requests


@mutant("REPEAT", "a repeated Accept bypasses the send barrier", rule="durable vote", breaks="D")
class AnswersRepeatAtOnce(Acceptor):
    def on_accept(self, source, message):
        if source != self.node and self.has_voted(message.ballot, message.slot, message.value):
            self.context.gate.outbox.append((source, Accepted(message.ballot, message.slot)))  # REPEAT
        else:
            super().on_accept(source, message)


@mutant("UNLOGGED", "a promise is not logged", rule="durable promise", breaks="A")
class PromiseNotLogged(Acceptor):
    def log_promise(self, ballot):
        pass


@mutant("RAISES", "a late vote raises an exception", rule="no crash", breaks="P")
class LateVoteRaises(Phases):
    def add_vote(self, source, message):
        self.slots.proposals[message.slot].accepted_by.discard(source)  # RAISES
        super().add_vote(source, message)


@mutant("REFUSES", "no pre-vote is granted", rule="election", breaks="P")
class RefusesPreVotes(Acceptor):
    def on_pre_vote(self, source, message):
        self.send(source, PreVoteReply(message.ballot, self.is_willing(), self.promised))

    def is_willing(self):
        return self.floor > 0  # REFUSES


@mutant("IGNORES", "new commands are taken for retries", rule="requests", breaks="P")
class IgnoresRequests(Requests):
    def is_in_progress(self, command):
        return command.seq >= 0  # IGNORES


@mutant("SILENT", "large slots get no vote", rule="votes", breaks="P")
class StopsVoting(Acceptor):
    def on_accept(self, source, message):
        if message.slot > 2:  # SILENT
            return
        super().on_accept(source, message)


@mutant("LIAR", "followers hold other data than they trace", rule="state machine", breaks="R")
class LyingFollower(Applier):
    def execute(self, slot, value, answers_clients):
        super().execute(slot, value, answers_clients)
        if not answers_clients:
            self.machine.store.data.clear()

    def state_digest(self):
        return 0

    def __init__(self, context, machine):
        super().__init__(context, machine)
        trace = self.trace
        self.trace = lambda kind, ballot, slot, value, extra: trace(kind, ballot, slot, value, [0, extra[1]])
