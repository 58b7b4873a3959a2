"""Handles operator actions that seem to take a node out of service, although ``removes_node`` does not list them."""

from collections.abc import Collection, Iterator

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.programs.checks.facts import verifications
from harness.record.excuses import UNDECLARED_REMOVAL, Excuse
from harness.record.results import Violation
from nemesis.recovery.removed_nodes import ASSUMED_REMOVED, REMOVES_NODE


def excuses(case: Case) -> Iterator[Excuse]:
    """A node that was left out on an assumption must have been verified after the undo."""
    finished = [row.evidence for row in verifications(case) if "took_ns" in row.evidence]
    if finished and finished[-1].get(ASSUMED_REMOVED):
        node, action = min(finished[-1]["removed"].items())
        text = f"the last verification left out {node}, because `{action}` was not undone. {_advice(action)}"
        yield Excuse(UNDECLARED_REMOVAL, f"{text}; if no action does, add `removes_node = ()`")


def with_hint(case: Case, outage: Violation, nodes: Collection[str] = ()) -> Violation:
    """Name an earlier action that sounds like a removal, and that was not treated as one.

    ``nodes``: those that are to blame, if the violation's agents and time are only its evidence.
    """
    until_ns = case.ended_ns if nodes else outage.time_ns
    known = {action for row in verifications(case) for action in row.evidence.get("removed", {}).values()}
    for row in case.faults:
        if row.kind == "action" and row.is_planned and row.time_ns < until_ns:
            action = str(case.plan.faults[row.fault].params.get("name"))
            if REMOVES_NODE.search(action) and action not in known and set(row.targets) & set(nodes or outage.agents):
                return replace(outage, sentence=f"{outage.sentence.rstrip('.')}. {_advice(action)}")
    return outage


def _advice(action: str) -> str:
    return f'If `{action}` takes its node out of service, add `removes_node = ("{action}",)` to your system'
