"""Planted bugs of the election: ballots, timeouts, backoff, stepping down."""

from functools import partial

from paxos_impl.acceptor import Acceptor
from paxos_impl.messages import Ballot, Nack
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.election import Election
from paxos_impl.proposing.followers import Followers
from paxos_impl.proposing.leadership import Leadership

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PTP, 2.3", breaks="A", oracle="ballot")
liveness_bug = partial(mutant, paper="PMS, 2.4", breaks="P", oracle="liveness")
harmless = partial(mutant, paper="PMS, 2.4", breaks="")
durable_round_bug = partial(bug, rule="a round is durable before its Prepare is sent")
ballot_owner_bug = partial(bug, rule="each ballot belongs to one node", paper="PTP, 2.1, B1")


@durable_round_bug("P03", source="an earlier Paxos; phxpaxos #145", deployments="classic")
class RoundIsNotLogged(Leadership):
    """The round of a ballot is not logged, so a restart reuses the ballot."""

    def log_round(self, ballot: Ballot) -> None:
        pass


@ballot_owner_bug("P04", source="an earlier Paxos")
class BallotHasNoOwner(Leadership):
    """Ballots do not contain their node's id, so two nodes use the same one."""

    def next_ballot(self) -> Ballot:
        return (self.round + 1, self.config.proposers[0])


@bug("P05", rule="ballots are totally ordered", paper="PTP, 2.1, B1", oracle="promise")
class ComparesRoundsOnly(Acceptor):
    """Ballots are compared by round only."""

    def precedes(self, first: Ballot, second: Ballot) -> bool:
        return first[0] < second[0]


@bug("P05", rule="ballots are totally ordered")
class ProposerComparesRoundsOnly(Proposer):
    """Ballots are compared by round only."""

    def precedes(self, first: Ballot, second: Ballot) -> bool:
        return first[0] < second[0]


@ballot_owner_bug("P20", source="shared ballot field, as in paxi")
class AdoptsBallotFromNack(Proposer):
    """A refused proposer takes the ballot in the Nack as its own."""

    def on_nack(self, source: int, message: Nack) -> None:
        self.leadership.note_round(message.promised)
        if message.ballot == self.leadership.ballot and self.precedes(self.leadership.ballot, message.promised):
            self.leadership.ballot = message.promised


@liveness_bug("P24", rule="a proposer backs off after a lost election", source="duelling proposers")
class RetriesWithoutBackoff(Election):
    """A proposer that loses an election begins the next one at once."""

    def must_yield(self, promised: Ballot) -> bool:
        if not super().must_yield(promised):
            return False
        self.step_down(f"{promised} was promised")
        self.begin_phase_1()
        return False


@liveness_bug(
    "E14", rule="pre-vote comes first", paper="Ongaro's thesis, 9.6", source="etcd #9241; SecureValueRecovery #4"
)
class SkipsPreVote(Election):
    """There is no pre-vote, so a returning node deposes the leader."""

    def ask_for_pre_votes(self) -> None:
        self.begin_phase_1()


@harmless(
    "E15",
    rule="each election timeout is random",
    equivalent="among candidates of one round, the highest node gets all promises and wins",
)
class FixedTimeouts(Election):
    """Election timeouts are fixed and equal."""

    def election_wait_ns(self) -> int:
        return self.config.election_timeout_ns


@bug("E17", rule="a leader that sees a higher ballot steps down", paper="PMS, 2.3", breaks="LDA", oracle="decision")
class NackIsAcknowledgement(Proposer):
    """A Nack counts as a vote."""

    def on_nack(self, source: int, message: Nack) -> None:
        for slot, proposal in list(self.slots.proposals.items()):
            proposal.accepted_by.add(source)
            if self.quorums.is_chosen(proposal):
                self.phases.on_chosen(slot, proposal.value)


@liveness_bug("E20", rule="a leader that hears no quorum steps down", paper="Ongaro's thesis, 6.2")
class SkipsCheckQuorum(Followers):
    """A leader that hears from no acceptor keeps leading (no check-quorum)."""

    def hears_quorum(self) -> bool:
        return True


@liveness_bug("E21", rule="a node without a leader keeps campaigning")
class CampaignsOnlyOnce(Election):
    """A node that has stepped down never campaigns again."""

    def step_down(self, reason: str) -> None:
        super().step_down(reason)
        self.clear_timer("election")


@liveness_bug("E22", rule="a new round is above every round seen", paper="PTP, 2.3")
class IgnoresOtherRounds(Leadership):
    """A node ignores the rounds of others, so it never wins once it lags."""

    def note_round(self, ballot: Ballot) -> None:
        pass


@bug("E23", rule="the last round tried is recovered", deployments="classic")
class RoundIsNotRecovered(Leadership):
    """A restart forgets the rounds of the log."""

    def recover_round(self, round_: int) -> None:
        pass


@bug("E24", rule="each ballot needs its own phase 1", paper="PMS, 3")
class RaisesBallotWithoutPhase1(Election):
    """A leader refused by a higher ballot raises its round and continues without a new phase 1."""

    def must_yield(self, promised: Ballot) -> bool:
        if self.leadership.state == "leading" and super().must_yield(promised):
            self.leadership.ballot = self.leadership.next_ballot()
            return False
        return super().must_yield(promised)


@liveness_bug("E25", rule="backoff is bounded")
class UnboundedBackoff(Election):
    """Each lost election lengthens the wait, without a bound."""

    def backoff_factor(self) -> int:
        return 1 << 2 * min(self.failures, 6)


@liveness_bug(
    "E18",
    rule="timestamps move with a clock that is set back",
    paper="Ongaro's thesis, 9.6",
    source="this project's own Paxos",
)
class LeaderHeardInTheFuture(Acceptor):
    """After the clock is set back, the leader counts as heard in the future and is protected until then."""

    def on_clock_set_back(self, by_ns: int) -> None:
        pass


@bug("E26", rule="a new round is above every round tried", breaks="AP", oracle="ballot, liveness")
class ReusesFailedBallot(Leadership):
    """A failed election is repeated with the same ballot."""

    def next_ballot(self) -> Ballot:
        return self.ballot if self.ballot[0] == self.round else super().next_ballot()


@durable_round_bug("E27")
class LogsPreviousRound(Leadership):
    """The previous round is logged instead of the new one."""

    def log_round(self, ballot: Ballot) -> None:
        super().log_round((ballot[0] - 1, ballot[1]))


@liveness_bug("E28", rule="a node without a leader keeps campaigning")
class PreVotesOnlyOnce(Election):
    """After a failed pre-vote, a node never tries again."""

    def ask_for_pre_votes(self) -> None:
        super().ask_for_pre_votes()
        self.clear_timer("election")


@harmless(
    "EQ1",
    rule="a leader that sees a higher ballot steps down",
    paper="PMS, 2.3 (the refusal is an optimisation)",
    equivalent="its slots get no quorum, and the next leader's heartbeat or check-quorum makes it step down",
)
class NeverYieldsToNacks(Election):
    """A leader ignores Nacks."""

    def must_yield(self, promised: Ballot) -> bool:
        return False


@harmless(
    "EQ2",
    rule="a proposer backs off after a lost election",
    equivalent="timeouts are random and pre-vote lets one candidate through, so duels end by themselves",
)
class ConstantBackoff(Election):
    """There is no backoff."""

    def backoff_factor(self) -> int:
        return 1


@harmless(
    "EQ3",
    rule="a new round is above every round seen",
    paper="PTP, 2.3",
    equivalent="ballots must increase, but need not be consecutive",
)
class SkipsTwoRounds(Leadership):
    """Each attempt skips two rounds."""

    def next_ballot(self) -> Ballot:
        return (self.round + 3, self.node)


@harmless(
    "EQ4",
    rule="a ballot is given up after an election timeout",
    equivalent="the same Prepare is answered again, and a higher ballot still ends it",
)
class RepeatsPhase1(Election):
    """A phase 1 that times out is repeated with the same ballot."""

    def on_phase_1_timeout(self) -> None:
        self.quorums.collector.send_prepare(self.config.acceptors)
        self.await_leader()


@bug(
    "E30",
    rule="a lagging replica does not lead",
    paper="Ongaro's thesis, 3.6.1",
    breaks="P",
    oracle="election",
    deployments="collapsed",
)
class LaggardMayLead(Acceptor):
    """A replica that lags far behind is granted pre-votes."""

    def is_caught_up(self, learned: int) -> bool:
        return True
