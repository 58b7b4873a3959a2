"""The summary of a dispute: two sentences for each ballot, and one for each decision."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator

from harness.programs.consensus.checkers.printed_record import quoted
from harness.programs.consensus.explaining.agent_names import AgentNames
from harness.programs.consensus.explaining.conversation import Delivery, Sent
from harness.programs.consensus.explaining.dispute import Print
from harness.programs.consensus.explaining.story import Ballot, Decision, Proposal, Reply, Story
from harness.text.lists import joined
from harness.text.plurals import plural
from harness.text.times import instant

BROKEN_PROMISE = "promise/broken"


class Sentences:
    def __init__(self, story: Story, names: AgentNames) -> None:
        self._story = story
        self._dispute = story.dispute
        self._names = names

    def __iter__(self) -> Iterator[str]:
        """A decision follows the ballot that had last voted for its value."""
        story = self._story
        decisions: defaultdict[str, list[Decision]] = defaultdict(list)
        for decision in story.decisions:
            vote = story.last_vote_for(decision.learned)
            decisions[vote.step.ballot if vote else ""].append(decision)
        for ballot in story.ballots:
            if self._dispute.record.declared.promised:
                yield f"Ballot {ballot.name}, phase 1: {self._promises(ballot)}"
            for proposal in ballot.proposals:
                yield f"Ballot {ballot.name}, phase 2: {self._proposal(ballot, proposal)}"
                yield from self._stale_promises(ballot, proposal)
            yield from map(self._decision, decisions.pop(ballot.name, ()))
        yield from (self._broadcast(proposal) for proposal in story.proposals if not proposal.votes)
        yield from (self._decision(decision) for others in decisions.values() for decision in others)
        offence = self._dispute.offence
        if offence and offence.reason:
            yield f"The first broken rule is {offence.rule}, at {instant(offence.culprit.time_ns)}: {offence.reason}."
        if offence and offence.rule == BROKEN_PROMISE and len(self._dispute.values) == 1:
            yield f"Up to here, the instance has no other value than {quoted(self._dispute.values[0])}, so nobody disagrees."
        if offence and offence.rule != BROKEN_PROMISE:
            yield from self._higher_promise(offence.culprit)

    def _higher_promise(self, culprit: Print) -> Iterator[str]:
        """A vote may break its acceptor's promise too, although it is reported for another rule."""
        ballots = self._story.ballots
        names = [ballot.name for ballot in ballots]
        if culprit.verb != "accepted" or culprit.step.ballot not in names:
            return
        agent = culprit.step.agent
        higher = [one for ballot in ballots[names.index(culprit.step.ballot) + 1 :] for one in ballot.promises]
        earlier = [one for one in higher if one.step.agent == agent and one.time_ns < culprit.time_ns]
        if earlier:
            yield f"{agent} voted in ballot {culprit.step.ballot} after it had promised ballot {earlier[0].step.ballot}."

    # -- phase 1

    def _promises(self, ballot: Ballot) -> str:
        if not ballot.promises:
            return "nobody promised it."
        timely, late = ballot.first_promises()
        sentences = [self._timely_promises(timely)] if timely else []
        if late:
            last = max(ballot.proposals, key=lambda proposal: proposal.time_ns)
            sentences.append(f"{_agents(late)} promised only after the {'proposal' if last.copies else 'first vote'}.")
        return " ".join(sentences)

    def _timely_promises(self, promises: list[Print]) -> str:
        scope = "" if promises[0].step.instance else ", for all instances"
        sentences = [f"{_agents(promises)} promised{scope}."]
        by_history: defaultdict[str, list[Print]] = defaultdict(list)
        for promise in promises:
            by_history[self._history(promise)].append(promise)
        if list(by_history) == [""]:
            return f"{sentences[0]} {plural(len(promises), 'It had not', 'None had')} voted in this instance."
        for history, alike in by_history.items():
            sentences.append(f"{_agents(alike)} {history or 'had not voted'}.")
        return " ".join(sentences)

    def _history(self, promise: Print) -> str:
        """The vote that the acceptor should report. Empty if it has none."""
        vote = self._dispute.latest_vote(promise, promise.time_ns)
        if vote is None:
            return ""
        text = f"had voted for {quoted(vote.step.value)} in ballot {vote.step.ballot}"
        if vote.step.ballot == promise.step.ballot:
            text = f"had already voted for {quoted(vote.step.value)} in this same ballot"
        learners = self._learners(vote.step.value, promise.time_ns)
        if any(one.step.agent == promise.step.agent for one in learners):
            text += ", and learned it"
        if vote.step.line.incarnation != promise.step.line.incarnation:
            text += ", and restarted since"
        if any(self._story.omits_vote(reply, promise) for reply in self._story.replies_to(promise)[:1]):
            text += ", but replied without that value"
        return text

    # -- phase 2

    def _proposal(self, ballot: Ballot, proposal: Proposal) -> str:
        value = quoted(proposal.value)
        voters = f"{_agents(proposal.votes)} voted for"
        ending = self._quorum(proposal)
        if not proposal.copies:
            return f"{voters} {value}{ending}"
        first = proposal.copies[0]
        text = f"{self._names[first.sender]} proposed {value} at {instant(first.time_ns)}."
        return f"{text}{self._grounds(ballot, proposal)} {voters} it{ending}{self._abstention(ballot, proposal)}"

    def _abstention(self, ballot: Ballot, proposal: Proposal) -> str:
        """A sentence if the proposer is an acceptor, and has learned the value without a vote in its own ballot."""
        proposer = {one.step.agent for one in self._story.own_promises(ballot, proposal)}
        learners = {one.step.agent for one in self._learners(proposal.value, self._dispute.prints[-1].time_ns)}
        abstainers = (proposer & learners) - {vote.step.agent for vote in proposal.votes}
        return "".join(f" {agent} itself printed no vote for this proposal." for agent in sorted(abstainers))

    def _quorum(self, proposal: Proposal) -> str:
        """The end of the sentence about the voters."""
        votes, offence = self._dispute.votes, self._dispute.offence
        voters = {vote.step.agent for vote in proposal.votes}
        is_quorum = votes and len(voters) >= votes.quorum
        ending = ", which is a quorum." if is_quorum else "."
        if not (votes and offence and offence.rule == BROKEN_PROMISE and offence.culprit in proposal.votes):
            return ending
        ending += (
            f" The vote of {offence.culprit.step.agent}, at {instant(offence.culprit.time_ns)}, broke its promise."
        )
        return f"{ending} Without it, there is no quorum." if len(voters) == votes.quorum else ending

    def _grounds(self, ballot: Ballot, proposal: Proposal) -> str:
        """The promises that the proposer had, as further sentences."""
        story = self._story
        if not proposal.promises:
            return " No promise was seen to reach it before." if any(map(story.replies_to, ballot.promises)) else ""
        current = [reply for reply in proposal.promises if reply.step.step.ballot == ballot.name]
        opening = "Besides its own, it" if story.own_promises(ballot, proposal) else "It"
        received = self._replies(current, "promise", ballot.name) if current else "no promise for this ballot"
        return f" {opening} had received {received}.{self._contents(current)}{self._unpaired(ballot, proposal)}"

    def _unpaired(self, ballot: Ballot, proposal: Proposal) -> str:
        """Without this, the proposer would seem to have lacked a promise whose messages were only not understood."""
        story = self._story
        heard = {reply.step.step.agent for reply in proposal.promises}
        earlier = (one for one in ballot.promises if one.time_ns <= proposal.time_ns and one.step.agent not in heard)
        unpaired = [one for one in earlier if not story.cause_of(one).own and not story.replies_to(one)]
        return f" Whether it had heard from {_agents(unpaired)} is not known." if unpaired else ""

    def _stale_promises(self, ballot: Ballot, proposal: Proposal) -> Iterator[str]:
        current = [reply for reply in proposal.promises if reply.step.step.ballot == ballot.name]
        stale = [reply for reply in proposal.promises if reply not in current]
        if not stale:
            return
        proposer = self._names[proposal.copies[0].sender]
        also = "also " if current else ""
        text = f"Before that proposal, {proposer} had {also}received {self._replies(stale, 'promise', ballot.name)}."
        text += self._contents(stale)
        if current and proposal is self._story.unsafe_proposal:
            text += _order_of(stale, current) + _doubt_about_time(proposal)
        yield text

    def _replies(self, replies: list[Reply], noun: str, usual_ballot: str) -> str:
        """Such as ``the promises of n1 (twice) and n2 (for ballot 3)``."""
        parts = []
        for (agent, ballot), times in Counter((one.step.step.agent, one.step.step.ballot) for one in replies).items():
            remarks = [] if ballot == usual_ballot else [f"for ballot {ballot}"]
            if times > 1:
                remarks.append("twice" if times == 2 else f"{times} times")
            parts.append(f"{agent} ({', '.join(remarks)})" if remarks else agent)
        return f"the {plural(len(parts), noun)} of {joined(parts)}"

    def _contents(self, promises: list[Reply]) -> str:
        """Which values of the instance these messages contain, as further sentences."""
        senders: defaultdict[str, set[str]] = defaultdict(set)
        for delivery, promise in promises:
            if values := self._story.leads.values_in(delivery.message):
                senders[joined([self._with_ballot(value, promise) for value in values])].add(
                    self._names[delivery.sender]
                )
        return "".join(
            f" {plural(len(names), 'The one', 'Those')} from {joined(sorted(names))} contained {contents}."
            for contents, names in senders.items()
        )

    def _with_ballot(self, value: str, promise: Print) -> str:
        vote = self._dispute.latest_vote(promise, promise.time_ns, value)
        if vote is None:
            return f"{quoted(value)} (perhaps for another instance: its sender printed no vote for it in this one)"
        return f"{quoted(value)} (voted for in ballot {vote.step.ballot})"

    def _senders_by_values(self, deliveries: list[Delivery]) -> dict[str, list[str]]:
        senders: defaultdict[str, set[str]] = defaultdict(set)
        for delivery in deliveries:
            if values := self._values(delivery.message):
                senders[values].add(self._names[delivery.sender])
        return {values: sorted(names) for values, names in senders.items()}

    def _values(self, message: Sent) -> str:
        return joined([quoted(value) for value in self._story.leads.values_in(message)])

    def _broadcast(self, proposal: Proposal) -> str:
        first = proposal.copies[0]
        text = f"{self._names[first.sender]} sent {quoted(proposal.value)} at {instant(first.time_ns)}."
        senders_of = self._senders_by_values(proposal.leads)
        parts = [f"{values} from {joined(names)}" for values, names in senders_of.items()]
        return f"{text} It had received {joined(parts)}." if parts else text

    # -- decisions

    def _learners(self, value: str, until_ns: int) -> list[Print]:
        learned = (one for one in self._dispute.prints if one.verb == "learned")
        return [one for one in learned if one.step.value == value and one.time_ns <= until_ns]

    def _decision(self, decision: Decision) -> str:
        learned = decision.learned
        text = f"{learned.step.agent} {learned} at {instant(learned.time_ns)}.{self._sources(decision)}"
        if elsewhere := self._story.votes_elsewhere(learned):
            instance = elsewhere[0].step.instance
            text += f" Nobody had voted for that value in this instance, but {_agents(elsewhere)} had in instance {instance}."
        told = [one.learned for one in self._story.decisions if one.learned.step.value == learned.step.value]
        learners = self._learners(learned.step.value, self._dispute.prints[-1].time_ns)
        others = [one for one in learners if one.step.agent not in {named.step.agent for named in told}]
        return f"{text} {_agents(others)} learned it too." if others and learned is told[0] else text

    def _votes(self, votes: list[Reply]) -> str:
        ballots = {reply.step.step.ballot for reply in votes}
        if len(ballots) > 1:
            return self._replies(votes, "vote", usual_ballot="")
        [ballot] = ballots
        return f"{self._replies(votes, 'vote', ballot)} for ballot {ballot}"

    def _sources(self, decision: Decision) -> str:
        """What the learner had received, as further sentences."""
        learned = decision.learned
        if decision.votes:
            text = f" It had received {self._votes(decision.votes)}."
            if self._dispute.offence and self._dispute.offence.culprit is learned:
                text += _doubt_about_repeats(decision.votes)
            return text + self._own_vote(decision)
        if decision.votes_of_teller:
            teller = self._names[decision.leads[0].sender]
            return f" It had received that value from {teller}, which had received {self._votes(decision.votes_of_teller)}."
        if not decision.leads:
            return ""
        with_value = [one for one in decision.leads if learned.step.value in self._story.leads.values_in(one.message)]
        if decision.leads[0] in with_value:
            return (
                f" It had received that value from {joined(sorted({self._names[one.sender] for one in with_value}))}."
            )
        return f"{self._own_vote(decision)} It is not known which message caused it to learn."

    def _own_vote(self, decision: Decision) -> str:
        """A sentence about the learner's last vote, unless that is of the same ballot as all that it had received."""
        vote = self._dispute.latest_vote(decision.learned, decision.learned.time_ns)
        if vote is None or {reply.step.step.ballot for reply in decision.votes} == {vote.step.ballot}:
            return ""
        return f" Its own last vote was for {quoted(vote.step.value)} in ballot {vote.step.ballot}."


def _order_of(stale: list[Reply], current: list[Reply]) -> str:
    """A proposer that takes only one promise from each acceptor has acted on the first."""
    first_stale_ns = {reply.step.step.agent: reply.delivery.time_ns for reply in reversed(stale)}
    first_current = {reply.step.step.agent: reply for reply in reversed(current)}
    preceded = [
        reply.step
        for agent, reply in first_current.items()
        if agent in first_stale_ns and first_stale_ns[agent] < reply.delivery.time_ns
    ]
    return f" From {_agents(preceded)}, the promise for another ballot came first." if preceded else ""


def _doubt_about_repeats(votes: list[Reply]) -> str:
    """Repeated votes suggest that the learner has counted one twice, but it need not have handled all of its last read."""
    has_repeats = len({reply.step for reply in votes}) < len(votes)
    if has_repeats and len({reply.delivery.time_ns for reply in votes}) == 1:
        return " They came at once, so it may have learned before it handled the repeats."
    return ""


def _doubt_about_time(proposal: Proposal) -> str:
    """The harness sees only the send, which may follow the proposer's choice by some time, as with a Queue's feeder."""
    sender = proposal.copies[0].send.thread
    reader = proposal.promises[-1].delivery.thread
    if sender and reader and sender != reader:
        return " Another thread sent the proposal, so it may have been made before the last promise came."
    return ""


def _agents(prints: Iterable[Print]) -> str:
    return joined(sorted({one.step.agent for one in prints}))
