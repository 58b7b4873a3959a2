"""Decides whether a fault had reached a process, and still affected it when it stopped.

A fault on another node or on a link reaches a process through its connections, which only virtual time records. It no
longer explains anything once the process has gone on working. All times are on the record's clock.
"""

import math
from enum import IntEnum
from typing import NamedTuple

from harness.checkers.case import Case
from harness.programs.checks.facts import hits, node_of, restarts, trusted
from harness.record.contacts import LATE_NS, Connection, Contacts
from harness.record.rows import FaultEvent, joint_evidence
from nemesis.faults import KINDS, Trait, has_trait, kinds_with
from nemesis.faults.evidence import NOT_LANDED, NOT_OBSERVED, took_effect

AFFECTS_ONLY_CLIENTS = kinds_with(
    Trait.ADDS_REQUESTS | Trait.PAUSES_CLIENTS | Trait.CUTS_OFF_CLIENTS | Trait.RESETS_CLIENTS,
    without=Trait.RESETS_PEERS,
)
SHUTDOWN_NS = 3_000_000_000
"""A node that has decided to exit may go on serving for this long."""
RECOVERED_NS = 1_000_000_000
"""A process has got over a fault if its peer still answers it this long after the last trouble."""
_CHANGES_ANSWERS = Trait.RESTARTS | Trait.FAILS_DISK_CALLS | Trait.RUNS_ACTION
"""Their target may answer in time, but with an error."""


class Reach(IntEnum):
    NO = 0
    UNKNOWN = 1
    YES = 2


class _Fault(NamedTuple):
    begin: FaultEvent
    end_ns: float


class Exposure:
    """One stop of a process. ``contacts`` is None if the backend does not record them."""

    def __init__(self, case: Case, process: str, time_ns: int, contacts: Contacts | None) -> None:
        self._case = case
        self._process = process
        self._time_ns = time_ns
        self._contacts = contacts
        starts_ns = (downtime.up_ns for downtime in restarts(case, process) if downtime.up_ns <= time_ns)
        self._started_ns = max(starts_ns, default=0)

    def to_any(self, begins: list[FaultEvent]) -> Reach:
        """Takes the first row of each fault."""
        reach = Reach.NO
        for begin in reversed(begins):
            reach = max(reach, self._to(begin))
            if reach is Reach.YES:
                break
        return reach

    def _to(self, begin: FaultEvent) -> Reach:
        ends = [row for row in self._case.faults if row.fault == begin.fault and row.edge == "end"]
        if begin.kind in AFFECTS_ONLY_CLIENTS or not may_have_effect(begin, ends):
            return Reach.NO
        fault = _Fault(begin, max((row.time_ns for row in ends), default=math.inf))
        if self._acts_within_node(fault) and not self._has_got_over(fault):
            return Reach.YES
        if self._contacts is not None and self._shows_in_connections(fault, self._contacts):
            return Reach.YES
        if self._contacts is not None and not self._contacts.sends_datagrams:
            return Reach.NO
        return self._without_connections(fault)

    def _acts_within_node(self, fault: _Fault) -> bool:
        """Disk errors and the process's own restart have other rules, unless they hit a program beside it."""
        begin = fault.begin
        if not hits(begin, self._process) or _is_on_network(begin):
            return False
        if not has_trait(begin.kind, Trait.RESTARTS | Trait.FAILS_DISK_CALLS):
            return fault.end_ns >= self._started_ns
        if "process" in begin.evidence:
            return self._process != f"{node_of(self._process)}.{begin.evidence['process']}"
        return self._is_beside_trusted()

    def _is_beside_trusted(self) -> bool:
        return node_of(self._process) in map(node_of, trusted(self._case))

    def _has_got_over(self, fault: _Fault) -> bool:
        if self._is_beside_trusted():  # it may have yet to use a stale local connection
            return False
        connections = self._contacts.connections if self._contacts else []
        return self._has_served_since(fault) or self._is_answered_again(fault, connections)

    def _has_served_since(self, fault: _Fault) -> bool:
        names = dict(enumerate(self._case.roster.names))
        since_ns = fault.end_ns + SHUTDOWN_NS
        served = (call for call in self._case.calls if call.type == "ok" and since_ns < call.call_ns < self._time_ns)
        return any(names.get(call.node) == node_of(self._process) for call in served)

    def _without_connections(self, fault: _Fault) -> Reach:
        begin = fault.begin
        if _is_on_network(begin) and hits(begin, self._process):
            return Reach.UNKNOWN if self._has_served_since(fault) else Reach.YES
        stays_local = has_trait(begin.kind, Trait.SHIFTS_CLOCK) or begin.targets == (node_of(self._process),)
        return Reach.NO if stays_local else Reach.UNKNOWN

    def _shows_in_connections(self, fault: _Fault, contacts: Contacts) -> bool:
        begin = fault.begin
        recent = [one for one in contacts.connections if one.closed_ns >= begin.time_ns]
        users = _users_of(set(begin.targets), contacts)
        covers_all = self._covers_all_links(begin)
        for peer in {one.peer for one in recent if covers_all or one.peer in (*begin.targets, *users)}:
            connections = [one for one in recent if one.peer == peer]
            may_get_errors = peer in users or has_trait(begin.kind, _CHANGES_ANSWERS)
            if (may_get_errors or _has_waited(fault, connections)) and not self._is_answered_again(fault, connections):
                return True
        return False

    def _covers_all_links(self, begin: FaultEvent) -> bool:
        """A partition such as a ring also cuts links between other nodes than its targets."""
        if not _is_on_network(begin):
            return False
        shape = self._case.plan.faults[begin.fault].params.get("shape", "isolate")
        return hits(begin, self._process) or not begin.targets or shape != "isolate"

    def _is_answered_again(self, fault: _Fault, connections: list[Connection]) -> bool:
        troubles_ns = (one.closed_ns for one in connections if _is_troubled(fault, one))
        since_ns = max(fault.end_ns, self._started_ns, *troubles_ns)
        return any(one.received_ns > since_ns + RECOVERED_NS for one in connections)


def may_have_effect(begin: FaultEvent, ends: list[FaultEvent]) -> bool:
    """Most effects are counted only at the end. A node that was down already is kept down."""
    evidence = joint_evidence([begin, *ends])
    if not ends or NOT_OBSERVED in evidence or has_trait(begin.kind, Trait.RESTARTS):
        return not any(key in evidence for key in NOT_LANDED)
    return took_effect(begin.kind, begin.targets, evidence)


def _is_on_network(begin: FaultEvent) -> bool:
    return KINDS[begin.kind].device == "link" or has_trait(begin.kind, Trait.DELAYS_MESSAGES)


def _users_of(nodes: set[str], contacts: Contacts) -> set[str]:
    """The nodes that use these, directly or through others."""
    users: set[str] = set()
    for _ in contacts.services:
        users |= {name for name, used in contacts.services.items() if not (nodes | users).isdisjoint(used)}
    return users


def _has_waited(fault: _Fault, connections: list[Connection]) -> bool:
    """Whether a peer was silent or late, or a connection broke."""
    since_ns = fault.begin.time_ns
    is_silent = all(one.received_ns <= since_ns + RECOVERED_NS < one.closed_ns for one in connections)
    return is_silent or any(one.late_ns > since_ns or _is_troubled(fault, one) for one in connections)


def _is_troubled(fault: _Fault, connection: Connection) -> bool:
    """A last message just before the close, such as a QUIT, awaits no answer."""
    is_unanswered = connection.sent_ns > connection.received_ns
    if connection.has_failed or (is_unanswered and connection.peer_has_closed):
        return True
    if max(connection.opened_ns, connection.received_ns) > fault.end_ns:
        return False
    if connection.peer_has_closed:
        return has_trait(fault.begin.kind, Trait.RESTARTS)
    is_idle = connection.closed_ns - max(connection.opened_ns, connection.received_ns) > LATE_NS
    return is_idle and (connection.sent_ns >= connection.received_ns or has_trait(fault.begin.kind, Trait.ISOLATES))
