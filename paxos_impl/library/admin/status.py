"""The status of a cluster, from the reports of its nodes."""

from typing import Literal

import msgspec

from paxos_impl.messages import NO_BALLOT, Ballot

LAG_SLOTS_MAX = 1000
"""A member that is further behind makes its cluster degraded."""


class Report(msgspec.Struct, frozen=True):
    """What one node says about itself."""

    leads: bool = False
    ballot: Ballot = NO_BALLOT
    applied: int | None = None
    members: list[int] | None = None
    """None if the node has separate roles."""
    unheard: list[int] = []
    """The members that have not answered this leader lately."""
    problems: list[str] = []


class NodeStatus(msgspec.Struct, frozen=True):
    name: str
    address: str | None
    role: Literal["leader", "follower", "unreachable"]
    member: bool
    applied: int | None
    """The last slot that it has executed."""
    lag: int | None
    """How many slots it is behind the most advanced node."""
    problems: list[str]


class Status(msgspec.Struct, frozen=True):
    health: Literal["healthy", "degraded", "unavailable"]
    """``degraded``: there is a leader, but a member has a problem. ``unavailable``: no leader was reached."""
    leader: str | None
    members: list[str]
    nodes: list[NodeStatus]


class Finding(msgspec.Struct, frozen=True):
    """The result of asking one node: its report, or why there is none."""

    name: str
    address: str | None
    report: Report | None
    error: str = ""


def leader_among(findings: dict[int, Finding]) -> int | None:
    """A deposed leader may not know it yet, so the highest ballot counts."""
    ballots = {node: one.report.ballot for node, one in findings.items() if one.report and one.report.leads}
    return max(ballots, key=ballots.__getitem__, default=None)


def summarise(findings: dict[int, Finding]) -> Status:
    reports = {node: one.report for node, one in findings.items() if one.report}
    leader = leader_among(findings)
    newest = max(reports.values(), key=lambda report: report.applied or 0, default=Report())
    members = newest.members or list(findings)
    unheard = [] if leader is None else reports[leader].unheard
    nodes = []
    for node in sorted({*members, *reports}):
        finding = findings.get(node, Finding(f"r{node}", None, None, "its address is not known"))
        status = _describe(finding, node == leader, node in members, newest.applied or 0)
        if node in unheard and not status.problems:
            status.problems.append("the leader does not hear from it")
        nodes.append(status)
    names = [one.name for one in nodes if one.member] if reports else []
    if leader is None:
        return Status("unavailable", None, names, nodes)
    is_degraded = any(one.member and one.problems for one in nodes)
    return Status("degraded" if is_degraded else "healthy", findings[leader].name, names, nodes)


def _describe(finding: Finding, leads: bool, is_member: bool, newest_slot: int) -> NodeStatus:
    report = finding.report
    if report is None:
        return NodeStatus(finding.name, finding.address, "unreachable", is_member, None, None, [finding.error])
    problems = list(report.problems)
    lag = None if report.applied is None else newest_slot - report.applied
    if lag is not None and lag > LAG_SLOTS_MAX:
        problems.append(f"is {lag:,} slots behind")
    role: Literal["leader", "follower"] = "leader" if leads else "follower"
    return NodeStatus(finding.name, finding.address, role, is_member, report.applied, lag, problems)
