"""The instances of the replicated log that a value was in, by the patterns of the system file."""

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from harness.errors import UserError
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.subject import Subject
from harness.record.log_lines import LogLine
from harness.record.printed_text import captured, captured_numbers
from harness.record.step_fields import StepReader
from harness.systems.loading.declared import groups
from harness.systems.loading.from_plan import system_of
from harness.text.lists import joined
from harness.text.times import instant

MAX_NAMED = 4


class Entry(NamedTuple):
    line: LogLine
    instance: str
    value: str


class Instances:
    def __init__(self, subject: Subject, value: str, holds_value: re.Pattern[str]) -> None:
        self._subject = subject
        self._value = value
        self._decided = decided(subject)
        own = (one for one in self._decided if holds_value.search(one.value))
        self._own = [one for one in own if one.line.time_ns <= subject.until_ns]
        self._firsts: dict[str, Entry] = {}
        for entry in self._own:
            self._firsts.setdefault(entry.instance, entry)
        self._voted = {one.instance for one in _steps(subject, "accepted") if holds_value.search(one.value)}

    def period_ns(self) -> tuple[int, int] | None:
        """If the value was in several instances: from the first until the answering node has printed the last.

        A node may print that again after a restart, and only then apply it twice. What it prints after its answer
        cannot have caused that.
        """
        if len(self._firsts) < 2:
            return None
        first, *_, last = self._firsts.values()
        answer = self._subject.answer
        before_answer = [one for one in self._own if answer and one.line.time_ns <= answer.time_ns]
        node = answer.node if answer else None
        at_node = (one for one in reversed(before_answer) if (one.instance, one.line.node) == (last.instance, node))
        return first.line.time_ns, next(at_node, last).line.time_ns

    def first_lines(self) -> list[LogLine]:
        """One for each instance that ``sentence`` names."""
        return [one.line for one in self._firsts.values()][:MAX_NAMED]

    def sentence(self, node: str | None) -> str:
        """``node``: the one that gave the wrong answer. Empty if no line places the value."""
        if len(self._firsts) > 1:
            named = [f"{one.instance} (at {instant(one.line.time_ns)})" for one in self._firsts.values()]
            if len(named) > MAX_NAMED:
                named[MAX_NAMED:] = [f"{len(named) - MAX_NAMED} more"]
            return f"{self._value} was in the instances {joined(named)}."
        for instance in self._firsts:
            printers = sorted({one.line.node for one in self._own})
            exception = f", but not {node}" if node and node not in printers else ""
            return f"{self._value} was in instance {instance}, which {joined(printers)} had printed by then{exception}."
        for entry in self._decided:
            if entry.instance in self._voted and self._value not in entry.value:
                return (
                    f"{self._value} was accepted in instance {entry.instance}, "
                    f"but {entry.line.node} learned `{log_text(entry.value)}` there at {instant(entry.line.time_ns)}."
                )
        return ""


def decided(subject: Subject) -> list[Entry]:
    """The lines in which a node has printed the value of an instance."""
    return list(_steps(subject, "learned")) or list(_agreed(subject))


def _declared(subject: Subject, attribute: str) -> object:
    with suppress(UserError):  # the record alone can still be explained
        return getattr(system_of(subject.plan), attribute, None)
    return None


def _steps(subject: Subject, attribute: str) -> Iterator[Entry]:
    pattern = _declared(subject, attribute)
    if not pattern or not isinstance(pattern, str):
        return
    reader = StepReader(re.compile(pattern))
    for line, match in subject.run.grep(pattern):
        _, instance, _, value = reader.fields(match)
        if instance:
            yield Entry(line, instance, value)


def _agreed(subject: Subject) -> Iterator[Entry]:
    """The matches of the first ``agreement`` pattern that captures a key and a value that a client has written."""
    for pattern in map(re.compile, subject.agreement):
        keys = groups(pattern, "key")
        values = groups(pattern, "value")
        found = subject.run.grep(pattern) if keys and values else []
        entries = [Entry(line, captured_numbers(match, keys), captured(match, values)) for line, match in found]
        if any(not subject.writes.keys().isdisjoint(re.findall(r"[\w-]+", one.value)) for one in entries):
            yield from entries
            return
