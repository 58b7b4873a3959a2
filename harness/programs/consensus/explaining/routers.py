"""Finds the agents that only pass on the messages of others, so that an explanation names their authors instead."""

from collections import deque

from harness.programs.consensus.explaining.agents import Agent
from harness.programs.consensus.explaining.conversation import Conversation, Delivery, Sent
from harness.programs.consensus.explaining.dispute import Dispute

LEAST_SHARE = 0.9
"""The share of its messages that a router has passed on. It may also greet the agents."""
MAX_WAITING = 200


def bypass_routers(dispute: Dispute, conversation: Conversation) -> None:
    printers = {conversation.agents.printer_of(one) for one in dispute.all_prints}
    for agent in list(conversation.sent):
        origins = {} if agent in printers else _origins(conversation, agent)
        authors = {received.sender for received in origins.values()}
        replies = sum(message.addressees == {received.sender} for message, received in origins.items())
        if len(authors) > 1 and 2 * replies < len(origins):
            conversation.bypass(agent, origins)


def _origins(conversation: Conversation, agent: Agent) -> dict[Sent, Delivery]:
    """Each message of the agent -> the one that it repeats. Empty if it has too many messages of its own."""
    sent = conversation.sent[agent]
    unread = deque(conversation.received[agent])
    waiting: deque[Delivery] = deque(maxlen=MAX_WAITING)
    passed_on: deque[Delivery] = deque(maxlen=MAX_WAITING)
    """The latest comes first. A router may send one message to several agents."""
    origins = {}
    for number, message in enumerate(sent, 1):
        while unread and unread[0].time_ns <= message.send.time_ns:
            waiting.append(unread.popleft())
        origin = next((one for one in (*waiting, *passed_on) if message.content.repeats(one.content)), None)
        if origin is not None:
            origins[message] = origin
            if origin in waiting:
                waiting.remove(origin)
                passed_on.appendleft(origin)
        elif number - len(origins) > (1 - LEAST_SHARE) * len(sent):
            return {}
    return origins
