"""The outages of a ``Consensus``: the times at which there is evidence that the cluster had stopped deciding.

An *offer* gives one value to one node. A *gap* is the time between two decisions of submitted values, however late those
are. One offer in vain proves nothing, because its node may be dead, or a follower, or may drop it. So a gap holds an
outage only in these cases:

* Every node was offered a value in vain, and the value that ended the gap had been waiting.
* Every node was offered so many values in vain that the program's ordinary losses do not explain it.
* A fault began or ended, and a node that it left alone, and that had been serving, kept a value waiting.

Times count from the start of the load. An outage ends with the final heal at the latest, because the load does.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from harness.checkers.case import Case
from harness.checkers.recording import InjectedFault, Recording
from harness.programs.consensus.checkers.printed_record import Request, record_of
from harness.record.availability import (
    MAX_THRESHOLD_NS,
    MIN_THRESHOLD_NS,
    THRESHOLD_LATENCIES,
    Availability,
    start_end_ns,
    summarized,
    window_width_ns,
)
from harness.record.periods import Period, split
from harness.record.rows import NO_NODE

CHANCE_IN_A_RUN = 0.001
"""Lost values are an outage if the program's ordinary losses would cause such a series in fewer runs than this share."""
CHANCE_AT_A_FAULT = 0.01
"""The same for a series in the one gap in which a fault begins or ends."""
MAX_SAMPLES = 1000


class Offer(NamedTuple):
    sent_ns: int
    node: int
    learned_ns: float
    """Infinite if it was refused, or never learned."""
    previous_learned_ns: float
    """The same for the node's previous offer; infinite if there was none."""

    @property
    def is_lost(self) -> bool:
        return self.learned_ns == math.inf


class Gap(NamedTuple):
    begin_ns: int
    end_ns: int
    rounds: int
    """How many offers each node had in vain, at least."""
    has_new_offers: bool
    ends_with_wait: bool
    """Whether the value that ended it had waited for the threshold, and no later one had overtaken it."""
    suspects: list[Offer]
    """The first offer in vain of each node that had served its previous one, unless a later offer had overtaken it."""


def measure(case: Case) -> Availability:
    record = record_of(case)
    duration_ns = case.ended_ns - case.started_ns
    until_ns = duration_ns if case.healed_ns is None else case.healed_ns - case.started_ns
    finder = OutageFinder(record.requests, case.plan.timing.operation_timeout_ns)
    faults = Recording(case).faults
    first_offer_ns, last_ns = finder.period(until_ns)
    first_fault_ns = min((fault.start_ns for fault in faults), default=None)
    period = (start_end_ns(first_offer_ns, finder.decided_ns, first_fault_ns, last_ns), last_ns)
    outages, _ = split(finder.outages(faults, case.roster.names), [period])
    outages = [(begin_ns, end_ns) for begin_ns, end_ns in outages if begin_ns < end_ns]
    waits, _ = split(finder.waits(), [period])
    longest_stop_ns = max((end_ns - begin_ns for begin_ns, end_ns in (*outages, *waits)), default=0)
    limits_ns = (finder.threshold_ns, finder.threshold_ns)  # a series of shorter stops would show only at high rates
    width_ns = window_width_ns(duration_ns)
    return summarized(outages, period, finder.decided_ns, duration_ns, width_ns, limits_ns, longest_stop_ns)


class OutageFinder:
    """``requests`` must not be empty."""

    def __init__(self, requests: Sequence[Request], timeout_ns: int) -> None:
        self._offers = _offers_in(requests)
        self._sent_ns = [offer.sent_ns for offer in self._offers]
        self._learned = sorted((one for one in self._offers if not one.is_lost), key=lambda one: one.learned_ns)
        self.decided_ns = [int(offer.learned_ns) for offer in self._learned]
        self._end_ns = max([self._sent_ns[-1] + timeout_ns, *self.decided_ns[-1:]])
        self._last_turn_ns = _last_turns_ns(requests, self._offers)
        self.threshold_ns = self._threshold_ns(timeout_ns)

    def period(self, until_ns: int) -> Period:
        """From the first offer of the load to ``until_ns``, or until the last request has timed out."""
        begin_ns = next((sent_ns for sent_ns in self._sent_ns if sent_ns >= 0), 0)
        return begin_ns, max(begin_ns, min(until_ns, self._end_ns))

    def waits(self) -> Iterator[Period]:
        """The part of each gap for which the value that ended it had waited, unless a later one had overtaken it."""
        newest_ns = before_ns = self._sent_ns[0]
        for offer, decided_ns in zip(self._learned, self.decided_ns, strict=True):
            if offer.sent_ns >= newest_ns:
                newest_ns = offer.sent_ns
                yield max(before_ns, offer.sent_ns), decided_ns
            before_ns = decided_ns

    def _threshold_ns(self, timeout_ns: int) -> int:
        """The waits that most values have are latency, as in a slow program or one that decides on a timer."""
        if not self._learned:
            return MIN_THRESHOLD_NS
        fastest_ns = min(int(offer.learned_ns) - offer.sent_ns for offer in self._learned)
        waits_ns = sorted(map(self._longest_wait_ns, self._learned[:: 1 + len(self._learned) // MAX_SAMPLES]))
        usual_ns = max(fastest_ns, waits_ns[len(waits_ns) // 4])
        max_ns = max(MAX_THRESHOLD_NS, min(2 * fastest_ns, timeout_ns))
        return min(max(THRESHOLD_LATENCIES * usual_ns, MIN_THRESHOLD_NS), max_ns)

    def _longest_wait_ns(self, offer: Offer) -> int:
        """The longest time without any decision while it waited. Unlike its latency, that does not grow with a backlog."""
        first = bisect_left(self.decided_ns, offer.sent_ns)
        meanwhile_ns = self.decided_ns[first : bisect_right(self.decided_ns, offer.learned_ns)]
        return max(after_ns - before_ns for before_ns, after_ns in pairwise([offer.sent_ns, *meanwhile_ns]))

    def outages(self, faults: Sequence[InjectedFault], names: Sequence[str]) -> list[Period]:
        """``names``: those of the nodes, by number."""
        if not self._learned:
            return [(self._sent_ns[0], self._end_ns)]
        edges_ns = sorted(at_ns for fault in faults for at_ns in (fault.start_ns, fault.end_ns))
        gaps = list(self._gaps())
        ordinary = [gap for gap in gaps if gap.has_new_offers and not gap.ends_with_wait]
        ordinary = [gap for gap in ordinary if not self._follows(edges_ns, gap)]
        lost_share = sum(gap.rounds > 0 for gap in ordinary) / max(1, len(ordinary))

        def has_evidence(gap: Gap) -> bool:
            if gap.rounds and gap.ends_with_wait:
                return True
            chance = lost_share**gap.rounds
            if self._follows(edges_ns, gap):
                return chance < CHANCE_AT_A_FAULT or self._has_held_up_bystander(gap, faults, names)
            return gap.rounds > 0 and chance * len(ordinary) < CHANCE_IN_A_RUN

        stops = ((self._stop_ns(gap), gap.end_ns) for gap in gaps if has_evidence(gap))
        return [(begin_ns, end_ns) for begin_ns, end_ns in stops if end_ns - begin_ns > self.threshold_ns]

    def _follows(self, edges_ns: Sequence[int], gap: Gap) -> bool:
        """Values that were already chosen may still be learned just after a fault."""
        return bisect_left(edges_ns, gap.begin_ns - self.threshold_ns) < bisect_left(edges_ns, gap.end_ns)

    def _has_held_up_bystander(self, gap: Gap, faults: Sequence[InjectedFault], names: Sequence[str]) -> bool:
        since_ns = gap.begin_ns - self.threshold_ns
        active = [fault for fault in faults if fault.start_ns < gap.end_ns and fault.end_ns >= since_ns]
        for offer in gap.suspects:
            has_waited = not offer.is_lost and gap.end_ns - max(gap.begin_ns, offer.sent_ns) > self.threshold_ns
            if has_waited and offer.node != NO_NODE and not any(fault.hit(names[offer.node]) for fault in active):
                return True
        return False

    def _stop_ns(self, gap: Gap) -> int:
        """When the first value was held up. Earlier offers in vain went to nodes that were not serving anyway."""
        if gap.suspects:
            return max(gap.begin_ns, gap.suspects[0].sent_ns)
        if gap.ends_with_wait or not gap.has_new_offers:
            ending = self._learned[bisect_left(self.decided_ns, gap.end_ns) :][:1]
            return max([gap.begin_ns, *(offer.sent_ns for offer in ending)])
        return self._sent_ns[bisect_left(self._sent_ns, gap.begin_ns)]

    def _gaps(self) -> Iterator[Gap]:
        held_until_ns: dict[int, float] = {}  # node -> when the last of the values that it has taken so far is learned
        newest_ns = -math.inf  # when the newest of the learned values was sent
        begin_ns = self._sent_ns[0]
        for ending in [*self._learned, None]:
            end_ns = int(ending.learned_ns) if ending else self._end_ns
            period = (begin_ns, end_ns)
            new = self._offers[bisect_left(self._sent_ns, begin_ns) : bisect_left(self._sent_ns, end_ns)]
            in_vain = [offer.node for offer in new if self._is_in_vain(offer, period)]
            suspects = []
            if end_ns - begin_ns > self.threshold_ns:
                in_vain += [node for node, until_ns in held_until_ns.items() if until_ns >= end_ns]
                suspects = self._suspects(period, newest_ns)
            takers = [node for node, last_ns in self._last_turn_ns.items() if last_ns >= end_ns]
            rounds = min(map(in_vain.count, takers), default=0)
            sent_ns = ending.sent_ns if ending else -math.inf
            has_waited = sent_ns > newest_ns and end_ns - max(begin_ns, sent_ns) > self.threshold_ns
            yield Gap(begin_ns, end_ns, rounds, bool(new), has_waited, suspects)
            for offer in new:
                if not offer.is_lost:
                    held_until_ns[offer.node] = max(held_until_ns.get(offer.node, -math.inf), offer.learned_ns)
            newest_ns = max(newest_ns, sent_ns)
            begin_ns = end_ns

    def _is_in_vain(self, offer: Offer, gap: Period) -> bool:
        """An offer at the very end of a gap has not had its time. One that was lost before the gap says nothing of it."""
        begin_ns, end_ns = gap
        if offer.is_lost:
            return offer.sent_ns >= begin_ns
        return end_ns - offer.sent_ns > self.threshold_ns // 2

    def _suspects(self, gap: Period, newest_ns: float) -> list[Offer]:
        begin_ns, end_ns = gap
        not_overtaken = self._offers[bisect_right(self._sent_ns, newest_ns) : bisect_left(self._sent_ns, end_ns)]
        at_serving_nodes = (offer for offer in not_overtaken if offer.previous_learned_ns <= begin_ns)
        return [offer for offer in at_serving_nodes if self._is_in_vain(offer, gap)]


def _offers_in(requests: Iterable[Request]) -> list[Offer]:
    """In the order of time."""
    outcomes: list[tuple[int, int, float]] = []
    for request in requests:
        outcomes += [(sent_ns, node, math.inf) for sent_ns, node in request.refusals]
        learned_ns = math.inf if request.learned_ns is None else max(request.learned_ns, request.time_ns)
        outcomes.append((request.time_ns, request.node, learned_ns))
    offers = []
    previous_ns: dict[int, float] = {}
    for sent_ns, node, learned_ns in sorted(outcomes):
        offers.append(Offer(sent_ns, node, learned_ns, previous_ns.get(node, math.inf)))
        previous_ns[node] = learned_ns
    return offers


def _last_turns_ns(requests: Sequence[Request], offers: Sequence[Offer]) -> dict[int, float]:
    """Node -> when the load began to skip it, because it was down for good. Infinite for the other nodes."""
    last_ns: dict[int, float] = {offer.node: offer.sent_ns for offer in offers}
    last_rounds = requests[-2 * len(last_ns) :]
    in_turn = {request.node for request in last_rounds}
    in_turn.update(node for request in last_rounds for _, node in request.refusals)
    return last_ns | dict.fromkeys(in_turn, math.inf)
