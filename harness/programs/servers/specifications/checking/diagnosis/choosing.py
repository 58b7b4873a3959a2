"""Tries the hypotheses, and chooses the one that explains the most."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from harness.checkers.anomalies.mistake_kinds import BREAKS_CONNECTIONS, LEAVES_STATE_ALONE, LOSES_DATA, RESTARTS, Kind
from harness.checkers.linearizability.history import NEVER
from harness.programs.servers.specifications.checking.diagnosis import traces
from harness.programs.servers.specifications.checking.diagnosis.hypotheses import Hypothesis, hypotheses
from harness.programs.servers.specifications.checking.diagnosis.mistake import Mistake
from harness.programs.servers.specifications.checking.diagnosis.shared_ids import shared_id
from harness.programs.servers.specifications.checking.diagnosis.swallowed import doubt_about, swallowed_error
from harness.programs.servers.specifications.checking.diagnosis.timeline import (
    Fault,
    Timeline,
    Violation,
    unanswered_copy,
)
from harness.programs.servers.specifications.checking.invocations import Invocation

WORK_TO_REPLAY = 20_000
"""The budget for replaying all hypotheses. This and the next two limits are in units of ``Runner.work``."""
WORK_TO_COMPARE = 20_000
WORK_PER_DEAD_END = 300
MAX_COMPARED = 16
MAX_RACERS = 12
COST_OF_SIMPLE_MISTAKE = 2.2


class _Candidate(NamedTuple):
    mistake: Mistake
    misfit: Invocation | None
    """The first later call that it does not explain."""
    cost: float
    has_cause: bool
    """Whether a fault or an overlap came at the right moment for it."""

    @property
    def is_convincing(self) -> bool:
        is_simple = self.mistake.kind is Kind.LOST or self.cost <= COST_OF_SIMPLE_MISTAKE
        return self.misfit is None and self.has_cause and is_simple

    @property
    def reach(self) -> int:
        """The time until which this mistake explains the results.

        A race has no such limit: no replay can reach the state that it leaves, so later calls do not count against it.
        """
        return NEVER if self.misfit is None or self.mistake.kind is Kind.RACE else self.misfit.ret

    @property
    def rank(self) -> tuple[bool, bool, int, float]:
        return self.misfit is None, self.has_cause, self.reach, -self.cost


def diagnose(violation: Violation) -> Mistake:
    """Raises UserError if the specification cannot be run."""
    timeline = Timeline(violation)
    if _is_number_among_booleans(timeline):
        remark = f"The earlier calls of `{timeline.wrong.operation.name}` returned True or False, not a number."
        return Mistake(Kind.UNEXPLAINED, (), timeline.wrong, remark=remark)
    candidates = [*_races(timeline), *_replayed(timeline)]
    if not any(one.has_cause or one.misfit is None for one in candidates):
        candidates += _reordered(timeline)
    best = max(_without_needless_series(candidates), key=lambda one: one.rank, default=None)
    mistake = _within_key(timeline, best)
    if shared := shared_id(violation, timeline):
        if _may_follow_from_loss(timeline, mistake):
            return replace(mistake, remark=shared.sentence)
        if not (mistake.is_evident or (best is not None and best.is_convincing and mistake.kind is not Kind.LOST)):
            return shared
    if violation.may_swallow_errors and (call := swallowed_error(timeline, mistake)):
        return replace(mistake, remark=doubt_about(call, timeline.wrong))
    return mistake


def _is_number_among_booleans(timeline: Timeline) -> bool:
    """Such a 1 passes for True, so a change in the order would make it fit. But no order changes a result's type."""
    wrong = timeline.wrong
    calls = (step.invocation for step in (*timeline.past, *timeline.concurrent))
    others = [one for one in calls if one.operation is wrong.operation and one is not wrong and not one.is_pending]
    return type(wrong.result) is int and {type(one.result) for one in others} == {bool}


def _without_needless_series(candidates: Sequence[_Candidate]) -> list[_Candidate]:
    """Drop each candidate that repeats several calls if one repeated call explains as much. Sums often agree by chance."""
    repeats = [one for one in candidates if one.mistake.kind is Kind.TWICE]
    reach = max((one.reach for one in repeats if len(one.mistake.blamed) == 1), default=-1)
    needless = [one for one in repeats if len(one.mistake.blamed) > 1 and one.reach <= reach]
    return [one for one in candidates if one not in needless]


def _may_follow_from_loss(timeline: Timeline, mistake: Mistake) -> bool:
    """Whether a fault may have caused this loss. The service would then also have forgotten the id that it issued."""
    if mistake.kind is not Kind.LOST:
        return False
    faults = _faults_between(timeline, mistake.blamed[0].call, timeline.wrong.ret)
    return any(fault.kind in LOSES_DATA for fault in faults)


def _within_key(timeline: Timeline, best: _Candidate | None) -> Mistake:
    twice = traces.listed_twice(timeline)
    if twice is not None and not _has_better_reading(twice, best):
        return twice
    if stale := _stale(timeline, best):
        return stale
    if best is None:
        return _from_traces(timeline)
    return _lost_update(timeline, best) or best.mistake


def _has_better_reading(twice: Mistake, best: _Candidate | None) -> bool:
    """Whether ``best`` explains the result better than ``twice``, which is based on a value that is listed twice.

    Another call than the value's first may have been repeated, and a later duplicate may have its own cause.
    """
    if best is None or best.misfit is not None or best.mistake.title == twice.title:
        return False
    return twice.witness is not None or best.mistake.kind is Kind.TWICE


def _replayed(timeline: Timeline) -> list[_Candidate]:
    """The hypotheses that make the wrong result right, in the order as it is."""
    runner = timeline.runner
    fitting = []
    for hypothesis in hypotheses(timeline):
        if runner.work > WORK_TO_REPLAY:
            break
        replay = timeline.replay(hypothesis.instance(timeline), hypothesis.steps(timeline))
        if timeline.fits(replay.saved):
            fitting.append((_candidate(timeline, hypothesis, replay.contradicted), hypothesis, replay.saved))
    fitting.sort(key=lambda one: (not one[0].has_cause, one[0].cost))
    limit = runner.work + WORK_TO_COMPARE
    compared = []
    for candidate, hypothesis, saved in fitting[:MAX_COMPARED]:
        if runner.work <= limit:
            calls = [one for one in timeline.unplaced if not (one.is_pending and one in hypothesis.blamed)]
            compared.append(candidate._replace(misfit=timeline.first_misfit(saved, calls, WORK_PER_DEAD_END)))
    if timeline.fits(runner.save(timeline.state_at(len(timeline.past)))):  # it only conflicts with a concurrent call
        return [candidate for candidate in compared if candidate.misfit is not timeline.wrong]
    return compared


def _reordered(timeline: Timeline) -> list[_Candidate]:
    """The hypotheses that make it right once concurrent and unanswered calls are placed anew."""
    runner = timeline.runner
    limit = runner.work + WORK_TO_COMPARE
    found = []
    for hypothesis in hypotheses(timeline):
        if runner.work > limit:
            break
        unplaced = (one for one in timeline.unplaced if one not in hypothesis.removed)
        calls = [*(step.invocation for step in hypothesis.steps(timeline)), *unplaced]
        misfit = timeline.first_misfit(runner.save(hypothesis.instance(timeline)), calls, WORK_PER_DEAD_END)
        if misfit is None or misfit.ret > timeline.wrong.ret:
            found.append(_candidate(timeline, hypothesis, [])._replace(misfit=misfit))
    return found


def _faults_between(timeline: Timeline, since: int, until: int) -> list[Fault]:
    harmful = (fault for fault in timeline.faults if fault.kind not in LEAVES_STATE_ALONE)
    overlapping = (fault for fault in harmful if fault.start <= until and fault.end >= since)
    return [fault for fault in overlapping if fault.kind not in RESTARTS or fault.start >= since]


def _candidate(timeline: Timeline, hypothesis: Hypothesis, contradicted: Sequence[Invocation]) -> _Candidate:
    """The calls that contradict a mistake show that the state was still right, so the mistake came after them."""
    since = max(one.call for one in (*hypothesis.blamed, *contradicted))
    kinds = {fault.kind for fault in _faults_between(timeline, since, timeline.wrong.ret)}
    cost = hypothesis.cost + sum(timeline.may_change(one) and one not in timeline.idle for one in contradicted)
    has_cause = not RESTARTS.isdisjoint(kinds)
    if hypothesis.kind is Kind.LOST:
        has_cause = bool(kinds - BREAKS_CONNECTIONS)
        if LOSES_DATA.isdisjoint(kinds):
            cost += 0.8 if kinds & RESTARTS else 1.6
    elif hypothesis.kind in (Kind.TWICE, Kind.REFUSED, Kind.PARTIAL) and not contradicted:
        has_cause |= hypothesis.kind is Kind.REFUSED or "duplicate" in kinds
        if discount := _discount_for_retry(timeline, hypothesis):
            has_cause = True
            cost -= discount
    witness = contradicted[-1] if contradicted and hypothesis.kind is Kind.LOST else None
    mistake = Mistake(
        hypothesis.kind, hypothesis.blamed, timeline.wrong, witness, hypothesis.value, times=hypothesis.times
    )
    return _Candidate(mistake, timeline.wrong, cost, has_cause)


def _discount_for_retry(timeline: Timeline, hypothesis: Hypothesis) -> float:
    """How much less the hypothesis costs because a fault may have made the client send its call again.

    A retry explains only one call, so a series gets no discount.
    """
    call, *others = hypothesis.blamed
    if others:
        return 0
    if call.is_pending:  # it has certainly missed a reply, which an answered call only may have
        return 1.9 if hypothesis.kind is Kind.TWICE and timeline.may_have_lost_reply(call) else 0
    return 1.5 if _faults_between(timeline, call.call, call.ret) else 0


def _overlap(timeline: Timeline, one: Invocation, other: Invocation) -> bool:
    """A restart ends an unanswered call."""
    first, second = sorted((one, other), key=lambda call: call.call)
    is_ended = any(fault.kind in RESTARTS and first.call < fault.start < second.call for fault in timeline.faults)
    return one is not other and second.call <= first.ret and not is_ended


def _rivals(timeline: Timeline, call: Invocation) -> list[Invocation]:
    """The changes of the order that overlap the call. Answered ones come first, and those of its own operation."""
    changes = [change.invocation for change in timeline.changes]
    changes += timeline.concurrent_changes
    overlapping = [one for one in reversed(changes) if _overlap(timeline, call, one)]
    return sorted(overlapping, key=lambda one: (one.is_pending, one.operation is not call.operation))[:MAX_RACERS]


def _races(timeline: Timeline) -> Iterator[_Candidate]:
    """Yield at most one candidate: an overlapping change without which the wrong call would be right."""
    wrong = timeline.wrong
    positions = {change.invocation: change.position for change in timeline.changes}
    for rival in _rivals(timeline, wrong) if timeline.may_change(wrong) else ():
        start = positions.get(rival, len(timeline.past))
        replay = timeline.replay(timeline.state_at(start), timeline.past[start + 1 :])
        if timeline.fits_without(replay.saved, rival):
            calls = [one for one in timeline.unplaced if one is not rival]
            misfit = timeline.first_misfit(replay.saved, calls, WORK_PER_DEAD_END)
            kinds = {fault.kind for fault in _faults_between(timeline, rival.call, wrong.ret)}
            mistake = Mistake(Kind.RACE, (rival, wrong), wrong)
            if kinds & RESTARTS:
                mistake = Mistake(Kind.LOST, (rival,), wrong)
            yield _Candidate(mistake, misfit, 0.5, has_cause=True)
            return


def _stale(timeline: Timeline, best: _Candidate | None) -> Mistake | None:
    """The stale read that explains a wrong query, if any.

    The query must have missed the latest changes, and either they were seen again, or no fault could have lost them.
    """
    wrong = timeline.wrong
    if timeline.may_change(wrong) or (best is not None and best.is_convincing):
        return None
    first = next((at for at in reversed(range(len(timeline.changes))) if _fits_before(timeline, at)), None)
    if first is None:
        return None
    missed = timeline.changes[first:]
    save = timeline.runner.save
    seen_by = _first_to_contradict(timeline, save(timeline.state_at(missed[0].position)))
    until = wrong.ret + 1 if seen_by is None or seen_by is wrong else seen_by.ret
    others = [one for one in timeline.unplaced if timeline.may_change(one) or one.ret >= until]
    misfit = timeline.first_misfit(save(timeline.state_at(len(timeline.past))), others, WORK_PER_DEAD_END)
    blamed = tuple(change.invocation for change in missed)
    if seen_by is not None and seen_by is not wrong and (misfit is None or misfit.ret > seen_by.ret):
        return Mistake(Kind.STALE, blamed, wrong, seen_by)
    if misfit is not None or (best is not None and best.has_cause):
        return None
    may_be_lost = any(fault.kind in RESTARTS for fault in _faults_between(timeline, blamed[-1].call, wrong.ret))
    return Mistake(Kind.LOST if may_be_lost else Kind.STALE, blamed, wrong)


def _first_to_contradict(timeline: Timeline, saved: bytes) -> Invocation | None:
    """The first call that does not fit if the state stays as old as the wrong query has seen it.

    A concurrent call may have seen the newer state before that was lost. Then a later call must decide.
    """
    wrong = timeline.wrong
    misfit = timeline.first_misfit(saved, timeline.unplaced, WORK_PER_DEAD_END)
    if misfit is not wrong:
        return misfit
    concurrent = [one for one in timeline.unplaced if one.call <= wrong.ret and timeline.may_change(one)]
    later = [one for one in timeline.unplaced if one.call > wrong.ret]
    return timeline.first_misfit(saved, [*map(unanswered_copy, concurrent), wrong, *later], WORK_PER_DEAD_END)


def _fits_before(timeline: Timeline, index: int) -> bool:
    instance = timeline.state_at(timeline.changes[index].position)
    return timeline.runner.apply(instance, timeline.wrong).is_legal


def _lost_update(timeline: Timeline, lost: _Candidate) -> Mistake | None:
    """Reinterpret a lost change as a race, if no fault explains it and an overlapping change may have overwritten it."""
    call, *others = lost.mistake.blamed
    if lost.mistake.kind is not Kind.LOST or others or lost.has_cause or lost.mistake.witness:
        return None
    rivals = _rivals(timeline, call)
    return Mistake(Kind.RACE, (call, rivals[0]), timeline.wrong) if rivals else None


def _from_traces(timeline: Timeline) -> Mistake:
    wrong = timeline.wrong
    placed = {step.invocation for step in (*timeline.past, *timeline.concurrent)}
    for call in islice(traces.without_effect(timeline), MAX_RACERS):
        if call in placed and not call.is_pending:
            may_be_retried = bool(_faults_between(timeline, call.call, call.ret))  # then its result is the retry's
            return Mistake(Kind.TWICE if may_be_retried else Kind.REFUSED, (call,), wrong)
        for rival in _rivals(timeline, call):
            if traces.is_excluded_by(timeline, call, rival):
                return Mistake(Kind.RACE, (rival, call), wrong)
    return Mistake(Kind.UNEXPLAINED, (), wrong)
