"""Counts the situations of ``harness/record/situations.py`` in one run."""

from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterator
from operator import attrgetter

from harness.checkers.blackbox.facts import node_of, note
from harness.checkers.case import Case
from harness.checkers.recording import InjectedFault, Recording
from harness.consensus.checkers.ballot_order import Ballot, Reading, readings
from harness.consensus.checkers.ballot_owners import proposers_of
from harness.consensus.checkers.mistake_opportunities import Electorate, count_exposures
from harness.consensus.checkers.printed_record import ConsensusRecord, Step, record_of
from harness.consensus.checkers.step_order.best_evidence import uncertainty_in
from harness.consensus.checkers.suspicious_steps import descents_in
from harness.consensus.system import NOTE
from harness.record import situations
from harness.record.arrivals import Arrivals
from harness.record.periods import Period
from harness.record.rows import NO_NODE
from nemesis.faults import Trait, has_trait
from nemesis.plan import MILLISECOND
from nemesis.targets import majority_size

IN_FLIGHT_NS = 50 * MILLISECOND
"""If a value's submission is unknown, a decision this soon after a node has left may still be that node's work."""
_KEEP_AWAY = (Trait.FREEZES, Trait.ISOLATES, Trait.RESTARTS)


def counts(case: Case) -> dict[str, dict[str, int]]:
    """The plug-in's entry point."""
    if not note(case, NOTE):
        return {}
    record = record_of(case)
    reached = _of_learners(record, absences(case))
    if record.declared.accepted:
        reached |= _of_votes(case, record) | _suspicious_steps(case)
    return {"reached": reached}


# -- from promises and votes


def _of_votes(case: Case, record: ConsensusRecord) -> dict[str, int]:
    promises = record.steps("promised")
    votes = record.steps("accepted")
    acceptors = record.agents_like(promises + votes)
    silent = [f"silent {number}" for number in range(len(acceptors), record.declared.acceptors)]
    quorum = record.declared.vote_quorum or majority_size(len(acceptors) + len(silent))
    restarting = {acceptor: node for acceptor, node in acceptors.items() if _may_restart(record, node)}
    electorate = Electorate([*acceptors, *silent], quorum, _downtimes(case, restarting))
    reading, *_ = readings({step.ballot for step in promises + votes})
    reached = count_ballot_situations(promises, votes, quorum)
    proposers = _proposers(case, record, promises, votes) if reached[situations.SECOND_BALLOT] else {}
    if any(electorate.downtimes.values()):  # no rule can blame an acceptor for a step that a crash may have lost
        may_be_lost = uncertainty_in(case, acceptors, promises + votes).may_be_lost
        promises, votes = ([step for step in steps if not may_be_lost(step)] for steps in (promises, votes))
    reached += count_exposures(promises, votes, reading, electorate, proposers)
    names = _possible_situations(bool(record.declared.promised), bool(restarting), quorum)
    return {name: reached[name] for name in names}


def _possible_situations(has_promises: bool, has_restarts: bool, quorum: int) -> list[str]:
    is_possible = {
        situations.SECOND_BALLOT: True,
        situations.AFTER_CHOICE: True,
        situations.RIVAL_VALUES: True,
        situations.AFTER_RIVAL_VALUES: True,
        situations.AFTER_RESTART: has_restarts,
        situations.ADOPTED: True,
        situations.DIFFERENT_REPORTS: True,
        situations.VOTE_SHORT: quorum > 1,
        situations.LOWER_BALLOT: has_promises,
        situations.LOWER_AFTER_RESTART: has_promises and has_restarts,
        situations.REPORT_AFTER_RESTART: has_restarts,
    }
    return [name for name in is_possible if is_possible[name]]


def _may_restart(record: ConsensusRecord, node: str) -> bool:
    restarts = record.declared.restarts
    return restarts if isinstance(restarts, bool) else record.declared.roles[node] in restarts


def _downtimes(case: Case, acceptors: dict[str, str]) -> dict[str, list[Period]]:
    """``acceptors``: agent -> node."""
    crashes = [fault for fault in Recording(case).faults if has_trait(fault.kind, Trait.RESTARTS)]
    return {
        acceptor: [(fault.start_ns, fault.end_ns) for fault in crashes if node in _away(fault)]
        for acceptor, node in acceptors.items()
    }


def _proposers(case: Case, record: ConsensusRecord, promises: list[Step], votes: list[Step]) -> dict[str, str]:
    """Ballot -> its node. A node that never proposes a value of its own is left out, since it is no rival."""
    nodes = record.declared.roles
    arrivals = Arrivals(case.run.directory, case.started_ns)
    proposers = proposers_of(promises + votes, arrivals.last_sender, nodes, record.declared.takers or nodes)
    first_votes = {vote.value: vote for vote in reversed(votes)}
    with_own_values = {proposers.get(vote.ballot) for vote in first_votes.values()}
    return {ballot: node for ballot, node in proposers.items() if node in with_own_values}


def _suspicious_steps(case: Case) -> Counter[str]:
    return Counter(
        situations.SUSPICIOUS_ACROSS_RESTART if descent.is_across_restart else situations.SUSPICIOUS_IN_INCARNATION
        for descent in descents_in(case)
    )


def count_ballot_situations(promises: list[Step], votes: list[Step], quorum: int) -> Counter[str]:
    """The wider counts. A promise for all instances is no ballot in any of them until it has a vote there."""
    reading, *_ = readings({step.ballot for step in promises + votes})
    promises_in: dict[str, list[Step]] = defaultdict(list)
    votes_in: dict[str, list[Step]] = defaultdict(list)
    for steps, by_instance in ((promises, promises_in), (votes, votes_in)):
        for step in steps:
            by_instance[step.instance].append(step)
    reached: Counter[str] = Counter()
    for instance, own_votes in votes_in.items():
        reached.update(_in_instance(promises_in[instance], own_votes, reading, quorum))
    return reached


def _in_instance(promises: list[Step], votes: list[Step], reading: Reading, quorum: int) -> Iterator[str]:
    voters: dict[tuple[Ballot, str], set[str]] = defaultdict(set)
    for vote in votes:
        voters[reading[vote.ballot], vote.value].add(vote.agent)
    highest = max(ballot for ballot, _ in voters)
    earlier = {(ballot, value): agents for (ballot, value), agents in voters.items() if ballot < highest}
    if len({reading[step.ballot] for step in promises + votes}) > 1:
        yield situations.SECOND_BALLOT
    if any(len(agents) >= quorum for agents in earlier.values()):
        yield situations.AFTER_CHOICE
    if len({value for _, value in voters}) > 1:
        yield situations.RIVAL_VALUES
    if len({value for _, value in earlier}) > 1:
        yield situations.AFTER_RIVAL_VALUES
    if _has_new_ballot_after_restart(promises + votes, reading):
        yield situations.AFTER_RESTART


def _has_new_ballot_after_restart(steps: list[Step], reading: Reading) -> bool:
    """Whether an acceptor has taken part before its restart, and in another ballot after it."""
    first_incarnation: dict[str, int] = {}
    seen = set()
    for step in sorted(steps, key=attrgetter("time_ns")):
        incarnation = step.line.incarnation
        key = (step.agent, reading[step.ballot])
        if first_incarnation.setdefault(step.agent, incarnation) < incarnation and key not in seen:
            return True
        seen.add(key)
    return False


# -- from learners alone


def absences(case: Case) -> list[InjectedFault]:
    """The faults that have kept some agents from taking part."""
    faults = (fault for fault in Recording(case).faults if any(has_trait(fault.kind, trait) for trait in _KEEP_AWAY))
    # A partition with a window lets the agent answer new calls.
    return [fault for fault in faults if fault.index < 0 or not case.plan.faults[fault.index].params.get("window_ns")]


def _of_learners(record: ConsensusRecord, faults: list[InjectedFault]) -> dict[str, int]:
    declared = record.declared
    has_nodes = len(declared.roles) > 1
    decided: dict[str, set[str]] = {node: set() for node in declared.takers if has_nodes}
    all_decided = set()
    finder = FreshDecisions(record)
    for fault in faults:
        instances = {step.instance for step in finder.during(fault)}
        all_decided |= instances
        for node in _away(fault) & decided.keys():
            decided[node] |= instances
    reached = {situations.DURING_ABSENCE: len(all_decided)}
    if declared.has_load and has_nodes:
        reached[situations.COMPETING] = _competing_values(record)
    if _can_hand_over(record):
        reached[situations.HANDED_OVER] = _handed_over(record, faults)
    return reached | {situations.WITHOUT + node: len(instances) for node, instances in decided.items()}


def _can_hand_over(record: ConsensusRecord) -> bool:
    """The absence of a separate learner leaves no ballot unfinished, so only learners that take values count."""
    nodes = set(record.learners.values())
    takers = record.declared.takers
    return len(nodes) > 1 and (not takers or not nodes.isdisjoint(takers))


def _away(fault: InjectedFault) -> set[str]:
    """A fault on one process leaves the rest of its node."""
    return set() if fault.process else set(map(node_of, fault.nodes))


class FreshDecisions:
    """Finds the decisions that an absent agent can have had no part in."""

    def __init__(self, record: ConsensusRecord) -> None:
        self._record = record
        self._firsts = sorted((first.evidence for first in record.values.first.values()), key=attrgetter("time_ns"))
        self._submitted_ns = {request.value: request.time_ns for request in reversed(record.requests)}

    def during(self, fault: InjectedFault) -> list[Step]:
        """The first line of each instance that was decided during the fault, for a value that is newer than the fault."""
        start = bisect_left(self._firsts, fault.start_ns, key=attrgetter("time_ns"))
        end = bisect_right(self._firsts, fault.end_ns, key=attrgetter("time_ns"))
        away = _away(fault)
        return [step for step in self._firsts[start:end] if step.line.node not in away and self._is_new(step, fault)]

    def _is_new(self, step: Step, fault: InjectedFault) -> bool:
        if self._record.declared.single_decree:  # its values all come at the start
            return step.time_ns > fault.start_ns + IN_FLIGHT_NS
        known_ns = [
            self._submitted_ns[item] for item in self._record.items_of(step.value) if item in self._submitted_ns
        ]
        return max(known_ns, default=step.time_ns - IN_FLIGHT_NS) > fault.start_ns


def _competing_values(record: ConsensusRecord) -> int:
    """The values that were submitted while another node's value was waiting. Of the two, one or both were learned."""
    is_single = record.declared.single_decree
    decided_ns = min((step.time_ns for step in record.decisions), default=None)
    waiting_until_ns: dict[int, int] = {}
    competing = 0
    for request in record.requests:
        until_ns = decided_ns if is_single else request.learned_ns
        if until_ns is None or request.node == NO_NODE or request.is_refused:
            continue
        others_ns = [time_ns for node, time_ns in waiting_until_ns.items() if node != request.node]
        competing += any(time_ns > request.time_ns for time_ns in others_ns)
        waiting_until_ns[request.node] = max(until_ns, waiting_until_ns.get(request.node, until_ns))
    return competing


def _handed_over(record: ConsensusRecord, faults: list[InjectedFault]) -> int:
    second_lines: dict[str, Step] = {}
    first = record.values.first
    for step in record.decisions:
        if step.instance and step.line.node != first[step.instance].evidence.line.node:
            second_lines.setdefault(step.instance, step)
    handed_over = 0
    for instance, second in second_lines.items():
        node = first[instance].evidence.line.node
        own_faults = (fault for fault in faults if node in _away(fault) and second.line.node not in _away(fault))
        handed_over += any(fault.start_ns + IN_FLIGHT_NS < second.time_ns <= fault.end_ns for fault in own_faults)
    return handed_over
