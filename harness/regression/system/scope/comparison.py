"""Reads the scope of each side's test, and names what the change has narrowed."""

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from harness.record.log_lines import Logs
from harness.regression.result import Narrowing
from harness.regression.system.scope.aspects import Aspect, Evidence, Line
from harness.runs.opened_files import planned_cluster
from harness.system_kind import kind_for
from harness.systems.loading.from_plan import system_of
from nemesis.plan import Plan

Scope = Mapping[str, Any]
"""The name of an aspect -> its value, as JSON has it."""
MAX_LINES = 2000
"""This many lines of a run are kept for each watched pattern."""


def aspects_of(plan: Plan) -> Sequence[Aspect]:
    return kind_for(plan).service().aspects


def read_scope(plan: Plan) -> Scope:
    """Call this in a worker of the build."""
    system = system_of(plan)
    cluster = planned_cluster(plan, system)
    values = {aspect.name: aspect.read(system, cluster) for aspect in aspects_of(plan)}
    scope: Scope = msgspec.json.decode(msgspec.json.encode(values))
    return scope


def watched_lines(run: Path, plan: Plan, patterns: Sequence[str]) -> list[Line]:
    """The lines of a run that one of the patterns matches."""
    if not patterns:
        return []
    roles = {node.name: node.role for node in planned_cluster(plan, system_of(plan)).nodes}
    logs = Logs(run)
    lines = dict.fromkeys(line for pattern in patterns for line, _ in logs.search(re.compile(pattern))[:MAX_LINES])
    return [Line(roles.get(line.node, ""), line.text) for line in lines]


class ScopeComparison:
    """An aspect that a baseline lacks is not compared."""

    def __init__(self, aspects: Sequence[Aspect], base: Scope, head: Scope) -> None:
        self._base = base
        self._head = head
        self._changed = [one for one in aspects if base.get(one.name, head[one.name]) != head[one.name]]
        if another_class := [one for one in self._changed if one.name == "class"]:
            self._changed = another_class  # its other aspects mean something else

    @property
    def watched(self) -> tuple[str, ...]:
        """The patterns whose lines ``narrowings`` needs as evidence."""
        sides = (self._base, self._head)
        patterns = (pattern for one in self._changed for side in sides for pattern in one.patterns(side[one.name]))
        return tuple(dict.fromkeys(filter(None, patterns)))

    def narrowings(self, evidence: Evidence | None) -> Iterator[Narrowing]:
        for aspect in self._changed:
            for loss in aspect.compare(self._base[aspect.name], self._head[aspect.name], evidence):
                yield Narrowing.of(aspect.name, loss.item, loss.sentence)
