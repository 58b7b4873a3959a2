"""The causes of a ``Consensus``'s outages that its promises and votes show. The others are those of any system.

Once the leader is lost, the cluster is *noticing* until an acceptor promises another ballot. It is *electing* until a quorum
has promised the ballot that goes on to choose a value, and *finding the leader* until that value is chosen.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator

from harness.checkers.case import Case
from harness.checkers.outages.black_box import BlackBoxWitness
from harness.programs.consensus.checkers.leaders import terms_of
from harness.programs.consensus.checkers.printed_record import record_of
from harness.record.fault_reach import Obstacle
from harness.record.majority import ConditionsOverTime
from harness.record.outage_causes import Cause
from harness.record.periods import Period
from harness.record.terms import Term


class VoteWitness:
    """Implements ``attribution.Witness``. Its times are on the record's clock, unlike those of the terms."""

    def __init__(self, case: Case) -> None:
        self._generic = BlackBoxWitness(case)
        self._zero_ns = case.started_ns
        self._terms = terms_of(case)
        self._begins_ns = [term.begin_ns for term in self._terms]
        self._shows_elections = bool(record_of(case).declared.promised)
        self._last_election_ns = self._unfinished_election_ns(case)
        self._decided_ns = sorted(first.evidence.time_ns for first in record_of(case).values.first.values())

    def _unfinished_election_ns(self, case: Case) -> int | None:
        """The first promise of another ballot after the last choice."""
        promises = record_of(case).steps("promised")
        if self._terms:
            last = self._terms[-1]
            promises = [step for step in promises if step.time_ns > last.chosen_ns[-1] and step.ballot != last.ballot]
        return promises[0].time_ns if promises else None

    def obstacles(self) -> Iterable[tuple[Period, Obstacle]]:
        return self._generic.obstacles()

    def changes_ns(self, outage: Period, timeline: ConditionsOverTime) -> Iterator[int]:
        yield from self._generic.changes_ns(outage, timeline)
        first, last = (self._terms_begun(time_ns - self._zero_ns) for time_ns in outage)
        for term in self._terms[max(0, first - 1) : last + 1]:
            for time_ns in (term.election_ns, term.begin_ns, term.chosen_ns[0], term.chosen_ns[-1]):
                yield self._zero_ns + time_ns
        if self._last_election_ns is not None:
            yield self._zero_ns + self._last_election_ns

    def _terms_begun(self, since_load_ns: int) -> int:
        return bisect_right(self._begins_ns, since_load_ns)

    def leader_at(self, time_ns: int) -> str | None:
        begun = self._terms_begun(time_ns - self._zero_ns)
        if begun and self._terms[begun - 1].leader:
            return self._terms[begun - 1].leader
        return self._generic.leader_at(time_ns)

    def cause_at(self, time_ns: int, timeline: ConditionsOverTime) -> Cause:
        now_ns = time_ns - self._zero_ns
        begun = self._terms_begun(now_ns)
        if self._is_choosing_in_vain(begun, now_ns):
            return "unknown"
        term = self._terms[begun - 1] if begun else None
        has_successor = begun < len(self._terms)
        election_ns = self._terms[begun].election_ns if has_successor else self._last_election_ns
        if election_ns is not None and election_ns <= now_ns:
            return "electing"
        if term is None:
            return "electing" if self._terms else self._generic.cause_at(time_ns, timeline)
        conditions = timeline.at(time_ns)
        is_cut_off = bool(term.leader) and not conditions.can_lead(term.leader)
        if self._is_stable(term) and (is_cut_off or (election_ns is not None and term.chosen_ns[-1] <= now_ns)):
            return "noticing" if self._shows_elections else "failover"
        if term.leader and conditions.is_slowed(term.leader):
            return "slow_leader"
        if term.begin_ns <= now_ns < term.chosen_ns[0] and self._is_stable(term):
            return "finding_leader"
        return self._generic.cause_at(time_ns, timeline)

    def _is_choosing_in_vain(self, begun: int, now_ns: int) -> bool:
        """Whether two ballots have chosen new values since the last decision. Then the elections work, but not the rest."""
        decided = bisect_right(self._decided_ns, now_ns)
        last_decision_ns = self._decided_ns[decided - 1] if decided else 0
        recent = self._terms[max(0, begun - 3) : begun]
        return len([term for term in recent if last_decision_ns < term.chosen_ns[0] <= now_ns]) >= 2

    @staticmethod
    def _is_stable(term: Term) -> bool:
        """Where each value has a ballot of its own, there is no leader to lose or to find."""
        return len(term.chosen_ns) > 1
