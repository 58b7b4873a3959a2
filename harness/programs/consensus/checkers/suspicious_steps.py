"""Finds the steps at which an acceptor goes below a ballot that it has promised or voted in.

Such a step breaks no rule, and some safe variants of Paxos take it. But usually the acceptor has forgotten a ballot, and
a rarer order of messages would do harm.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator
from typing import NamedTuple
from weakref import WeakKeyDictionary

from harness.checkers.case import Case
from harness.programs.consensus.checkers.ballot_order import Reading, readings
from harness.programs.consensus.checkers.ballot_series import ballots_only_rise
from harness.programs.consensus.checkers.printed_record import Step, quoted, record_of
from harness.programs.consensus.checkers.step_order.best_evidence import uncertainty_in
from harness.programs.consensus.checkers.step_order.hidden_steps import ALL_INSTANCES
from harness.record.excuses import SUSPICIOUS_STEP, Excuse, notable
from harness.text.times import instant

PROMISE = "promise"
VOTE = "vote"

Precedes = Callable[[Step, Step], bool]
"""Whether an acceptor had certainly taken the first step, and had to remember it, when it took the second."""


class Descent(NamedTuple):
    earlier_kind: str
    earlier: Step
    later: Step

    @property
    def is_across_restart(self) -> bool:
        return self.earlier.line.incarnation != self.later.line.incarnation

    def as_warning(self) -> Excuse:
        when = " after a restart" if self.is_across_restart else ""
        first, second = (f"{quoted(step.line.text)} at {instant(step.time_ns)}" for step in (self.earlier, self.later))
        text = f"{self.later.agent} went below its own {self.earlier_kind}{when}: {first}, then {second}"
        return notable(SUSPICIOUS_STEP, text, f"a lower ballot{when}")


_DESCENTS: WeakKeyDictionary[Case, list[Descent]] = WeakKeyDictionary()


def descents_in(case: Case) -> list[Descent]:
    if case not in _DESCENTS:
        _DESCENTS[case] = _find_descents(case)
    return _DESCENTS[case]


def _find_descents(case: Case) -> list[Descent]:
    record = record_of(case)
    promises = record.steps("promised")
    votes = record.steps("accepted")
    if not descents(promises, votes, lambda earlier, later: True):  # as in most runs, whose order then need not be read
        return []
    uncertainty = uncertainty_in(case, record.agents_like(promises + votes), promises + votes)

    def precedes(earlier: Step, later: Step) -> bool:
        return not uncertainty.may_be_lost(earlier) and uncertainty.precedes(earlier, later)

    return descents(promises, votes, precedes)


def descents(promises: list[Step], votes: list[Step], precedes: Precedes) -> list[Descent]:
    """If the ballots can be ordered in two ways, the one in the program's favour counts."""
    found = []
    for reading in readings({step.ballot for step in promises + votes}):
        if ballots_only_rise(promises, votes, reading):
            return []
        found.append(list(_descents(promises, votes, reading, precedes)))
        if not found[-1]:
            break
    return min(found, key=len)


def _descents(promises: list[Step], votes: list[Step], reading: Reading, precedes: Precedes) -> Iterator[Descent]:
    """A step that is printed again is not new: it may answer a repeated request, or be replayed from the disk."""
    steps = [*((PROMISE, step) for step in promises), *((VOTE, step) for step in votes)]
    steps.sort(key=lambda pair: pair[1].time_ns)
    seen = set()
    rising: dict[tuple[str, str], list[tuple[str, Step]]] = defaultdict(list)
    rising_votes: dict[tuple[str, str], list[tuple[str, Step]]] = defaultdict(list)
    for kind, step in steps:
        ballot = reading[step.ballot]
        identity = (kind, step.agent, step.instance, ballot)
        if identity in seen:
            continue
        seen.add(identity)
        binding = rising_votes if kind == VOTE else rising  # a vote below a promise is left to ``promise/broken``
        for earlier_kind, earlier in reversed(binding[step.agent, step.instance]):
            if reading[earlier.ballot] <= ballot:
                break
            if precedes(earlier, step):
                yield Descent(earlier_kind, earlier, step)
                break
        for scope in {step.instance, ALL_INSTANCES}:  # a promise for all instances must not be below any vote
            highest = rising[step.agent, scope]
            if not highest or ballot >= reading[highest[-1][1].ballot]:
                highest.append((kind, step))
                if kind == VOTE:
                    rising_votes[step.agent, scope].append((kind, step))
