"""Reads the fields of a consensus step from a match of its pattern, for both the scheduler and the checks."""

import re
from typing import NamedTuple

from harness.record.printed_text import captured, captured_numbers


class StepFields(NamedTuple):
    """A field is empty if the pattern has no such group."""

    agent: str
    instance: str
    ballot: str
    value: str


class StepReader:
    def __init__(self, pattern: re.Pattern[str]) -> None:
        self.pattern = pattern
        self._groups = [groups_of(pattern, field) for field in StepFields._fields]

    def fields(self, match: re.Match[str]) -> StepFields:
        agent, instance, ballot, value = self._groups
        return StepFields(
            captured(match, agent), captured_numbers(match, instance), captured(match, ballot), captured(match, value)
        )


def groups_of(pattern: re.Pattern[str], field: str) -> list[str]:
    """Such as ``ballot`` and ``ballot2``, the most significant first."""
    return sorted(name for name in pattern.groupindex if field_of(name) == field)


def field_of(group_name: str) -> str:
    return group_name.rstrip("0123456789")
