"""Reads what a system's log patterns capture, for the check ``agreement`` and for the report's grid."""

import re
from operator import attrgetter

import msgspec

from harness.checkers.agreement import LearnedValues
from harness.checkers.printed_steps import is_confirmed, must_differ
from harness.host.run_cache import folded_for_run, mapped_for_run
from harness.record.log_lines import LogLine, Logs, Printed
from harness.record.printed_text import captured, captured_numbers
from harness.systems.loading.declared import groups

AGENT = "agent"
"""The optional group that tells the learners of one node apart."""
LoggedValues = LearnedValues[str, LogLine]


class Claim(msgspec.Struct, frozen=True, gc=False):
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
    """Every match of one pattern in the nodes' complete lines, ordered by time."""
    compiled = re.compile(pattern)
    return claims_of(logs.steps(compiled), compiled)


def claims_of(steps: list[Printed], pattern: re.Pattern[str]) -> list[Claim]:
    keys = groups(pattern, "key")
    values = groups(pattern, "value")
    agents = [AGENT] if AGENT in pattern.groupindex else []

    def claim_of(step: Printed) -> Claim:
        match = step.match
        value = captured(match, values) if values else None
        return Claim(step.line, captured_numbers(match, keys), value, captured(match, agents))

    return mapped_for_run((Claim, pattern), claim_of, steps)


def without_uncertain(steps: list[Printed], found: list[Claim], *, must_agree: bool) -> tuple[list[Claim], list[Claim]]:
    """The claims that can be checked, and those of cut lines that cannot. ``found`` has one for each step."""
    if not any(map(attrgetter("open_group"), steps)):
        return found, []
    kept: list[Claim] = []
    uncertain: list[Claim] = []
    for step, claim in zip(steps, found, strict=True):
        is_certain = not step.open_group
        if must_agree and step.open_group.startswith("value"):
            rivals = [
                (one.open_group, str(other.value))
                for one, other in zip(steps, found, strict=True)
                if other.key == claim.key
            ]
            whole = {value for open_group, value in rivals if not open_group}
            cut = {value for open_group, value in rivals if open_group == step.open_group}
            is_certain = is_confirmed(str(claim.value), whole) or must_differ(str(claim.value), whole, cut)
        (kept if is_certain else uncertain).append(claim)
    return kept, uncertain


def has_value(pattern: str) -> bool:
    return bool(groups(re.compile(pattern), "value"))


def has_agent(pattern: str) -> bool:
    return AGENT in re.compile(pattern).groupindex


def logged_values(matches: list[Claim]) -> LoggedValues:
    """A line without a value claims the key for whoever has printed it."""
    return folded_for_run((logged_values, *matches[:1]), _with_claims, LearnedValues(), matches)


def _with_claims(earlier: LoggedValues, matches: list[Claim]) -> LoggedValues:
    learned = earlier.copy()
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
