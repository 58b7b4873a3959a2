"""Reads what a system's log patterns capture, for the check ``agreement`` and for the report's grid."""

import re
from collections.abc import Iterable
from typing import NamedTuple

from harness.checkers.learned_values import LearnedValues
from harness.record.log_lines import LogLine, Logs
from harness.systems.declared import groups

AGENT = "agent"
"""The optional group that tells the learners of one node apart."""
LoggedValues = LearnedValues[str, LogLine]


class Claim(NamedTuple):
    """A log line that matches a pattern, with the text of the pattern's groups."""

    line: LogLine
    key: str
    value: str | None
    """None if the pattern has no such group."""
    agent: str = ""

    @property
    def learner(self) -> str:
        return f"{self.line.source}/{self.agent}" if self.agent else self.line.source


def claims(logs: Logs, pattern: str) -> list[Claim]:
    """Every match of one pattern in the nodes' logs, ordered by time."""
    compiled = re.compile(pattern)
    keys = groups(compiled, "key")
    values = groups(compiled, "value")
    agents = [AGENT] if has_agent(pattern) else []
    return [
        Claim(line, _joined(match, keys), _joined(match, values) if values else None, _joined(match, agents))
        for line, match in logs.search_all(compiled)
    ]


def _joined(match: re.Match[str], names: list[str]) -> str:
    return " ".join([match[name] or "" for name in names]).strip()


def has_value(pattern: str) -> bool:
    return bool(groups(re.compile(pattern), "value"))


def has_agent(pattern: str) -> bool:
    return AGENT in re.compile(pattern).groupindex


def logged_values(matches: Iterable[Claim]) -> LoggedValues:
    """A line without a value claims the key for whoever has printed it."""
    learned: LoggedValues = LearnedValues()
    for claim in matches:
        learner = claim.learner
        learned.add(learner, claim.key, learner if claim.value is None else claim.value, claim.line)
    return learned


def node_of_learner(learner: str) -> str:
    return re.split("[./]", learner, maxsplit=1)[0]


def with_role(learner: str, roles: dict[str, str]) -> str:
    """``acceptor n1``, or ``n1`` if the system has no roles."""
    role = roles.get(node_of_learner(learner))
    return f"{role} {learner}" if role else learner
