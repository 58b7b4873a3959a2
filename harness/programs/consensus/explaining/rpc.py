"""Finds the response to a request by the connection, for responses that name neither a ballot nor an instance."""

from functools import cached_property

from harness.programs.consensus.explaining.agents import Agent
from harness.programs.consensus.explaining.conversation import REACTION_NS, Conversation, Delivery, Sent
from harness.programs.consensus.explaining.message_content import Content, FieldPath

LEAST_CALLS = 2
"""With fewer, any field that the response repeats would pass for an identifier."""


class Calls:
    def __init__(self, conversation: Conversation) -> None:
        self._conversation = conversation
        self._connections: dict[tuple[Agent, int], _Connection] = {}

    def response_to(self, request: Delivery) -> Sent | None:
        """The response that repeats the request's identifier, or that HTTP pairs with it. None if there is no such."""
        connection = self._connection_of(request)
        by_http = connection.by_turn(request) if request.content.heading else None
        return connection.by_identifier(request) or by_http

    def next_message_back(self, request: Delivery, step_ns: int) -> Sent | None:
        """None if it may answer another request. ``step_ns``: when the receiver printed the requested step."""
        connection = self._connection_of(request)
        if not connection.responses:
            received = self._conversation.received[request.receiver]
            since_ns = request.time_ns - REACTION_NS
            requests = [one for one in received if one.sender == request.sender and one.time_ns >= since_ns]
            sent = self._conversation.sent[request.receiver]
            connection = _Connection(requests, [one for one in sent if request.sender in one.addressees])
        response = connection.by_turn(request)
        return response if response and abs(response.time_ns - step_ns) <= REACTION_NS else None

    def _connection_of(self, request: Delivery) -> _Connection:
        agent = request.receiver
        number = request.message.send.connection
        if not number:
            return _Connection([], [])
        if (agent, number) not in self._connections:
            requests = [one for one in self._conversation.received[agent] if one.message.send.connection == number]
            responses = [one for one in self._conversation.sent[agent] if one.send.connection == number]
            self._connections[agent, number] = _Connection(requests, responses)
        return self._connections[agent, number]


class _Connection:
    """What one end has received, and what it has sent."""

    def __init__(self, requests: list[Delivery], responses: list[Sent]) -> None:
        self.requests = requests
        self.responses = responses

    def by_turn(self, request: Delivery) -> Sent | None:
        """The next message back, if there was one for each earlier request, and no other request came in between."""
        response = next((one for one in self.responses if one.time_ns >= request.time_ns), None)
        if response is None:
            return None
        others = [one for one in self.requests if one.time_ns <= response.time_ns and one is not request]
        if not others:
            return response
        answered = sum(others[0].time_ns <= one.time_ns < request.time_ns for one in self.responses)
        return response if others[-1].time_ns < request.time_ns and answered >= len(others) else None

    def by_identifier(self, request: Delivery) -> Sent | None:
        identifiers = [(path, _word_at(request.content, path)) for path in self._identifier_paths]
        found = {one for path, word in identifiers for one in self.responses if _word_at(one.content, path) == word}
        return found.pop() if len(found) == 1 else None

    @cached_property
    def _identifier_paths(self) -> list[FieldPath]:
        entries = self.requests[0].content.entries if len(self.requests) >= LEAST_CALLS else []
        return [path for entry in entries[:1] for path in entry if self._is_identifier(path)]

    def _is_identifier(self, path: FieldPath) -> bool:
        """Whether the field differs in all requests, and each response repeats that of another, earlier request."""
        unanswered_ns = {_word_at(one.content, path): one.time_ns for one in self.requests}
        if len(unanswered_ns) < len(self.requests) or "" in unanswered_ns:
            return False
        for response in self.responses:
            asked_ns = unanswered_ns.pop(_word_at(response.content, path), None)
            if asked_ns is None or asked_ns > response.time_ns:
                return False
        return True


def _word_at(content: Content, path: FieldPath) -> str:
    return " ".join(sorted(content.entries[0].get(path, ()))) if content.entries else ""
