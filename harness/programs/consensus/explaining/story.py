"""Chooses the ballots that explain the dispute, and collects what belongs to each."""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.failures.explaining.traffic import AT_ONCE_NS
from harness.programs.consensus.checkers.ballot_order import readings
from harness.programs.consensus.explaining.agents import Agent
from harness.programs.consensus.explaining.conversation import Conversation, Delivery, Sent
from harness.programs.consensus.explaining.dispute import Dispute, Print, Verb
from harness.programs.consensus.explaining.likely_messages import Leads
from harness.programs.consensus.explaining.pairing import Cause, Pairing
from harness.programs.consensus.explaining.routers import bypass_routers

RULES_OF_PROPOSALS = ("vote/two-values", "vote/contradicts-quorum", "vote/unsafe-value", "promise/no-quorum")
MAX_BALLOTS = 5
"""Those with votes. The ballots of the violation are told in any case."""
MAX_DECISIONS = 6
MAX_REPLIES = 9
MAX_PARTS = 2000
MAX_SEARCHED = 100_000
"""A leader may have received its promises long before it proposes."""
DEPTH_WITH_VOTES = 3
"""From a decision back through two agents that have passed it on."""
DEPTH_WITHOUT_VOTES = 5
"""From a decision back to its votes, their proposal, its promises and their request."""


class Reply(NamedTuple):
    """A message that reports a promise or a vote, as somebody receives it."""

    delivery: Delivery
    step: Print


@dataclass(eq=False)
class Proposal:
    value: str
    votes: list[Print] = field(default_factory=list)
    copies: list[Sent] = field(default_factory=list)
    """The messages that carry it, the earliest first. Empty if they are not known."""
    promises: list[Reply] = field(default_factory=list)
    """Those that the proposer had received since it began the ballot. They may belong to other ballots."""
    leads: list[Delivery] = field(default_factory=list)
    """What the proposer had received, if no promise can be recognized."""

    @property
    def time_ns(self) -> int:
        """That of the first vote, if the messages are not known."""
        return (self.copies or self.votes)[0].time_ns


@dataclass(eq=False)
class Ballot:
    name: str
    promises: list[Print] = field(default_factory=list)
    proposals: list[Proposal] = field(default_factory=list)
    """More than one only if the ballot has been reused."""

    def first_promises(self) -> tuple[list[Print], list[Print]]:
        """Each acceptor's first promise: those before the last proposal, and those after it."""
        firsts = {one.step.agent: one for one in reversed(self.promises)}
        promises = [firsts[agent] for agent in sorted(firsts)]
        if not self.proposals:
            return promises, []
        proposed_ns = max(proposal.time_ns for proposal in self.proposals)
        received = {reply.step for proposal in self.proposals for reply in proposal.promises}
        late = [one for one in promises if one.time_ns > proposed_ns and one not in received]
        return [one for one in promises if one not in late], late


@dataclass(eq=False)
class Decision:
    learned: Print
    votes: list[Reply]
    """Those that the learner had received."""
    leads: list[Delivery]
    """Its other messages that probably matter, the latest first."""
    votes_of_teller: list[Reply]
    """If another agent has told it the value: the votes which that agent had received when it first told anybody."""


class Story:
    """Without votes, ``ballots`` is empty, and each of ``proposals`` is the broadcast of a value."""

    def __init__(self, dispute: Dispute, conversation: Conversation) -> None:
        bypass_routers(dispute, conversation)
        self.dispute = dispute
        self.conversation = conversation
        self.leads = Leads(dispute, conversation)
        self._pairings: dict[Verb, Pairing] = {
            "promised": Pairing(dispute, conversation, "promised"),
            "accepted": Pairing(dispute, conversation, "accepted"),
        }
        self._all_ballots = _ballots_in(dispute)
        self.decisions = [self._decision(one) for one in self._chosen_decisions()]
        self.ballots = self._chosen_ballots()
        self.proposals = [proposal for ballot in self.ballots for proposal in ballot.proposals]
        for ballot in self.ballots:
            for proposal in ballot.proposals:
                proposal.promises = self._relevant_promises(ballot, proposal)
        self.followed = self._follow_leads()
        """The leads of the decisions, and of the steps and proposals that could not be paired."""
        if not self.proposals:
            self.proposals = self._broadcasts()
            promises = [lead for proposal in self.proposals for lead in proposal.leads]
            self.followed += self.leads.follow(promises, set(), max_depth=2)

    @property
    def untold_ballots(self) -> int:
        """Those that are left out, although they have begun in this very instance."""
        untold = (ballot for ballot in self._all_ballots.values() if ballot not in self.ballots)
        return sum(bool(ballot.proposals or ballot.promises[0].step.instance) for ballot in untold)

    @property
    def unsafe_proposal(self) -> Proposal | None:
        """The one that the first broken rule forbids, if that is a rule for proposals."""
        offence = self.dispute.offence
        if offence is None or offence.rule not in RULES_OF_PROPOSALS:
            return None
        proof = set(self.dispute.proof)
        return next((proposal for proposal in reversed(self.proposals) if proof.intersection(proposal.votes)), None)

    def cause_of(self, one: Print) -> Cause:
        return Cause() if one.verb == "learned" else self._pairings[one.verb].cause_of(one)

    def replies_to(self, one: Print) -> list[Sent]:
        return self._pairings[one.verb].replies_to(one)

    def is_unexplained(self, one: Print) -> bool:
        cause = self.cause_of(one)
        return one.verb != "learned" and not cause.request and not cause.own

    def omits_vote(self, reply: Sent, promise: Print) -> bool:
        """Whether the reply to a promise lacks the value of the acceptor's last vote, although requests show values.

        A reply may go on in further lines or sends, so what follows it at once must lack the value too.
        """
        vote = self.dispute.latest_vote(promise, min(reply.time_ns, promise.time_ns))
        if vote is None or self.is_unexplained(vote):
            return False
        following = self.conversation.sent_after(reply.sender, reply.time_ns, MAX_PARTS)
        parts = [
            one for one in following if one.time_ns - reply.time_ns <= AT_ONCE_NS and one.send.peer == reply.send.peer
        ]
        are_readable = all(one.send.content and one.content.values is not None for one in (reply, *parts))
        items = self.dispute.items_of(vote.step.value)
        return are_readable and not any(one.content.contains(items) for one in (reply, *parts))

    def steps(self) -> list[Print]:
        """Those to show, and all that the summary mentions. Repeats of a step count only if something refers to them."""
        told = [one for ballot in self.ballots for one in ballot.promises]
        told += [vote for proposal in self.proposals for vote in proposal.votes]
        timely = [one for ballot in self.ballots for one in ballot.first_promises()[0]]
        told += filter(None, (self.dispute.latest_vote(one, one.time_ns) for one in timely))
        firsts = {one.identity: one for one in reversed(told)}
        learned = {
            (one.step.agent, one.step.value): one for one in reversed(self.dispute.prints) if one.verb == "learned"
        }
        cited = [reply.step for proposal in self.proposals for reply in proposal.promises]
        cited += [decision.learned for decision in self.decisions]
        steps = {*firsts.values(), *learned.values(), *cited, *self.dispute.proof}
        return [one for one in self.dispute.prints if one in steps]

    # -- ballots

    def _chosen_ballots(self) -> list[Ballot]:
        """Those of the violation, those of the learned values, and the latest with votes."""
        names = [one.step.ballot for one in self.dispute.proof if one.step.ballot]
        votes = [one for one in self.dispute.prints if one.verb == "accepted"]
        learned = [self.last_vote_for(decision.learned) for decision in self.decisions]
        others = [one.step.ballot for one in (*filter(None, learned), *reversed(votes))]
        names = list(dict.fromkeys(names + others))[: max(MAX_BALLOTS, len(set(names)))]
        proposals = [proposal for name in names for proposal in self._all_ballots[name].proposals]
        for proposal in proposals:
            self._add_messages(proposal)
        return [ballot for name, ballot in self._all_ballots.items() if name in names]

    def last_vote_for(self, learned: Print) -> Print | None:
        votes = (one for one in reversed(self.dispute.prints) if one.verb == "accepted")
        return next(
            (one for one in votes if one.step.value == learned.step.value and one.time_ns <= learned.time_ns), None
        )

    def _add_messages(self, proposal: Proposal) -> None:
        requests = (self._pairings["accepted"].requests_for(vote) for vote in proposal.votes)
        proposal.copies = min(filter(None, requests), key=lambda copies: copies[0].time_ns, default=[])
        if not proposal.copies:
            return
        first = proposal.copies[0]
        ballot = self._all_ballots[proposal.votes[0].step.ballot]
        prepares = [message for one in ballot.promises for message in self._pairings["promised"].requests_for(one)]
        began_ns = min(
            (one.time_ns for one in prepares if self._is_of_same_incarnation(one, first)), default=first.time_ns
        )
        proposal.promises = [
            reply
            for reply in self._replies_before(first.sender, first.time_ns, "promised")
            if reply.delivery.time_ns >= began_ns or reply.step.step.ballot == ballot.name
        ][-MAX_REPLIES:]
        if not proposal.promises and not any(map(self.replies_to, ballot.promises)):
            proposal.leads = self.leads.before(first.sender, first.time_ns)

    def own_promises(self, ballot: Ballot, proposal: Proposal) -> list[Print]:
        """Those that the proposer had given to itself."""
        first = proposal.copies[0]
        own = [one for one in ballot.promises if self.conversation.agents.printer_of(one) == first.sender]
        return [one for one in own if one.time_ns <= first.time_ns and self.cause_of(one).own]

    def _relevant_promises(self, ballot: Ballot, proposal: Proposal) -> list[Reply]:
        """Leaves out those for other ballots, if the right ones are enough and they cannot have changed the value."""
        current = [reply for reply in proposal.promises if reply.step.step.ballot == ballot.name]
        if not current or not self._are_enough([*self.own_promises(ballot, proposal), *(one.step for one in current)]):
            return proposal.promises
        reports = {self._report(reply) for reply in current}
        differing = [reply for reply in proposal.promises if self._report(reply) not in reports]
        if proposal is not self.unsafe_proposal:
            differing = [reply for reply in differing if self.leads.values_in(reply.delivery.message)]
        return [reply for reply in proposal.promises if reply in current or reply in differing]

    def _report(self, reply: Reply) -> tuple[str, str, tuple[str, ...]]:
        """What a promise tells the proposer: the acceptor, the ballot of its last vote, and the values."""
        vote = self.dispute.latest_vote(reply.step, reply.step.time_ns)
        values = self.leads.values_in(reply.delivery.message)
        return reply.step.step.agent, vote.step.ballot if vote else "", tuple(values)

    def _are_enough(self, promises: list[Print]) -> bool:
        """Whether the other acceptors are too few for a quorum."""
        votes = self.dispute.votes
        return votes is not None and votes.acceptors - len({one.step.agent for one in promises}) < votes.quorum

    def _is_of_same_incarnation(self, one: Sent, other: Sent) -> bool:
        return one.sender == other.sender and not self.conversation.has_restarted(
            one.sender, one.time_ns, other.time_ns
        )

    def _replies_before(self, agent: Agent, time_ns: int, verb: Verb) -> list[Reply]:
        received = reversed(self.conversation.received_before(agent, time_ns, MAX_SEARCHED))
        steps = ((delivery, self._pairings[verb].step_of(delivery.message)) for delivery in received)
        return [Reply(delivery, step) for delivery, step in steps if step]

    # -- decisions

    def _chosen_decisions(self) -> list[Print]:
        learned = [one for one in self.dispute.prints if one.verb == "learned"]
        first_of_value = {one.step.value: one for one in reversed(learned)}
        chosen = [*(one for one in self.dispute.proof if one in learned), *first_of_value.values()]
        return [one for one in learned if one in chosen[:MAX_DECISIONS]]

    def votes_elsewhere(self, learned: Print) -> list[Print]:
        """If nobody had voted for the learned value in this instance: the votes for it in the last other one."""
        value = learned.step.value
        if self.last_vote_for(learned) or not self.dispute.record.items_of(value):
            return []
        earlier = (one for one in self.dispute.all_prints if one.time_ns <= learned.time_ns)
        votes = [one for one in earlier if one.verb == "accepted" and one.step.value == value]
        return [vote for vote in votes if vote.step.instance == votes[-1].step.instance]

    def _decision(self, learned: Print) -> Decision:
        agent = self.conversation.agents.printer_of(learned)
        leads = self.leads.before(agent, learned.time_ns, learned.step.value)
        votes = self._replies_before(agent, learned.time_ns, "accepted")[-MAX_REPLIES:]
        reported = {reply.delivery for reply in votes}
        others = [lead for lead in leads if lead not in reported]
        if not reported.isdisjoint(leads):
            return Decision(learned, self._deciding(votes, learned.step.value), others, [])
        if leads and learned.step.value in self.leads.values_in(leads[0].message):
            return Decision(learned, [], leads, self._votes_behind(leads[0].message, learned.step.value))
        # Other messages have come since the votes, and any of them may be the cause too.
        return Decision(learned, self._deciding(votes, learned.step.value), leads[:1] if votes else leads, [])

    def _deciding(self, replies: list[Reply], value: str) -> list[Reply]:
        """If one ballot has a quorum for the value among these votes, the other ballots only distract."""
        by_ballot: defaultdict[str, list[Reply]] = defaultdict(list)
        for reply in replies:
            if reply.step.step.value == value:
                by_ballot[reply.step.step.ballot].append(reply)
        votes = self.dispute.votes
        for alike in by_ballot.values():
            if votes and len({reply.step.step.agent for reply in alike}) >= votes.quorum:
                return alike
        return replies

    def _votes_behind(self, message: Sent, value: str) -> list[Reply]:
        alike = (one for one in self.conversation.sent[message.sender] if one.content.kind == message.content.kind)
        first = next(one for one in alike if value in self.leads.values_in(one))
        votes = self._replies_before(first.sender, first.time_ns, "accepted")[-MAX_REPLIES:]
        is_voted_for = any(one.verb == "accepted" and one.step.value == value for one in self.dispute.prints)
        return self._deciding(votes, value) if is_voted_for else []

    # -- what cannot be paired

    def _follow_leads(self) -> list[Delivery]:
        known = {message for proposal in self.proposals for message in proposal.copies}
        known |= {reply for one in self.dispute.prints if one.verb != "learned" for reply in self.replies_to(one)}
        has_messages = any(proposal.copies for proposal in self.proposals)
        without_votes = [one for one in self.decisions if not one.votes and not one.votes_of_teller]
        unexplained = [one for one in without_votes if not self.votes_elsewhere(one.learned)]
        leads = [lead for decision in unexplained for lead in decision.leads]
        leads += [lead for proposal in self.proposals for lead in proposal.leads]
        for one in self.dispute.proof if not has_messages else ():
            if self.is_unexplained(one):
                leads += self.conversation.just_received(self.conversation.agents.printer_of(one), one.time_ns)[:1]
        if not has_messages:
            return self.leads.follow(leads, known, DEPTH_WITHOUT_VOTES)
        known |= {one for one in self.conversation.messages if not self.leads.values_in(one)}
        return self.leads.follow(leads, known, DEPTH_WITH_VOTES)

    def _broadcasts(self) -> list[Proposal]:
        """For each value of the violation, the last broadcast that has led to it, of the kind that first spread it."""
        proposals = []
        for value in dict.fromkeys(one.step.value for one in self.dispute.proof):
            with_value = [one for one in self.leads.messages if value in self.leads.values_in(one)]
            first = next(filter(self.leads.is_broadcast, with_value), None)
            if first is None:
                continue
            reached = [one.message for one in self.followed if one.message in with_value]
            alike = [one for one in reached if one.content.kind == first.content.kind and self.leads.is_broadcast(one)]
            copies = self.leads.copies_of(max(alike, key=lambda one: one.time_ns, default=first))
            leads = self.leads.before(copies[0].sender, copies[0].time_ns)
            proposals.append(Proposal(value, copies=copies, leads=leads))
        return sorted(proposals, key=lambda proposal: proposal.copies[0].time_ns)


def _ballots_in(dispute: Dispute) -> dict[str, Ballot]:
    """The lowest comes first."""
    ballots: dict[str, Ballot] = {}
    votes: defaultdict[tuple[str, str], list[Print]] = defaultdict(list)
    for one in dispute.prints:
        if one.verb != "learned":
            ballot = ballots.setdefault(one.step.ballot, Ballot(one.step.ballot))
            steps = ballot.promises if one.verb == "promised" else votes[ballot.name, one.step.value]
            steps.append(one)
    for (name, value), steps in votes.items():
        ballots[name].proposals.append(Proposal(value, steps))
    order = next(readings(ballots))
    return {name: ballots[name] for name in sorted(ballots, key=order.__getitem__)}
