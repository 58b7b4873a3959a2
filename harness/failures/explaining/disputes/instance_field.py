"""Estimates which instance each message is about. The result chooses the messages to show, and is never stated.

A *hint* is an instance that a message is probably about. The first hints come from the printed steps: a message is about
the instance of a step that follows it at once. The *instance field* of a kind of message is
the field that agrees with most of the kind's hints. Once it is known, each message of the kind gives a hint to its
*neighbours*: the messages that its sender had just received, and those that its receiver sent at once.
"""

from collections import Counter, defaultdict
from typing import NamedTuple

from harness.failures.explaining.disputes.content import FieldPath
from harness.failures.explaining.disputes.conversation import Conversation, Sent
from harness.failures.explaining.disputes.dispute import Dispute

LEAST_AGREEMENT = 0.5
MAX_HINTED = 300
"""Only the last so many hinted messages of a kind are compared."""
MAX_MESSAGES = 20_000

_Hints = defaultdict[Sent, set[str]]


class _Candidate(NamedTuple):
    agreement: float
    """The share of the kind's hinted messages that have a hinted instance in this field."""
    kind: str
    path: FieldPath


def instances_of(dispute: Dispute, conversation: Conversation) -> dict[Sent, set[str]]:
    """The instances that each message names. Messages of a kind without an instance field are left out."""
    messages = conversation.messages[-MAX_MESSAGES:]
    if dispute.record.declared.single_decree:
        return {message: {dispute.instance} for message in messages}
    unsolved: defaultdict[str, list[Sent]] = defaultdict(list)
    for message in messages:
        unsolved[message.content.kind].append(message)
    hints = _hints_from_steps(dispute, conversation)
    neighbours = _neighbours(messages, conversation)
    instances = {}
    known_paths: set[FieldPath] = set()
    while candidates := [one for kind in unsolved for one in _candidates(kind, unsolved[kind], hints)]:
        best = max(candidates, key=lambda candidate: (candidate.agreement, candidate.path in known_paths))
        known_paths.add(best.path)
        for message in unsolved.pop(best.kind):
            instances[message] = _words_at(message, best.path)
            for neighbour in neighbours[message]:
                hints[neighbour] |= instances[message]
    return instances


def _hints_from_steps(dispute: Dispute, conversation: Conversation) -> _Hints:
    hints: _Hints = defaultdict(set)
    if not dispute.record.has_numbered_instances:
        return hints
    for one in dispute.all_prints:
        received = conversation.just_received(conversation.agents.printer_of(one), one.time_ns)
        items = dispute.items_of(one.step.value) if one.step.value else []
        with_value = [delivery for delivery in received if delivery.content.contains(items)]
        for delivery in (with_value or received) if one.step.instance else ():
            hints[delivery.message].add(one.step.instance)
    return hints


def _neighbours(messages: list[Sent], conversation: Conversation) -> defaultdict[Sent, list[Sent]]:
    neighbours: defaultdict[Sent, list[Sent]] = defaultdict(list)
    for message in messages:
        for delivery in conversation.just_received(message.sender, message.time_ns):
            neighbours[message].append(delivery.message)
            neighbours[delivery.message].append(message)
    return neighbours


def _candidates(kind: str, messages: list[Sent], hints: _Hints) -> list[_Candidate]:
    hinted = [message for message in messages if hints.get(message)][-MAX_HINTED:]
    agreeing: Counter[FieldPath] = Counter()
    for message in hinted:
        fields = (field for entry in message.content.entries for field in entry.items())
        agreeing.update(list(dict.fromkeys(path for path, words in fields if words & hints[message])))
    candidates = (_Candidate(times / len(hinted), kind, path) for path, times in agreeing.items())
    return [candidate for candidate in candidates if candidate.agreement > LEAST_AGREEMENT]


def _words_at(message: Sent, path: FieldPath) -> set[str]:
    return {word for entry in message.content.entries for word in entry.get(path, ())}
