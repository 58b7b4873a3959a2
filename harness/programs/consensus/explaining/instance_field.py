"""Estimates which instance each message is about. The result chooses the messages to show, and is never stated.

A *hint* is an instance that a message is probably about. For example:

1. An acceptor receives ``{type: accept, slot: 7, ballot: 3}``, and prints a vote in instance 7. That message gets the hint 7.
2. Most Accepts have their hint in ``slot``. So that is the *instance field* of this kind of message.
3. The acceptor at once sends ``{type: ack, n: 7}``. Two messages are *neighbours* if an agent sends one just after it
   has received the other. The Accept passes its instance to its neighbours, as a hint.
4. Steps 2 and 3 repeat for the other kinds, and so find ``n``.
"""

from collections import Counter, defaultdict
from typing import NamedTuple

from harness.programs.consensus.explaining.conversation import Conversation, Sent
from harness.programs.consensus.explaining.dispute import Dispute
from harness.programs.consensus.explaining.message_content import FieldPath

LEAST_AGREEMENT = 0.5
"""An instance field agrees with more than this share of the hints."""
MAX_HINTED = 300
"""The most messages of one kind that are compared with their hints."""
MAX_MESSAGES = 20_000

_Hints = defaultdict[Sent, set[str]]


class _Candidate(NamedTuple):
    """A field that may be the instance field of its kind."""

    agreement: float
    """The share of the kind's hinted messages that have a hinted instance in this field."""
    kind: str
    path: FieldPath


def instances_of(dispute: Dispute, conversation: Conversation) -> dict[Sent, set[str]]:
    """The instances that each message names. Messages of a kind without an instance field are left out."""
    messages = conversation.messages[-MAX_MESSAGES:]
    if dispute.record.declared.single_decree:
        return {message: {dispute.instance} for message in messages}
    remaining_kinds: defaultdict[str, list[Sent]] = defaultdict(list)
    for message in messages:
        remaining_kinds[message.content.kind].append(message)
    hints = _hints_from_steps(dispute, conversation)
    neighbours = _neighbours(messages, conversation)
    instances = {}
    known_paths: set[FieldPath] = set()
    while best := _best_candidate(remaining_kinds, hints, known_paths):
        known_paths.add(best.path)
        for message in remaining_kinds.pop(best.kind):
            instances[message] = _words_at(message, best.path)
            for neighbour in neighbours[message]:
                hints[neighbour] |= instances[message]
    return instances


def _hints_from_steps(dispute: Dispute, conversation: Conversation) -> _Hints:
    hints: _Hints = defaultdict(set)
    if not dispute.record.has_numbered_instances:
        return hints
    for one in dispute.all_prints:
        if not one.step.instance:  # a promise for all instances
            continue
        received = conversation.just_received(conversation.agents.printer_of(one), one.time_ns)
        items = dispute.items_of(one.step.value) if one.step.value else []
        with_value = [delivery for delivery in received if delivery.content.contains(items)]
        for delivery in with_value or received:
            hints[delivery.message].add(one.step.instance)
    return hints


def _neighbours(messages: list[Sent], conversation: Conversation) -> defaultdict[Sent, list[Sent]]:
    neighbours: defaultdict[Sent, list[Sent]] = defaultdict(list)
    for message in messages:
        for delivery in conversation.just_received(message.sender, message.time_ns):
            neighbours[message].append(delivery.message)
            neighbours[delivery.message].append(message)
    return neighbours


def _best_candidate(kinds: dict[str, list[Sent]], hints: _Hints, known_paths: set[FieldPath]) -> _Candidate | None:
    """In a tie, prefer a path at which another kind has its instance."""
    candidates = [candidate for kind, messages in kinds.items() for candidate in _candidates(kind, messages, hints)]
    return max(candidates, key=lambda candidate: (candidate.agreement, candidate.path in known_paths), default=None)


def _candidates(kind: str, messages: list[Sent], hints: _Hints) -> list[_Candidate]:
    hinted = [message for message in messages if hints.get(message)][-MAX_HINTED:]
    agreeing = Counter(path for message in hinted for path in _paths_with(message, hints[message]))
    candidates = (_Candidate(times / len(hinted), kind, path) for path, times in agreeing.items())
    return [candidate for candidate in candidates if candidate.agreement > LEAST_AGREEMENT]


def _paths_with(message: Sent, instances: set[str]) -> list[FieldPath]:
    """The fields that hold one of the instances. A field that repeats in a batch counts once."""
    paths = [path for entry in message.content.entries for path, words in entry.items() if words & instances]
    return list(dict.fromkeys(paths))


def _words_at(message: Sent, path: FieldPath) -> set[str]:
    return {word for entry in message.content.entries for word in entry.get(path, ())}
