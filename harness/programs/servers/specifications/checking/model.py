"""The model of a user's specification."""

import math
from collections import Counter
from collections.abc import Container, Iterable, Sequence
from contextlib import suppress
from typing import Any

from harness.checkers.linearizability.history import NEVER, History, Op
from harness.checkers.linearizability.result import SPECIFICATION, Result
from harness.checkers.linearizability.sequential import Model
from harness.errors import UserError
from harness.programs.servers.specifications.checking import verdicts
from harness.programs.servers.specifications.checking.diagnosis.timeline import Fault, Violation
from harness.programs.servers.specifications.checking.invariants import Broken, HistoryInvariants, first_broken
from harness.programs.servers.specifications.checking.invocations import Invocation, by_object
from harness.programs.servers.specifications.checking.listing_proof import refuted_read
from harness.programs.servers.specifications.checking.proof import decide
from harness.programs.servers.specifications.checking.repairs import DeadEnd, Step
from harness.programs.servers.specifications.checking.runner import Runner
from harness.programs.servers.specifications.checking.suggested_order import suggested_orders
from harness.programs.servers.specifications.checking.witness import Witness
from harness.programs.servers.specifications.description import Description, place_of_class
from harness.programs.servers.specifications.execution import plain_result
from harness.programs.servers.specifications.states import Copier
from harness.workloads.equality.states import fingerprint
from harness.workloads.specified.values import error_of

IDLE_INVARIANTS = "idle_invariants"
COMPARED = "compared"
"""Keys of a result's stats. Stale queries are compared only in the final reads."""
EFFORTS = ((3_000, 30_000), (100_000, 200_000))
"""In units of ``Runner.work``: how much one dead end may cost, and then how much the exhaustive search may."""
CALLS_PER_REPAIR_EFFORT = 1000
"""A repair may have to replay most of a key's calls, so a dead end may cost that much for each this many of them."""
MAX_UNDECIDED_KEYS = 3
"""After this many, a key gets only the first effort."""
MAX_FURTHER_VIOLATIONS = 6
WORK_AFTER_VIOLATION = 30_000
CALLS_TO_FIND_QUERIES = 1000
SAMPLES_PER_OUTCOME = 10
STATES_CHECKED = 1000
"""In a longer order, state invariants are checked at about this many evenly spaced points."""


class SpecifiedModel(Model):
    _is_specified = True
    keyed = True
    uses_process = False
    explains = True
    """If false, the first violation is returned without a diagnosis, which takes most of the time."""

    def __init__(self, description: Description) -> None:
        self.description = description
        vars(self)["name"] = description.name
        self._copier = Copier(description)
        self._queries = {name for name, operation in description.operations.items() if operation.has_result}
        """The operations that have not been seen to change the state. A wrong guess costs time, never a verdict."""
        self._samples: Counter[tuple[str, Any]] = Counter()
        self._idle: list[str] = []
        """Notes about invariants that had nothing to check."""
        self.may_swallow_errors = True
        """False if the client is known to catch no errors."""
        self._history = History([])
        self._objects: dict[str | None, list[Invocation]] = {}

    def check_history(self, history: History) -> Result:
        """Raises UserError."""
        description = self.description
        objects = by_object(description, history.ops)
        invariants = HistoryInvariants(description)
        for key, invocations in objects.items():
            if broken := invariants.first_broken(invocations, history.final_from):
                return verdicts.broken_invariant(key, broken, sorted(broken.invocations, key=lambda one: one.call))
        self._idle = invariants.idle() if objects else []
        if not description.linearizable:
            return self._by_invariants_alone(history)
        final_from = NEVER if history.final_from is None else history.final_from
        runners = {
            key: Runner(
                description, self._copier, [one for one in calls if not one.operation.stale or one.call >= final_from]
            )
            for key, calls in objects.items()
        }
        self._sample_calls(list(runners.values()))
        undecided: list[Result] = []
        self._history = history
        self._objects = objects
        unchecked = iter(runners.items())
        for key, runner in unchecked:
            efforts = EFFORTS if len(undecided) < MAX_UNDECIDED_KEYS else EFFORTS[:1]
            result = self._check_object(key, runner, efforts)
            if result is not None and result.legal is False:
                further = self._further_violations(unchecked) if self.explains else []
                return verdicts.clearest([result, *further])
            if result is not None:
                undecided.append(result)
        sentence = f"{len(history.ops)} operations have an order that {self.name} allows"
        result = undecided[0] if undecided else Result(True, sentence, SPECIFICATION)
        result.stats |= {"keys": len(objects), "work": sum(runner.work for runner in runners.values())}
        answered = [one for runner in runners.values() for one in runner.invocations if not one.is_pending]
        has_results = any(one.operation.has_result or one.operation.raises for one in answered)
        is_blind = not has_results and not description.state_invariants and not description.history_invariants
        result.stats |= {IDLE_INVARIANTS: self._idle, COMPARED: 0 if is_blind else len(answered)}
        return result

    def _by_invariants_alone(self, history: History) -> Result:
        if len(self._idle) == len(self.description.history_invariants):
            return Result(None, self._idle[0], SPECIFICATION)
        sentence = f"{len(history.ops)} operations keep the invariants of {self.name}"
        return Result(True, sentence, SPECIFICATION, stats={IDLE_INVARIANTS: self._idle})

    def _further_violations(self, runners: Iterable[tuple[str | None, Runner]]) -> list[Result]:
        """The violations on other keys that are quick to prove. They help to name the bug."""
        found = []
        work = 0
        for key, runner in runners:
            with suppress(UserError):  # it would hide a proved violation
                result = self._check_object(key, runner, EFFORTS[:1])
                if result is not None and result.legal is False:
                    found.append(result)
            work += runner.work
            if len(found) == MAX_FURTHER_VIOLATIONS or work > WORK_AFTER_VIOLATION:
                break
        return found

    def _sample_calls(self, runners: list[Runner]) -> None:
        left = CALLS_TO_FIND_QUERIES
        for runner in runners:
            if left > 0:
                self._find_changes(runner, runner.invocations[:left])
                left -= len(runner.invocations)

    def _find_changes(self, runner: Runner, invocations: Sequence[Invocation]) -> None:
        """Replay the calls, and watch the state during a few of each operation and kind of result."""
        instance = self.description.new_instance()
        for invocation in sorted((one for one in invocations if not one.is_pending), key=lambda one: one.ret):
            name = invocation.operation.name
            kind = (name, error_of(invocation.result) or (type(invocation.result), bool(invocation.result)))
            is_sampled = name in self._queries and self._samples[kind] < SAMPLES_PER_OUTCOME
            before = fingerprint(instance, skips_defaults=True) if is_sampled else None
            applied = runner.apply(instance, invocation)
            if is_sampled:
                self._samples[kind] += applied.is_legal
            if applied.chosen or (is_sampled and fingerprint(instance, skips_defaults=True) != before):
                self._queries.discard(name)

    def _check_object(self, key: str | None, runner: Runner, efforts: Sequence[tuple[int, int]]) -> Result | None:
        """None if the calls of this object are legal."""
        queries = set(self._queries)
        witnesses = _started_witnesses(runner, queries)
        scale = max(1, len(runner.invocations) // CALLS_PER_REPAIR_EFFORT)
        for repair_work, proof_work in efforts:
            for witness in witnesses:
                if witness.search(scale * repair_work):
                    return self._confirm(key, runner, list(witness.order()), efforts)
            witness = max(witnesses, key=lambda one: one.progress)
            self._find_changes(runner, runner.invocations)
            if self._queries != queries:
                return self._check_object(key, runner, efforts)
            if (repair_work, proof_work) == efforts[0] and (read := refuted_read(runner)):
                return self._illegal(key, runner, witness, read.op)
            decided = decide(runner, set(queries), proof_work)
            if decided.legal:
                why = f"did not run for the key {key}, whose order of calls was too hard to find"
                self._idle += [f"the invariant {one.__name__} {why}" for one in self.description.state_invariants]
                return None
            if decided.legal is False:
                return self._illegal(key, runner, witness, decided.op)
        assert witness.dead_end is not None
        return verdicts.too_large(runner, key, witness.dead_end, queries, scale * repair_work + proof_work)

    def _illegal(self, key: str | None, runner: Runner, witness: Witness, unexplained: Op | None) -> Result:
        """Build the result for an object whose calls have no legal order.

        ``unexplained`` is the call at whose answer the last order ended. The witness may have given up before it.
        """
        assert unexplained is not None
        assert witness.dead_end is not None
        if witness.dead_end.deadline < unexplained.ret:
            most_work, _ = EFFORTS[-1]
            if witness.search(most_work, until=unexplained.ret):
                raise _unrepeatable(self.description)
        order = list(witness.order())
        if not self._repeats(runner, order, witness.dead_end):
            raise _unrepeatable(self.description)
        if not self.explains:
            return verdicts.mismatch(runner, key, witness.dead_end)
        refused = by_object(self.description, self._history.failed).get(key, [])
        faults = [Fault(*fault) for fault in self._history.faults]
        violation = Violation(
            runner, order, witness.dead_end, self._queries, refused, faults, self._objects, self.may_swallow_errors
        )
        result = verdicts.illegal(key, violation)
        if runner.has_timers and self._is_legal_without_times(runner):
            result.sentence += " It also fits if a timer expired too soon or too late."
        return result

    def _is_legal_without_times(self, runner: Runner) -> bool:
        untimed = Runner(self.description, self._copier, runner.invocations, is_timed=False)
        repair_work, _ = EFFORTS[0]
        return Witness(untimed, queries=()).search(repair_work)

    def _confirm(
        self, key: str | None, runner: Runner, order: list[Step], efforts: Sequence[tuple[int, int]]
    ) -> Result | None:
        """Replay the order on one fresh instance, so that the verdict rests on no shortcut of the search."""
        assert _keeps_real_time(runner, order), "the search has reordered calls that did not overlap, or left one out"
        if _is_legal(runner, order, self.description.new_instance()):
            return self._check_states(key, runner, order)
        if not self._queries:
            raise _unrepeatable(self.description)
        self._queries.clear()  # one of them changes the state
        return self._check_object(key, runner, efforts)

    def _repeats(self, runner: Runner, order: list[Step], dead_end: DeadEnd) -> bool:
        """Whether the specification expects the same again. Otherwise the service is not to blame."""
        instance = self.description.new_instance()
        if not _is_legal(runner, order, instance):
            return False
        assert dead_end.applied is not None
        again = runner.apply(instance, dead_end.invocation, dead_end.applied.chosen)
        return bool(plain_result(dead_end.invocation.operation, again.expected) == dead_end.expected)

    def _check_states(self, key: str | None, runner: Runner, order: list[Step]) -> Result | None:
        if not self.description.state_invariants:
            return None
        changes = [step for step in order if step.invocation.operation.name not in self._queries]
        stride = 1 + len(changes) // STATES_CHECKED
        found = self._first_bad_state(runner, changes, {*range(0, len(changes), stride), len(changes) - 1})
        if found is None:
            return None
        sampled_at, _ = found
        position, broken = self._first_bad_state(runner, changes, range(sampled_at - stride, sampled_at)) or found
        return verdicts.broken_invariant(key, broken, [step.invocation for step in changes[: position + 1]])

    def _first_bad_state(
        self, runner: Runner, changes: list[Step], positions: Container[int]
    ) -> tuple[int, Broken] | None:
        description = self.description
        instance = description.new_instance()
        for position, step in enumerate(changes):
            runner.apply(instance, step.invocation, step.chosen, checks=False)
            if position in positions and (broken := first_broken(description, description.state_invariants, instance)):
                return position, broken
        return None


def _started_witnesses(runner: Runner, queries: set[str]) -> list[Witness]:
    """The searches to continue: from the order of the answers, and first from a suggested one if that gets further."""
    by_answers = Witness(runner, queries)
    if by_answers.search(work_per_repair=0):
        return [by_answers]
    best = by_answers
    for order in suggested_orders(runner.invocations, queries):
        witness = Witness(runner, queries, order)
        if witness.search(work_per_repair=0):
            return [witness]
        best = max(best, witness, key=lambda one: one.progress)
    return list(dict.fromkeys([best, by_answers]))


def _is_legal(runner: Runner, order: list[Step], instance: Any) -> bool:
    return all(runner.apply(instance, step.invocation, step.chosen).is_legal for step in order)


def _keeps_real_time(runner: Runner, order: list[Step]) -> bool:
    """Whether the order has every answered call once, and none after a call that began only after its answer."""
    placed: set[Invocation] = set()
    latest_start = -math.inf
    for step in order:
        if step.invocation in placed or step.invocation.ret < latest_start:
            return False
        placed.add(step.invocation)
        latest_start = max(latest_start, step.invocation.call)
    return all(one.is_pending or one in placed for one in runner.invocations)


def _unrepeatable(description: Description) -> UserError:
    return UserError(
        f"{place_of_class(description.class_)}: {description.name} gave different results for the same calls; keep all of "
        "its state in attributes that __init__ creates, and use no clock, random number or order of a set"
    )
