"""Finds long outages that the active faults do not explain: of the whole cluster, or of one node beside its peers.

Few systems promise to serve under every fault, so these are warnings. All times are on the record's clock.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.recording import InjectedFault, Recording
from harness.programs.checks import failovers
from harness.programs.checks.damaged_disks import can_spare, lasting_damage
from harness.programs.checks.facts import EXIT_CAUSE, FIRST_BOOT, declared, node_of, note, notes, removals, restarts
from harness.record.excuses import Excuse, notable
from harness.record.majority import without_majority
from harness.record.periods import Period, merged, split
from harness.text.lists import joined
from harness.text.masking import masked
from harness.text.times import instant, span
from nemesis.faults import KINDS, fault_params
from nemesis.plan import SECOND

RULE = "outage/lasting"
LASTING_NS = 10 * SECOND
LEAST_SERVING_PEERS = 2
"""If only one node serves, the others may be followers."""
FIXED_LEADER_ADVICE = "; this run saw no failover, so if the system never fails over, set failover_s = 0"


class Trouble(NamedTuple):
    """A period in which these nodes are not healthy."""

    period: Period
    nodes: frozenset[str]
    kind: str


def lasting_outages(case: Case) -> Iterator[Excuse]:
    if note(case, "workload").get("contended"):
        return  # a lock that is taken looks like an outage
    writes = [call for call in case.calls if not case.is_read(call)]
    of_cluster = list(_of_cluster(case, writes))
    for period in of_cluster:
        advice = FIXED_LEADER_ADVICE if _may_have_fixed_leader(case, period) else ""
        yield _warning(case, "no write succeeded", period, "a majority was healthy and connected", writes, advice)
    for number, node in enumerate(case.roster.names):
        at_node = [call for call in case.calls if call.node == number]
        for period in _of_node(case, node, at_node, of_cluster):
            peers = serving(case, period)
            if len(peers) >= LEAST_SERVING_PEERS and not _may_be_follower(case, period, at_node):
                although = f"it could connect to {joined(peers)}, which served"
                yield _warning(case, f"{node} served nothing", period, although, at_node)


def _may_be_follower(case: Case, period: Period, at_node: Sequence[Call]) -> bool:
    """Whether the node mostly refused, while the others served only in turn, as leaders do."""
    attempts = _failed_within(period, at_node)
    has_refused = 2 * sum(call.type == "fail" for call in attempts) > len(attempts)
    return has_refused and not _served_side_by_side(case, period)


def _served_side_by_side(case: Case, period: Period) -> bool:
    """Whether one node served a function in the middle of another node's unbroken series of successes."""
    begin_ns, end_ns = period
    series_since_ns: dict[tuple[str, int], int] = {}
    latest: dict[str, dict[int, Call]] = defaultdict(dict)
    for call in case.calls:
        if not begin_ns <= call.call_ns < end_ns:
            continue
        if call.type != "ok" or call.ret_ns is None:
            series_since_ns.pop((call.f, call.node), None)
            continue
        since_ns = series_since_ns.setdefault((call.f, call.node), call.ret_ns)
        others = (other for node, other in latest[call.f].items() if node != call.node)
        if any(since_ns <= other.call_ns and (other.ret_ns or 0) <= call.call_ns for other in others):
            return True
        latest[call.f][call.node] = call
    return False


def _may_have_fixed_leader(case: Case, period: Period) -> bool:
    """Whether a fault may have hit the leader, and no node has ever taken over, although the system file expects it."""
    result = failovers.check(case)
    if result is None or result.stats["failovers"] or failovers.expects_no_failover(case):
        return False
    run = Recording(case)
    begin_ns, end_ns = (time_ns - case.started_ns for time_ns in period)
    leader = run.leader_at(begin_ns)
    active = (fault for fault in run.faults if fault.start_ns < end_ns and fault.end_ns > begin_ns)
    return any(leader is None or fault.hit(leader) for fault in active)


def _of_cluster(case: Case, writes: Sequence[Call]) -> Iterator[Period]:
    gaps = _gaps(case, writes)
    if not gaps:
        return
    explained = without_majority(case.plan, case.faults, (), 0, case.ended_ns)
    troubles = list(_troubles(case))
    edges_ns = sorted({edge_ns for trouble in troubles for edge_ns in trouble.period})
    for begin_ns, end_ns in pairwise(edges_ns):
        active = (trouble for trouble in troubles if trouble.period[0] <= begin_ns < trouble.period[1])
        away = {node for trouble in active for node in trouble.nodes}
        if not can_spare(case, away):
            explained.append((begin_ns, end_ns))
    read_only_after = declared(case).read_only_after
    explained += [(trouble.period[0], case.ended_ns) for trouble in troubles if trouble.kind in read_only_after]
    yield from _unexplained(gaps, explained, writes)


def _of_node(case: Case, node: str, calls: Sequence[Call], of_cluster: list[Period]) -> Iterator[Period]:
    gaps = _gaps(case, calls)
    if not gaps or not any(call.type == "ok" for call in calls):
        return
    troubles = (trouble for trouble in _troubles(case) if node in trouble.nodes or _affects_all_links(trouble.kind))
    yield from _unexplained(gaps, [*of_cluster, *(trouble.period for trouble in troubles)], calls)


def _affects_all_links(kind: str) -> bool:
    return kind in KINDS and KINDS[kind].device == "link"


def _gaps(case: Case, calls: Sequence[Call]) -> list[Period]:
    """The long periods without a success."""
    successes_ns = sorted(call.ret_ns for call in calls if call.type == "ok" and call.ret_ns)
    gaps = pairwise([case.started_ns, *successes_ns, case.ended_ns])
    return [(begin_ns, end_ns) for begin_ns, end_ns in gaps if end_ns - begin_ns >= LASTING_NS]


def _unexplained(gaps: list[Period], explained: list[Period], calls: Sequence[Call]) -> Iterator[Period]:
    """The long stretches of failed attempts within the gaps. Nothing is known of a time in which nobody tried."""
    _, unexplained = split(gaps, merged(explained))
    for gap in unexplained:
        attempts_ns = [call.call_ns for call in _failed_within(gap, calls)]
        close_pairs = (pair for pair in pairwise(attempts_ns) if pair[1] - pair[0] < LASTING_NS)
        yield from ((begin_ns, end_ns) for begin_ns, end_ns in merged(close_pairs) if end_ns - begin_ns >= LASTING_NS)


def _failed_within(period: Period, calls: Iterable[Call]) -> list[Call]:
    begin_ns, end_ns = period
    return [call for call in calls if call.type != "ok" and begin_ns <= call.call_ns <= end_ns]


def _troubles(case: Case) -> Iterator[Trouble]:
    for fault in Recording(case).faults:
        if fault.kind != "surge":
            yield Trouble(_period_of(case, fault), _victims(case, fault), fault.kind)
    yield from absences(case)


def absences(case: Case) -> Iterator[Trouble]:
    """The periods in which a node had exited, was damaged or was removed."""
    for row in notes(case, "exit"):
        if row.evidence.get(EXIT_CAUSE) == FIRST_BOOT:
            continue
        process = row.targets[0]
        starts_ns = (downtime.up_ns for downtime in restarts(case, process) if downtime.up_ns > row.time_ns)
        yield Trouble((row.time_ns, min(starts_ns, default=case.ended_ns)), frozenset({node_of(process)}), row.kind)
    for node in case.roster.names:
        if damage := lasting_damage(case, node, case.ended_ns):
            yield Trouble((damage.begin_ns, case.ended_ns), frozenset({node}), damage.kind)
    for period, nodes in removals(case):
        yield Trouble(period, nodes, "action")


def _period_of(case: Case, fault: InjectedFault) -> Period:
    end_ns = fault.end_ns
    if fault.kind == "withhold":  # after its window, new connections work
        window_ns = int(fault_params(case.plan.faults[fault.index])["window_ns"])
        end_ns = min(end_ns, fault.start_ns + window_ns)
    return case.started_ns + fault.start_ns, case.started_ns + end_ns


def _victims(case: Case, fault: InjectedFault) -> frozenset[str]:
    """The nodes that the fault affects. A partition affects all nodes outside its largest side."""
    everyone = frozenset(case.roster.names)
    if fault.kind != "partition":
        return frozenset(map(node_of, fault.nodes)) or everyone
    sides = [frozenset(group) for group in fault.groups or [fault.nodes]]
    sides.append(everyone.difference(*sides))
    return everyone - max(sides, key=len)


def serving(case: Case, period: Period) -> list[str]:
    """The nodes that served in both halves of the period. Two leaders in turn do not."""
    begin_ns, end_ns = period
    middle_ns = (begin_ns + end_ns) // 2
    served = [call for call in case.calls if call.type == "ok"]
    early = {call.node for call in served if begin_ns <= call.call_ns < middle_ns}
    late = {call.node for call in served if middle_ns <= call.call_ns < end_ns}
    return [node for number, node in enumerate(case.roster.names) if number in early & late]


def _warning(case: Case, what: str, period: Period, although: str, calls: Sequence[Call], advice: str = "") -> Excuse:
    begin_ns, end_ns = (time_ns - case.started_ns for time_ns in period)
    active = (fault for fault in Recording(case).faults if fault.start_ns < end_ns and fault.end_ns > begin_ns)
    longest = max(active, key=lambda fault: min(fault.end_ns, end_ns) - max(fault.start_ns, begin_ns), default=None)
    during = "without a fault"
    if longest:
        covers_most = 2 * (min(longest.end_ns, end_ns) - max(longest.start_ns, begin_ns)) >= end_ns - begin_ns
        during = f"during {longest.label}" if covers_most else f"partly during {longest.label}"
    [(error, _)] = Counter(call.error or "no answer" for call in _failed_within(period, calls)).most_common(1)
    text = (
        f"{what} for {span(end_ns - begin_ns)} from {instant(begin_ns)}, {during}, although {although}; "
        f"most attempts ended in `{error}`{advice}"
    )
    return notable(RULE, text, symptom=f"{masked(what)} {during}")
