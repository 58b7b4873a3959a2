"""Counts the situations of ``harness/record/situations.py`` in one run."""

import math
from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cache, cached_property, lru_cache
from operator import attrgetter

from harness.checkers.case import Case
from harness.checkers.recording import InjectedFault, Recording
from harness.programs.checks.facts import node_of, note
from harness.programs.consensus.checkers.ballot_order import Ballot, Reading, readings
from harness.programs.consensus.checkers.ballot_owners import proposers_of
from harness.programs.consensus.checkers.flood_notes import UNCALMED_NOTE
from harness.programs.consensus.checkers.mistake_opportunities import Electorate, Observed, count_exposures
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Step, record_of
from harness.programs.consensus.checkers.reached_states import reached_states
from harness.programs.consensus.checkers.recorded_messages import arrivals_in
from harness.programs.consensus.checkers.replaced_files import count_replaced_files
from harness.programs.consensus.checkers.served_share import is_hindered
from harness.programs.consensus.checkers.skips import count_skips
from harness.programs.consensus.checkers.step_order.best_evidence import timelines_of, uncertainty_in
from harness.programs.consensus.checkers.suspicious_steps import descents_in
from harness.programs.consensus.checkers.vote_requests import VoteRequests
from harness.programs.consensus.system import NOTE
from harness.record import situations
from harness.record.arrivals import Arrivals
from harness.record.periods import Period
from harness.record.rows import NO_NODE
from nemesis.faults import Trait, has_trait
from nemesis.plan import MILLISECOND
from nemesis.strategies.explored import FLOODED, HINDERED
from nemesis.targets import majority_size

IN_FLIGHT_NS = 50 * MILLISECOND
"""If a value's submission is unknown, a decision this soon after a node has left may still be that node's work."""
_KEEP_AWAY = Trait.FREEZES | Trait.ISOLATES | Trait.RESTARTS


def counts(case: Case) -> dict[str, dict[str, int]]:
    """The counts for results.json."""
    if not note(case, NOTE):
        return {}
    record = record_of(case)
    election = _Election(case)
    faults = absences(case)
    reached = _of_learners(record, faults, election) | count_skips(record, faults)
    if case.plan.pace and (replaced := count_replaced_files(case)):
        reached[situations.REPLACED_FILES] = replaced
    if case.plan.pace and (restarts := _restarts(record, faults)):
        reached[situations.RESTARTS] = restarts
    if is_hindered(case):
        reached[HINDERED] = 1
    if case.notes(UNCALMED_NOTE):
        reached[FLOODED] = 1
    if not record.declared.accepted:
        return {"reached": reached}
    reached |= _of_votes(record, election) | _suspicious_steps(case)
    return {"reached": reached, "states": reached_states(case)} if case.plan.pace else {"reached": reached}


def _restarts(record: ConsensusRecord, faults: list[InjectedFault]) -> int:
    crashes = (fault for fault in faults if has_trait(fault.kind, Trait.RESTARTS))
    return sum(_may_restart(record, node) for fault in crashes for node in fault.nodes if node in record.declared.roles)


class _Election:
    """The acceptors' steps, and what else the run shows about them. Most runs need only a part of that."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self._record = record = record_of(case)
        self.promises = record.steps("promised")
        self.votes = record.steps("accepted")
        self._acceptors = record.agents_like(self.promises + self.votes)
        silent = {f"silent {number}": "" for number in range(len(self._acceptors), record.declared.acceptors)}
        self.quorum = record.declared.vote_quorum or majority_size(len(self._acceptors) + len(silent))
        self.restarting = {agent: node for agent, node in self._acceptors.items() if _may_restart(record, node)}
        self._downtimes = _downtimes(case, self._acceptors)
        self.electorate = Electorate(self._acceptors | silent, self.quorum, self._downtimes)

    @cached_property
    def arrivals(self) -> Arrivals | None:
        """None in real time, and if the agents have exchanged no message between nodes."""
        arrivals = arrivals_in(self._case)
        nodes = self._record.declared.roles
        is_seen = any(one.source != one.target and one.source in nodes and one.target in nodes for one in arrivals.all)
        return arrivals if is_seen else None

    @cached_property
    def proposers(self) -> dict[str, str]:
        """Ballot -> its node, as far as the messages show that."""
        if self.arrivals is None:
            return {}
        nodes = self._record.declared.roles
        takers = self._record.declared.takers or nodes
        return proposers_of(self.promises + self.votes, self.arrivals, nodes, takers)

    def observed(self) -> Observed:
        uncertainty = cache(lambda: uncertainty_in(self._case, self._acceptors, self.promises + self.votes))
        has_crashes = any(self._downtimes.values())
        has_own_nodes = len(set(self._acceptors.values())) == len(self._acceptors)
        arrivals = self.arrivals if has_own_nodes else None
        requests = VoteRequests(arrivals, self.votes, self.proposers, self._record.items_of) if arrivals else None
        first_votes = {vote.value: vote for vote in reversed(self.votes)}
        return Observed(
            self.proposers,
            {self.proposers[vote.ballot] for vote in first_votes.values() if vote.ballot in self.proposers},
            sorted(set(self._record.learners.values())),
            arrivals,
            requests if requests and requests.are_recognized else None,
            may_be_lost=cache(lambda step: has_crashes and uncertainty().may_be_lost(step)),
            earliest_ns=cache(lambda step: uncertainty().earliest_ns(step)),
            has_read=self._has_read,
        )

    def _has_read(self, acceptor: str, arrived_ns: float) -> bool:
        """Before a crash, only an idle node is known to have read all that had arrived."""
        downtimes = self._downtimes[acceptor]
        crash_ns = min([begin_ns for begin_ns, end_ns in downtimes if end_ns > arrived_ns], default=None)
        if crash_ns is None:
            return arrived_ns < self._case.ended_ns - self._case.started_ns
        if not self._rests_ns:
            return arrived_ns < crash_ns
        rests_ns = self._rests_ns.get(self._acceptors[acceptor], [])
        return bisect_left(rests_ns, arrived_ns) < bisect_right(rests_ns, crash_ns)

    @cached_property
    def _rests_ns(self) -> dict[str, list[int]]:
        """Node -> each time at which it became idle."""
        timelines = timelines_of(self._case)
        rests_ns = {node: timelines.rests_ns(number) for number, node in enumerate(self._record.declared.roles)}
        return {node: times_ns for node, times_ns in rests_ns.items() if times_ns}


# -- from promises and votes


def _of_votes(record: ConsensusRecord, election: _Election) -> dict[str, int]:
    promises, votes = election.promises, election.votes
    reading = next(readings({step.ballot for step in promises + votes}))
    observed = election.observed()
    reached = count_ballot_situations(promises, votes, election.quorum)
    reached += count_exposures(promises, votes, reading, election.electorate, observed)
    names = _possible_situations(bool(record.declared.promised), bool(election.restarting), election.quorum)
    if record.declared.promised and votes and observed.requests is None:
        names.append(situations.VOTE_BELOW_PROMISE)
    if reached[situations.ADOPTED_BY_ANYONE]:
        names.append(situations.ADOPTED_BY_ANYONE)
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


def _suspicious_steps(case: Case) -> Counter[str]:
    return Counter(
        situations.SUSPICIOUS_ACROSS_RESTART if descent.is_across_restart else situations.SUSPICIOUS_IN_INCARNATION
        for descent in descents_in(case)
    )


def count_ballot_situations(promises: list[Step], votes: list[Step], quorum: int) -> Counter[str]:
    """The wider counts. A promise for all instances is no ballot in any of them until it has a vote there."""
    reading = next(readings({step.ballot for step in promises + votes}))
    promises_in: dict[str, list[Step]] = defaultdict(list)
    votes_in: dict[str, list[Step]] = defaultdict(list)
    for steps, by_instance in ((promises, promises_in), (votes, votes_in)):
        for step in steps:
            by_instance[step.instance].append(step)
    reached: Counter[str] = Counter()
    for instance, own_votes in votes_in.items():
        for situation in _in_instance(promises_in[instance], own_votes, reading, quorum):
            reached[situation] += 1
    return reached


def _in_instance(promises: list[Step], votes: list[Step], reading: Reading, quorum: int) -> Iterator[str]:
    has_one_ballot = len({reading[step.ballot] for step in promises + votes}) == 1
    if has_one_ballot and len({vote.value for vote in votes}) == 1:
        return
    voters: dict[tuple[Ballot, str], set[str]] = defaultdict(set)
    for vote in votes:
        voters[reading[vote.ballot], vote.value].add(vote.agent)
    highest = max(ballot for ballot, _ in voters)
    earlier = {(ballot, value): agents for (ballot, value), agents in voters.items() if ballot < highest}
    if not has_one_ballot:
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
    if len({step.line.incarnation for step in steps}) == 1:
        return False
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
    faults = (fault for fault in Recording(case).faults if has_trait(fault.kind, _KEEP_AWAY))
    # A partition with a window lets the agent answer new calls.
    return [fault for fault in faults if fault.index < 0 or not case.plan.faults[fault.index].params.get("window_ns")]


def _of_learners(record: ConsensusRecord, faults: list[InjectedFault], election: _Election) -> dict[str, int]:
    declared = record.declared
    has_nodes = len(declared.roles) > 1
    decided: dict[str, set[str]] = {node: set() for node in declared.takers if has_nodes}
    all_decided = set()
    finder = _DecisionsInAbsence(record, election)
    for fault in faults:
        instances = {step.instance for step in finder.during(fault)}
        all_decided |= instances
        for node in _away(fault) & decided.keys():
            decided[node] |= instances
    reached = {situations.DURING_ABSENCE: len(all_decided)}
    if declared.has_load and has_nodes:
        competing = _competing_values(record)
        has_followers = any(request.is_refused or request.refusals for request in record.requests)
        if competing or not has_followers:  # where only the leader takes values, none can compete
            reached[situations.COMPETING] = competing
    if _can_hand_over(record):
        reached[situations.HANDED_OVER] = _handed_over(record, faults)
    return reached | {situations.WITHOUT + node: len(instances) for node, instances in decided.items()}


def _can_hand_over(record: ConsensusRecord) -> bool:
    """The absence of a separate learner leaves no ballot unfinished, so only learners that take values count."""
    nodes = set(record.learners.values())
    takers = record.declared.takers
    return len(nodes) > 1 and (not takers or not nodes.isdisjoint(takers))


def _away(fault: InjectedFault) -> frozenset[str]:
    """A fault on one process leaves the rest of its node."""
    return _nodes_of(() if fault.process else fault.nodes)


@lru_cache(maxsize=256)
def _nodes_of(sources: tuple[str, ...]) -> frozenset[str]:
    return frozenset(map(node_of, sources))


class _DecisionsInAbsence:
    """Finds the decisions that an absent agent can have had no part in."""

    def __init__(self, record: ConsensusRecord, election: _Election) -> None:
        self._record = record
        self._election = election
        self._firsts = sorted((first.evidence for first in record.values.first.values()), key=attrgetter("time_ns"))
        self._submitted_ns = {request.value: request.time_ns for request in reversed(record.requests)}
        self._votes: dict[tuple[str, str], list[Step]] = defaultdict(list)
        for vote in election.votes if record.has_numbered_instances else ():
            self._votes[vote.instance, vote.value].append(vote)

    def during(self, fault: InjectedFault) -> list[Step]:
        """The first line of each such instance."""
        start = bisect_left(self._firsts, fault.start_ns, key=attrgetter("time_ns"))
        end = bisect_right(self._firsts, fault.end_ns, key=attrgetter("time_ns"))
        away = _away(fault)
        decisions = [step for step in self._firsts[start:end] if step.line.node not in away]
        if self._votes:
            return [step for step in decisions if self._has_quorum_without(step, fault)]
        is_any_old = not all(self._is_new(step, fault) for step in decisions)
        quiet_ns = self._aftermath_ns(fault) if is_any_old else math.inf
        return [step for step in decisions if step.time_ns > quiet_ns or self._is_new(step, fault)]

    def _has_quorum_without(self, decision: Step, fault: InjectedFault) -> bool:
        """Whether the others have voted for the value during the fault, in a ballot of their own."""
        away = _away(fault)
        by_ballot: dict[str, list[Step]] = defaultdict(list)
        for vote in self._votes[decision.instance, decision.value]:
            if vote.line.node not in away and fault.start_ns < vote.time_ns <= fault.end_ns:
                by_ballot[vote.ballot].append(vote)
        for ballot, votes in by_ballot.items():
            if len({vote.agent for vote in votes}) < self._election.quorum:
                continue
            proposer = self._election.proposers.get(ballot) if away else None
            is_late = votes[0].time_ns > fault.start_ns + IN_FLIGHT_NS
            if proposer not in away and (proposer or is_late or self._is_new(decision, fault)):
                return True
        return False

    def _aftermath_ns(self, fault: InjectedFault) -> float:
        """When the absent nodes' last messages had arrived, and the replies to those. Infinite if that is not seen."""
        arrivals = self._election.arrivals
        away = _away(fault)
        if arrivals is None or not away:
            return math.inf
        arrived = arrivals.arrived_between(fault.start_ns, fault.end_ns)
        last_ones = (one for one in arrived if one.source in away or one.sent_ns <= fault.start_ns)
        replied_ns = max((one.arrived_ns for one in last_ones if one.target not in away), default=fault.start_ns)
        replied_ns += IN_FLIGHT_NS
        return max([replied_ns, *(one.arrived_ns + IN_FLIGHT_NS for one in arrived if one.sent_ns <= replied_ns)])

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
    decided_ns = record.decisions[0].time_ns if record.decisions else None
    waiting_until_ns: dict[int, int] = {}
    competing = 0
    for request in record.requests:
        until_ns = decided_ns if is_single else request.learned_ns
        if until_ns is None or request.node == NO_NODE or request.is_refused:
            continue
        waiting = {node for node, time_ns in waiting_until_ns.items() if time_ns > request.time_ns}
        competing += bool(waiting - {request.node})
        waiting_until_ns[request.node] = max(until_ns, waiting_until_ns.get(request.node, until_ns))
    return competing


def _handed_over(record: ConsensusRecord, faults: list[InjectedFault]) -> int:
    second_lines: dict[str, Step] = {}
    first = record.values.first
    for step in record.decisions:
        if step.instance and step.line.node != first[step.instance].evidence.line.node:
            second_lines.setdefault(step.instance, step)
    seconds = list(second_lines.values())
    handed_over = set()
    for fault in faults:
        away = _away(fault)
        start = bisect_right(seconds, fault.start_ns + IN_FLIGHT_NS, key=attrgetter("time_ns"))
        end = bisect_right(seconds, fault.end_ns, key=attrgetter("time_ns"))
        for second in seconds[start:end]:
            if first[second.instance].evidence.line.node in away and second.line.node not in away:
                handed_over.add(second.instance)
    return len(handed_over)
