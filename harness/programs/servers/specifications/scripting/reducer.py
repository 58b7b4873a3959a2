"""Searches for the shortest script that still fails.

1. Find a draft that fails at all, beginning with the smallest guesses: the calls that the violation cites, and those
   of its key.
2. Remove faults and calls: first whole keys and classes of calls, then ever smaller chunks.
3. Try simpler timing, and milder faults.
4. Read the run of the result, whose calls and faults may have met differently, and go on from there.
5. Run a few variations. A script that fails only under its own seed could not confirm a fix.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace as changed
from itertools import chain, islice

from msgspec.structs import replace

from harness.failures.findings.symptoms import OUTAGE
from harness.failures.reproducing.runner import Attempt
from harness.failures.reproducing.shrinking import rewrites
from harness.failures.reproducing.shrinking.moves import with_fault
from harness.failures.reproducing.shrinking.state import ShrinkState
from harness.programs.servers.specifications.scripting import guesses
from harness.programs.servers.specifications.scripting.draft import Aim, Draft, Overlaps
from harness.programs.servers.specifications.scripting.transcript import RecordedCall
from harness.workloads.specified.values import atoms
from nemesis.faults import KINDS
from nemesis.plan import Plan

FEW_FAULTS = 8
"""With more faults, only those that hit the cited calls are tried in a script, until the faults have been shrunk."""
EARLY_GUESSES = 11
ROUNDS = 3
MAX_REMOVALS = 60
"""The most runs that one round spends on removing chunks of calls."""
MAX_KEY_REMOVALS = 16
"""The same for whole keys."""
MAX_CLASSES = 6
"""How many operations, and how many values, are tried as a class."""
SAMPLE = 4
NO_SCRIPT = "the operations were not shrunk"


class CallReducer:
    def __init__(self, state: ShrinkState) -> None:
        self._state = state
        self._best = state.best
        self._draft: Draft
        """The draft of the best plan, once there is one."""
        self._rare: tuple[Plan, Attempt] | None = None
        """A script that was put aside, because it failed only under its own seed."""

    def reduce_early(self) -> bool:
        """A quick try, which saves shrinking the faults under a load. Returns whether the best plan now has a script."""
        has_few_faults = len(guesses.scriptable_faults(self._state.best_run())) <= FEW_FAULTS
        if has_few_faults:
            return self.reduce(guess=lambda whole: islice(guesses.first_drafts(whole), EARLY_GUESSES))
        return self.reduce(guess=guesses.local_drafts)

    def reduce(
        self, *, guess: Callable[[Draft], Iterable[Draft]] = guesses.first_drafts, may_fail_rarely: bool = False
    ) -> bool:
        """Returns whether the best plan now has a script. If not, ``best.remark`` says why.

        ``may_fail_rarely``: keep a script even if its variations pass, because the load does no better.
        """
        best = self._best
        if not best.last.specification:
            return False
        if best.last.failures[0].symptom.kind == OUTAGE and not best.plan.calls:
            best.remark = f"{NO_SCRIPT}: an outage shows only under a continuing load"
            return False
        start = self._read_best_run()
        if start is None:
            best.remark = f"{NO_SCRIPT}: the plan did not fail again, so its calls could not be read"
            return False
        loaded = best.plan, replace(best.last, directory="")
        drafts: Iterable[Draft] = chain(guesses.request_drafts(start), guess(start))
        if best.plan.calls:  # a script that is shrunk again must not grow
            drafts = (draft for draft in drafts if len(draft.calls) <= len(loaded[0].calls))
        if not self._take_first(drafts):
            if self._rare is None:
                best.remark = f"{NO_SCRIPT}: the recorded calls did not fail in the same way when they were repeated"
            elif may_fail_rarely:
                best.adopt(*self._rare)
            return bool(best.plan.calls)
        self._shrink()
        if may_fail_rarely or not self._state.deterministic or self._make_reliable():
            return True
        return self._return_to(*loaded)

    def _return_to(self, plan: Plan, attempt: Attempt) -> bool:
        calls = len(self._best.plan.calls)
        self._best.remark = f"{NO_SCRIPT}: a script of {calls} calls failed too, but none of its variations did"
        self._rare = self._best.plan, replace(self._best.last, directory="")
        self._best.adopt(plan, attempt)
        return bool(plan.calls)

    def _read_best_run(self) -> Draft | None:
        return guesses.whole_run(self._state.best_run()) if self._best.ensure_record() else None

    def _take_first(self, drafts: Iterable[Draft]) -> bool:
        """Make the first draft that fails the best one. Returns whether there was one."""
        offered: list[Draft] = []
        same_as_best: list[Draft] = []

        def plans() -> Iterator[Plan]:
            for draft in drafts:
                if draft.calls and draft.plan == self._best.plan:
                    same_as_best.append(draft)
                    return
                if draft.calls:
                    offered.append(draft)
                    yield draft.plan

        position = self._best.take_first(plans())
        taken = same_as_best if position is None else [offered[position]]
        if taken:
            self._draft = taken[0]
        return bool(taken)

    # -- shrinking a draft that fails

    def _shrink(self) -> None:
        for _ in range(ROUNDS):
            self._aim_again()
            self._remove_faults()
            self._remove_other_keys()
            self._remove_classes_of_calls()
            if self._guess_again():
                continue
            self._remove_chunks_of_calls()
            self._remove_faults()
            complicated = self._best.plan
            self._simplify()
            if self._best.plan is not complicated:  # a call may have served only to trigger a fault
                self._remove_chunks_of_calls()
            if not (self._aim_again() or self._guess_again()):
                return

    def _aim_again(self) -> bool:
        """If a trigger has fired at another call than the draft assumes, take a draft from that run instead."""
        draft = self._draft
        if draft.aim is not Aim.FIRST and draft.has_struck_as_planned(self._best.last):
            return False
        return self._restart(self._read_best_run(), most_calls=len(draft.calls))

    def _guess_again(self) -> bool:
        """In the run of a long script, the violation may have another key, or cite other calls."""
        count = len(self._draft.calls)
        start = self._read_best_run() if count > guesses.FEW_CALLS else None
        if start is None:
            return False
        is_same_violation = _cited(start) == _cited(self._draft)
        if is_same_violation and self._other_keys():  # the guesses would leave out keys that have proved necessary
            return False
        return self._restart(start, most_calls=count - 1)

    def _restart(self, start: Draft | None, most_calls: int) -> bool:
        if start is None:
            return False
        drafts = (draft for draft in guesses.first_drafts(start) if len(draft.calls) <= most_calls)
        return self._take_first(islice(drafts, EARLY_GUESSES))

    def _remove_faults(self) -> None:
        for chunk in _chunks(self._draft.faults):
            remaining = tuple(index for index in self._draft.faults if index not in chunk)
            if len(remaining) < len(self._draft.faults):
                self._take_first([changed(self._draft, faults=remaining)])

    def _remove(self, calls: Iterable[RecordedCall]) -> None:
        """Try the draft without these calls. The call with the wrong result stays, unless the aim is ``Aim.FIRST``."""
        draft = self._draft
        wrong = {call.id for call in draft.source.proof[:1]} if draft.aim is not Aim.FIRST else set()
        smaller = draft.without(call for call in calls if call.id not in wrong)
        keeps_wrong = wrong <= {call.id for call in smaller.calls}
        if len(smaller.calls) < len(draft.calls) and keeps_wrong:
            self._take_first([smaller])

    def _other_keys(self) -> list[str]:
        """The draft's keys besides the failing one. Empty if that is unknown."""
        failing = self._draft.source.failing_keys
        keys = dict.fromkeys(call.key for call in self._draft.calls)
        return [key for key in keys if failing and key not in failing]

    def _remove_other_keys(self) -> None:
        """First their queries, then all keys that share no id with the failing one, then halves of the rest."""
        source = self._draft.source
        others = self._other_keys()
        self._remove(call for call in self._draft.calls if call.key in others and call.operation in source.queries)
        related = guesses.related_keys(source)
        self._remove(call for call in self._draft.calls if call.key in others and call.key not in related)
        last_replay = self._best.replays + MAX_KEY_REMOVALS
        for keys in _chunks(sorted(self._other_keys(), key=lambda key: key in related), few=1):
            if self._best.replays < last_replay:
                self._remove(call for call in self._draft.calls if call.key in keys)

    def _remove_classes_of_calls(self) -> None:
        """Queries, calls that seem to have changed nothing, all calls of one operation, and all calls with one value."""
        queries = self._draft.source.queries
        self._remove(call for call in self._draft.calls if call.operation in queries and not call.is_final)
        self._remove(call for call in self._draft.calls if call.was_declined)
        for operation, count in Counter(call.operation for call in self._draft.calls).most_common(MAX_CLASSES):
            if count > 1 and len(self._draft.calls) > guesses.FEW_CALLS:
                self._remove([call for call in self._draft.calls if call.operation == operation])
        by_value: dict[str, list[RecordedCall]] = {}
        for call in self._draft.calls:
            for value in dict.fromkeys(atoms(list(call.arguments.values()))):
                if isinstance(value, str):
                    by_value.setdefault(value, []).append(call)
        groups = [calls for calls in by_value.values() if 1 < len(calls) < len(self._draft.calls) - 1]
        for calls in groups[:MAX_CLASSES]:
            self._remove(calls)

    def _remove_chunks_of_calls(self) -> None:
        last_replay = self._best.replays + MAX_REMOVALS
        for chunk in _chunks(self._draft.calls):
            if self._best.replays < last_replay:
                self._remove(chunk)

    def _simplify(self) -> None:
        if not self._draft.is_tidy:
            self._take_first([changed(self._draft, is_tidy=True)])
        if self._draft.overlaps is not Overlaps.NONE:
            self._take_first(changed(self._draft, overlaps=overlaps) for overlaps in Overlaps)
        if self._draft.strikes_between_calls:
            self._take_first([changed(self._draft, aim=Aim.TIME)])
        if any(call.is_final for call in self._draft.calls):
            ordinary = [changed(call, is_final=False) for call in self._draft.calls]
            uncut = replace(self._draft.base, final_power_cut=False)
            self._take_first([changed(self._draft, base=uncut, calls=tuple(ordinary))])
        for index in self._draft.faults:
            self._take_first(self._with_milder_fault(index))

    def _with_milder_fault(self, index: int) -> Iterator[Draft]:
        draft = self._draft
        fault = draft.base.faults[index]
        if draft.is_at_request(index):  # it already names one request
            return
        for kind in KINDS[fault.kind].milder:
            has_links = draft.base.cluster.nodes > 1 or KINDS[kind].device != "link"
            if has_links and rewrites.may_add(draft.base, kind):
                yield changed(draft, base=with_fault(draft.base, index, rewrites.as_kind(kind, fault)))

    # -- failing under other seeds

    def _make_reliable(self) -> bool:
        """Adopt the timing that fails most often. Returns whether any variation has failed."""
        draft = self._draft
        most_failures = len(self._sample(draft.plan))
        tried = [draft.plan]
        for rival in (
            changed(draft, aim=Aim.ANCHOR),
            changed(draft, aim=Aim.CALL, overlaps=Overlaps.TOGETHER),
            changed(draft, names_nodes=not draft.names_nodes),
        ):
            if most_failures < SAMPLE - 1 and rival.plan not in tried:
                tried.append(rival.plan)
                failures = self._sample(rival.plan)
                if len(failures) > most_failures:
                    most_failures = len(failures)
                    self._best.adopt(*failures[0])
        return most_failures > 0

    def _sample(self, plan: Plan) -> list[tuple[Plan, Attempt]]:
        """The failures among ``SAMPLE`` variations. If the first half all fail, the others are assumed to."""
        plans = [replace(plan, seed=seed) for seed in islice(self._state.fresh_seeds(), SAMPLE)]
        failures = self._best.failing(plans[: SAMPLE // 2])
        if len(failures) == SAMPLE // 2:
            return 2 * failures
        return failures + self._best.failing(plans[SAMPLE // 2 :])


def _cited(draft: Draft) -> list[tuple[str, str]]:
    return [(call.operation, call.key) for call in draft.source.proof]


def _chunks[T](items: Sequence[T], few: int = guesses.FEW_CALLS) -> Iterator[Sequence[T]]:
    """Halves, quarters and so on, down to single items. A few items are only taken singly."""
    size = len(items) // 2 if len(items) > few else 1
    while size:
        yield from (items[start : start + size] for start in range(0, len(items), size))
        size //= 2
