"""Reads the fields of a consensus step from a match of its pattern, for both the scheduler and the checks."""

import re
from functools import lru_cache
from operator import itemgetter

import msgspec

from harness.record.printed_text import PADDING, captured, captured_numbers, is_plain_number


class StepFields(msgspec.Struct, frozen=True, gc=False):
    """A field is empty if the pattern has no such group."""

    agent: str
    instance: str
    ballot: str
    value: str


FIELDS = StepFields.__struct_fields__


class StepReader:
    def __init__(self, pattern: re.Pattern[str]) -> None:
        self.pattern = pattern
        self._groups = [groups_of(pattern, field) for field in FIELDS]
        self._has_single_groups = all(len(names) <= 1 for names in self._groups)
        self._in_order = itemgetter(*[pattern.groupindex[names[0]] if names else 0 for names in self._groups])

    def fields(self, match: re.Match[str]) -> StepFields:
        line = match.string
        if self._has_single_groups and line.isascii() and "\\" not in line:  # nothing needs to be joined or escaped
            agent, instance, ballot, value = self._in_order(("", *match.groups("")))
            instance = instance.strip(PADDING)
            if not instance or is_plain_number(instance):
                return StepFields(agent.strip(PADDING), instance, ballot.strip(PADDING), value.strip(PADDING))
        agent, instance, ballot, value = self._groups
        return StepFields(
            captured(match, agent), captured_numbers(match, instance), captured(match, ballot), captured(match, value)
        )


@lru_cache(maxsize=64)
def reader_of(pattern: re.Pattern[str]) -> StepReader:
    return StepReader(pattern)


def groups_of(pattern: re.Pattern[str], field: str) -> list[str]:
    """Such as ``ballot`` and ``ballot2``, the most significant first."""
    return sorted(name for name in pattern.groupindex if field_of(name) == field)


def field_of(group_name: str) -> str:
    return group_name.rstrip("0123456789")
