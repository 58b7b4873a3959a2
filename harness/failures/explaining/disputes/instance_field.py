"""Finds the field in which each kind of message names its instance.

A printed line names its instance. The message that an agent reads just before is usually about the same one, and so is
what it sends in reply. So for one kind after the other, the field that agrees most often with such neighbours is taken.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Sequence
from itertools import islice
from typing import Any

from harness.failures.explaining.decoding.formats import is_printable
from harness.failures.explaining.disputes.conversation import Conversation, Statement
from harness.failures.explaining.disputes.dispute import Print
from harness.failures.explaining.payloads import Payloads
from harness.record.observations import Message

LEAST_AGREEMENT = 0.5
MAX_FIELDS = 64
MAX_DEPTH = 6
MAX_KINDS = 100
_WORD = re.compile(r"\w+")

FieldPath = tuple[Hashable, ...]


def fields_of(message: Message, payloads: Payloads) -> dict[FieldPath, str]:
    """The fields of plain text are its words, and those of an unknown format its bytes."""
    values = payloads.decoded(message)
    if values is None:
        data = message.content or message.preview
        values = [data] if is_printable(data) else list(data[:MAX_FIELDS])
    return dict(islice(_leaves(values, ()), MAX_FIELDS))


def _leaves(value: Any, path: FieldPath) -> Iterator[tuple[FieldPath, str]]:
    if isinstance(value, dict | list):
        parts = value.items() if isinstance(value, dict) else enumerate(value)
        for key, part in parts if len(path) < MAX_DEPTH else ():
            yield from _leaves(part, (*path, key))
        return
    text = value.decode(errors="replace") if isinstance(value, bytes) else str(value)
    for position, word in enumerate(_WORD.findall(text)):
        yield (*path, position), word


def instances_of(conversation: Conversation, prints: Sequence[Print], payloads: Payloads) -> dict[Statement, str]:
    """The instance of each statement whose kind has such a field."""
    fields = {one: fields_of(one.message, payloads) for one in conversation.statements}
    kinds: defaultdict[str, list[Statement]] = defaultdict(list)
    neighbours: defaultdict[Statement, list[Statement]] = defaultdict(list)
    for statement in conversation.statements:
        kinds[payloads.kind(statement.message)].append(statement)
        if trigger := conversation.trigger(statement.sender, statement.time_ns):
            neighbours[statement].append(trigger.statement)
            neighbours[trigger.statement].append(statement)
    hints: defaultdict[Statement, set[str]] = defaultdict(set)
    for one in prints:
        if one.step.instance and (trigger := conversation.trigger(conversation.printer_of(one), one.step.time_ns)):
            hints[trigger.statement].add(one.step.instance)

    instances: dict[Statement, str] = {}
    known_paths: set[FieldPath] = set()
    for _ in range(MAX_KINDS):
        candidates = [
            (agreement, path in known_paths, kind, path)
            for kind, statements in kinds.items()
            for path, agreement in _agreements(statements, fields, hints)
            if agreement > LEAST_AGREEMENT
        ]
        if not candidates:
            break
        _, _, kind, path = max(candidates, key=lambda candidate: candidate[:2])
        known_paths.add(path)
        for statement in kinds.pop(kind):
            if instance := fields[statement].get(path):
                instances[statement] = instance
                for neighbour in neighbours[statement]:
                    hints[neighbour].add(instance)
    return instances


def _agreements(
    statements: list[Statement], fields: dict[Statement, dict[FieldPath, str]], hints: dict[Statement, set[str]]
) -> Iterator[tuple[FieldPath, float]]:
    """For each field, the share of the statements in which it holds the instance of a neighbour."""
    hinted = [one for one in statements if one in hints]
    agreeing = Counter(path for one in hinted for path, word in fields[one].items() if word in hints[one])
    for path, times in agreeing.items():
        yield path, times / len(hinted)
