"""Pairs promises and votes with their requests and replies.

A message is paired with a step by what it says, and never because it was the last one that the agent read: one read may
hold many messages. If several different messages fit, none is paired.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from harness.programs.consensus.explaining.conversation import REACTION_NS, Conversation, Delivery, Sent
from harness.programs.consensus.explaining.dispute import Dispute, Print, Verb
from harness.programs.consensus.explaining.message_content import Content, words_of
from harness.programs.consensus.explaining.message_layouts import Example, Layout, Marks, find_layouts
from harness.programs.consensus.explaining.rpc import Calls

MAX_EXAMPLES = 60
"""So many steps of other instances help to find the layouts."""
MAX_STEPS = 300
NEAR_MESSAGES = 100
"""How many messages next to a step help to find the layouts, besides those of the same burst."""
SEARCHED_MESSAGES = 2000
OWN_STEP_NS = 4 * REACTION_NS
"""A leader may ask the others first, and print its own step after a sync."""


class Cause(NamedTuple):
    """Why an acceptor took a step. If neither ``request`` nor ``own`` is set, that is not known."""

    request: Delivery | None = None
    own: Sent | None = None
    """The agent has asked the others for the same step with this message, and nobody has asked it."""
    candidates: tuple[Delivery, ...] = ()
    """The different requests that fit, if there are several."""


class Pairing:
    """For the promises or the votes of the disputed instance."""

    def __init__(self, dispute: Dispute, conversation: Conversation, verb: Verb) -> None:
        self._dispute = dispute
        self._conversation = conversation
        self._printer_of = conversation.agents.printer_of
        self._verb = verb
        every = [one for one in dispute.all_prints if one.verb == verb]
        self._labels = _labels({one.step.ballot for one in dispute.all_prints if one.step.ballot})
        self._instances = Counter((ballot, value) for ballot, value, _ in {_vote(one) for one in every})
        self._steps = [one for one in dispute.prints if one.verb == verb][-MAX_STEPS:]
        examples = sorted({*every[-MAX_EXAMPLES:], *self._steps}, key=lambda one: one.time_ns)
        self._requests = find_layouts([self._request_example(one) for one in examples], needs_instance=False)
        self._askers = self._asking_messages(examples)
        self._asker_set = set(self._askers)
        self._causes = self._find_causes(examples)
        self._calls = Calls(conversation)
        self._replies = self._reply_layouts(examples)
        self._reported: dict[Sent, Print] = {}
        for one in self._steps:
            self._reported |= dict.fromkeys(self._find_replies(one), one)

    def cause_of(self, one: Print) -> Cause:
        return self._causes.get(one, Cause())

    def step_of(self, reply: Sent) -> Print | None:
        """The step of the disputed instance that this message reports."""
        return self._reported.get(reply)

    def replies_to(self, one: Print) -> list[Sent]:
        return [reply for reply, step in self._reported.items() if step is one]

    def requests_for(self, one: Print) -> list[Sent]:
        """All messages of the ballot's proposer that ask for such a step, whether they have arrived or not."""
        cause = self.cause_of(one)
        known = cause.request.message if cause.request else cause.own
        if known is None:
            return []
        exact = [layout for layout in self._requests if layout.instance or not self._marks(one).instance]
        return [
            message
            for message in self._askers
            if message.sender == known.sender
            and not self._conversation.has_restarted(known.sender, known.time_ns, message.time_ns)
            and (message.content is known.content or self._matches(exact, message.content, one))
        ]

    def _marks(self, one: Print) -> Marks:
        step = one.step
        ballot = tuple(word for word in words_of(step.ballot) if word not in self._labels)
        instance = "" if self._dispute.record.declared.single_decree else " ".join(words_of(step.instance))
        return Marks(ballot, instance, tuple(self._dispute.items_of(step.value)) if step.value else ())

    def _matches(self, layouts: Sequence[Layout], content: Content, one: Print) -> bool:
        fitting = [layout for layout in layouts if layout.kind == content.kind]
        return any(layout.matches(content, self._marks(one)) for layout in fitting)

    # -- requests

    def _received_before(self, one: Print, limit: int) -> list[Delivery]:
        return self._conversation.received_before(self._printer_of(one), one.time_ns, limit)

    def _request_example(self, one: Print) -> Example:
        """After a pause or a partition, an agent may read hundreds of messages before it handles the first."""
        received = self._received_before(one, SEARCHED_MESSAGES)
        burst = sum(received[0].time_ns - delivery.time_ns <= REACTION_NS for delivery in received)
        received = received[: max(burst, NEAR_MESSAGES)]
        sent = self._conversation.sent_after(self._printer_of(one), one.time_ns - OWN_STEP_NS, SEARCHED_MESSAGES)
        sent = _until_soon_after(one, sent)
        return Example(self._marks(one), [near.content for near in received], [near.content for near in sent])

    def _asking_messages(self, steps: list[Print]) -> list[Sent]:
        """The messages with which proposers ask for such steps.

        A heartbeat or a refusal may lead to a promise too, but the first message of a ballot is its Prepare.
        """
        kinds = {layout.kind for layout in self._requests}
        messages = [one for one in self._conversation.messages if one.content.kind in kinds]
        if self._verb == "accepted" or len(kinds) < 2:
            return messages
        contents = list(dict.fromkeys(one.content for one in messages))
        first_kinds: Counter[str] = Counter()
        for step in {one.step.ballot: one for one in steps}.values():
            first = next((content for content in contents if self._matches(self._requests, content, step)), None)
            first_kinds.update([first.kind] if first else [])
        [(kind, _)] = first_kinds.most_common(1)
        return [one for one in messages if one.content.kind == kind]

    def _find_causes(self, steps: list[Print]) -> dict[Print, Cause]:
        """A request causes a step once. So an agent that repeats a step has received another."""
        causes = {}
        used: defaultdict[object, set[Delivery]] = defaultdict(set)
        for one in steps:
            causes[one] = cause = self._find_cause(one, used[one.identity])
            if cause.request:
                used[one.identity].add(cause.request)
        return causes

    def _find_cause(self, one: Print, used: set[Delivery]) -> Cause:
        received = [delivery for delivery in self._received_before(one, SEARCHED_MESSAGES) if delivery not in used]
        layouts = self._layouts_for(one)
        fitting = [delivery for delivery in received if self._matches(layouts, delivery.content, one)]
        own = self._own_request(one, layouts)
        if own and not fitting:
            return Cause(own=own)
        different = {(delivery.sender, delivery.content): delivery for delivery in reversed(fitting)}
        may_be_own = own and own.time_ns <= one.time_ns + REACTION_NS and fitting[0].sender != own.sender
        if len(different) == 1 and not may_be_own:
            return Cause(request=fitting[0])
        return Cause(candidates=tuple(different.values()))

    def _layouts_for(self, one: Print) -> list[Layout]:
        """A batch may name only its first instance. A value that its ballot has proposed just once needs none."""
        if self._verb == "accepted" and self._instances[one.step.ballot, one.step.value] == 1:
            is_recognizable = self._dispute.is_recognizable(one.step.value)
            return [layout._replace(instance=None) if is_recognizable else layout for layout in self._requests]
        return self._requests

    def _own_request(self, one: Print, layouts: list[Layout]) -> Sent | None:
        agent = self._printer_of(one)
        if agent in self._conversation.agents.shared:
            return None
        own = [
            message
            for message in self._askers
            if message.sender == agent
            and self._matches(layouts, message.content, one)
            and not self._conversation.has_restarted(agent, message.time_ns, one.time_ns)
        ]
        names_instance = any(layout.instance for layout in layouts) or not self._marks(one).instance
        is_certain = names_instance or len({message.content for message in own}) == 1 or layouts != self._requests
        return own[0] if own and is_certain else None

    # -- replies

    def _asking_request(self, one: Print) -> Delivery | None:
        """The step's request, if it is of a kind that calls for a reply."""
        request = self.cause_of(one).request
        is_shared = self._printer_of(one) in self._conversation.agents.shared
        return request if request and not is_shared and request.message in self._asker_set else None

    def _reply_layouts(self, steps: list[Print]) -> list[Layout]:
        """None are needed for remote calls, whose identifiers might also be mistaken for ballots."""
        requests = {one: request for one in steps if (request := self._asking_request(one))}
        if any(map(self._calls.response_to, requests.values())):
            return []
        return find_layouts([self._reply_example(one) for one in requests], needs_instance=True)

    def _sent_since_request(self, one: Print, limit: int) -> list[Sent]:
        request = self.cause_of(one).request
        since_ns = request.time_ns if request else one.time_ns
        messages = self._conversation.sent_after(self._printer_of(one), since_ns, limit)
        return [message for message in messages if message not in self._asker_set]

    def _reply_example(self, one: Print) -> Example:
        """The reply to a promise comes before the agent's vote in that ballot, whose reply names the ballot too."""
        step = one.step
        votes = (
            other for other in self._dispute.all_prints if other.verb == "accepted" and other.time_ns > one.time_ns
        )
        own_votes = (vote for vote in votes if (vote.step.agent, vote.step.ballot) == (step.agent, step.ballot))
        vote = next(own_votes, None) if self._verb == "promised" else None
        near = _until_soon_after(one, self._sent_since_request(one, SEARCHED_MESSAGES))
        messages = [message for message in near if not vote or message.time_ns < vote.time_ns]
        messages.sort(key=lambda message: (message.time_ns < one.time_ns, abs(message.time_ns - one.time_ns)))
        return Example(self._marks(one)._replace(items=()), [message.content for message in messages])

    def _find_replies(self, one: Print) -> list[Sent]:
        """An acceptor may answer a repeated request without printing its step again."""
        if self._printer_of(one) in self._conversation.agents.shared:
            return []
        request = self._asking_request(one)
        if request and (response := self._calls.response_to(request)):
            return [response]
        if request and not self._replies:
            response = self._calls.next_message_back(request, one.time_ns)
            return [response] if response else []
        marks = self._marks(one)._replace(items=())
        messages = self._sent_since_request(one, SEARCHED_MESSAGES)
        return [m for m in messages if any(layout.matches(m.content, marks) for layout in self._replies)]


def _until_soon_after(one: Print, messages: list[Sent]) -> list[Sent]:
    burst = sum(message.time_ns <= one.time_ns + REACTION_NS for message in messages)
    return messages[: max(burst, NEAR_MESSAGES)]


def _vote(one: Print) -> tuple[str, str, str]:
    return one.step.ballot, one.step.value, one.step.instance


def _labels(ballots: set[str]) -> set[str]:
    """The words without a digit that all ballots have, as in ``Ballot(round=3)``. Messages need not have them."""
    words = [{word for word in words_of(ballot) if not any(map(str.isdigit, word))} for ballot in ballots]
    return set.intersection(*words) if words else set()
