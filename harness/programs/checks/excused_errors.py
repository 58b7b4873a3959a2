"""Decides whether an uncaught error is excused, if the program lives on without that thread, task or child process.

All times are on the record's clock.
"""

import math
from collections.abc import Iterator
from weakref import WeakKeyDictionary

from harness.checkers.case import Case
from harness.failures.findings.error_classes import is_closed_by_peer
from harness.failures.findings.uncaught_errors import Link, Uncaught
from harness.programs.checks.excused_exits import QUICK_START_NS, Stop, rule_for_stop
from harness.programs.checks.exposure import may_have_effect
from harness.programs.checks.facts import hits, node_of, note, ready_ns, shutdown_ns
from harness.programs.checks.last_words import ROUNDING_NS
from harness.record.arrivals import read_transmissions
from harness.record.excuses import UNCONFIRMED_EXIT
from harness.record.rows import NO_NODE, FaultEvent
from nemesis.faults import KINDS, Trait, has_trait
from nemesis.targets.child_processes import HIT

_RECORDING_DELAY_NS = 250_000_000
"""In real time, a fault is recorded after it was injected."""
_CLOSES = (
    Trait.RESTARTS
    | Trait.ISOLATES
    | Trait.LOSES_PACKETS
    | Trait.RESETS_PEERS
    | Trait.RESETS_CLIENTS
    | Trait.CUTS_OFF_CLIENTS
    | Trait.RUNS_ACTION
    | Trait.FAILS_DISK_CALLS
)
"""These end connections, or a peer."""
_DELAYS = (
    Trait.FREEZES
    | Trait.INTERRUPTS
    | Trait.HOLDS_THREADS
    | Trait.STARVES_THREAD
    | Trait.TAKES_PROCESSOR
    | Trait.SLOWS_DISK
    | Trait.DELAYS_MESSAGES
    | Trait.ADDS_REQUESTS
)
"""These make one side give up waiting."""
_LINKS: WeakKeyDictionary[Case, set[frozenset[str]]] = WeakKeyDictionary()
"""The pairs of nodes that have exchanged a message. It is empty if no messages were recorded."""


def rule_for_error(case: Case, stop: Stop, error: Uncaught) -> str:
    """The rule that excuses the error, or "" if it is a crash."""
    rule = rule_for_stop(case, stop)
    if rule not in ("", "exit/child-killed", "error/at-shutdown"):  # here, these two depend on the error's class
        return rule
    if not error.chain:
        return UNCONFIRMED_EXIT
    if error.may_follow_shutdown and _is_asked_to_stop(case, stop):
        return "error/at-shutdown"
    lost = error.lost_connection
    if lost is None:
        return ""
    faults = list(_possible_causes(case, stop, lost))
    if _needs_no_fault(case, stop, error, lost) or any(_may_hit_peer(case, stop, begin) for begin in faults):
        return "error/lost-connection"
    return UNCONFIRMED_EXIT if faults else ""  # it may have tried to reach that node for the first time


def _is_asked_to_stop(case: Case, stop: Stop) -> bool:
    if stop.time_ns + ROUNDING_NS > shutdown_ns(case, default=math.inf):
        return True
    active = (begin for begin, end_ns in _faults_before(case, stop) if stop.time_ns <= end_ns)
    return any(has_trait(begin.kind, Trait.RESTARTS) and _takes_down(begin, stop) for begin in active)


def _possible_causes(case: Case, stop: Stop, lost: Link) -> Iterator[FaultEvent]:
    """The first row of each fault that has cut off, delayed or killed a process.

    The kernel may report a broken connection at any later time. The program's own word counts only while the cluster
    may still be recovering from a fault that ends connections.
    """
    traits = _CLOSES | _DELAYS if lost.is_from_runtime else _CLOSES
    since_ns = 0 if lost.is_from_runtime else stop.time_ns - case.plan.settle_ns
    for begin, end_ns in _faults_before(case, stop):
        is_own_restart = len(begin.targets) == 1 and _takes_down(begin, stop) and "process" not in begin.evidence
        if has_trait(begin.kind, traits) and end_ns >= since_ns and not is_own_restart:
            yield begin


def _may_hit_peer(case: Case, stop: Stop, begin: FaultEvent) -> bool:
    """A fault on a link may also cut those between other nodes than its targets."""
    if not begin.targets or hits(begin, stop.process) or KINDS[begin.kind].device in ("link", "clients"):
        return True
    if case not in _LINKS:
        messages = read_transmissions(case.run.directory, case.started_ns)
        _LINKS[case] = {frozenset((message.source, message.target)) for message in messages}
    links = (frozenset((node_of(stop.process), node_of(target))) for target in begin.targets)
    return not _LINKS[case] or not _LINKS[case].isdisjoint(links)


def _takes_down(begin: FaultEvent, stop: Stop) -> bool:
    return KINDS[begin.kind].leaves == "down" and hits(begin, stop.process) and HIT not in begin.evidence


def _faults_before(case: Case, stop: Stop) -> Iterator[tuple[FaultEvent, float]]:
    """The first row and the end of each fault that has taken effect, including the final power cut."""
    rows = [row for row in case.faults if row.kind in KINDS]
    for begin in rows:
        if begin.edge != "begin" or begin.time_ns - _RECORDING_DELAY_NS > stop.time_ns:
            continue
        ends = [row for row in rows if row.edge == "end" and (row.fault, row.kind) == (begin.fault, begin.kind)]
        if may_have_effect(begin, ends):
            yield begin, max((row.time_ns for row in ends), default=math.inf)


def _needs_no_fault(case: Case, stop: Stop, error: Uncaught, lost: Link) -> bool:
    """The harness's clients hang up when they like, and its nodes start one after another."""
    if error.ends_only_connection and (lost.is_from_runtime or is_closed_by_peer(lost.text)):
        return True
    if not lost.is_from_runtime:
        return False
    if is_closed_by_peer(lost.text):
        return _has_clients(case, node_of(stop.process))
    return len(case.roster.names) > 1 and stop.time_ns < ready_ns(case) + QUICK_START_NS


def _has_clients(case: Case, node: str) -> bool:
    """A run that is still going on may not have recorded its calls yet."""
    names = dict(enumerate(case.roster.names))
    is_asked = any(call.node == NO_NODE or names.get(call.node) == node for call in case.calls)
    return is_asked or not note(case, "network")
