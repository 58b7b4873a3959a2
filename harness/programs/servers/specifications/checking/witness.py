"""Looks for a legal order of one object's calls. It is fast, but finding none proves nothing.

Most calls take effect in the order of their answers, and most unanswered ones never do. So the search applies the
answered changes to one instance in that order, and places each query at the first point where its result fits. The
*deadline* is the earliest answer among the calls that are not placed yet: only a call that began by then may come next.

At a dead end it *repairs* the order (``repairs.py``): it moves a change, or adds or drops an unanswered one, and replays
from there. Edits that shrink the mismatch are extended first, and the first order that passes the deadline is kept.
It can also start from a suggested order of the changes (``suggested_order.py``), instead of that of their answers.
Only a repair copies the state, so a legal history is cheap even if the state keeps growing.
"""

import heapq
from bisect import bisect_right
from collections.abc import Collection, Iterator, Sequence, Set
from dataclasses import dataclass, field
from itertools import accumulate, count
from typing import Any

from harness.checkers.linearizability.history import NEVER
from harness.programs.servers.specifications.checking.distance import difference
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.repairs import DeadEnd, Edit, Repairs, Step
from harness.programs.servers.specifications.checking.runner import Applied, Runner
from harness.programs.servers.specifications.execution import plain_result

MIN_STEPS_BETWEEN_COPIES = 8
MAX_CACHED_STARTS = 32
SHARE_AFTER_GAIN = 0.3
"""An edit that shrinks the mismatch passes on only this share of its cost to the edits that follow it."""
SHARE_AFTER_CHANGE = 0.7
"""The same for one that leads to another mismatch that is no larger."""
COST_OF_LOSS = 1.5
COST_OF_REPEAT = 6.0
"""What is added if the mismatch grows, or if another attempt has already ended with it."""


@dataclass(slots=True)
class _Cursor:
    """Which calls are placed at one point of an order."""

    next_change: int = 0
    """The first change of the initial order that is not placed."""
    placed_ahead: frozenset[Invocation] = frozenset()
    """The later ones that are."""
    next_query: int = 0
    """The first query, in the order of calls, that was not possible yet."""
    waiting: tuple[Invocation, ...] = ()
    """The earlier ones that have not fitted yet."""
    queries: tuple[Invocation, ...] = ()
    """The queries that are placed right here."""


@dataclass
class _Attempt:
    """An order that equals the kept one before ``start``, and then has ``steps``."""

    start: int
    steps: list[Step] = field(default_factory=list)
    cursors: list[_Cursor] = field(default_factory=list)
    """The cursor after each step."""
    instance: Any = None
    dead_end: DeadEnd | None = None
    """None if the attempt reached its goal."""
    rest: list[Step] = field(default_factory=list)
    """The steps that were asked for, and not reached."""


class Witness:
    def __init__(self, runner: Runner, queries: Collection[str], suggested: Sequence[Invocation] = ()) -> None:
        """``suggested``: the initial order. It has all answered changes, and may have unanswered ones."""
        self._runner = runner
        answered = [one for one in runner.invocations if not one.is_pending]
        changes = (one for one in answered if one.operation.name not in queries)
        self._changes = list(suggested) or sorted(changes, key=lambda one: one.ret)
        self._planned = set(self._changes)
        self._deadlines = list(accumulate((one.ret for one in reversed(self._changes)), min, initial=NEVER))[::-1]
        """For each change, the earliest answer among it and the later ones."""
        self._queries = sorted((one for one in answered if one.operation.name in queries), key=lambda one: one.call)
        pending = [one for one in runner.invocations if one not in self._planned and one.operation.name not in queries]
        self._repairs = Repairs(self._changes, pending)
        self.steps: list[Step] = []
        """The changes of the order so far."""
        self._positions: dict[Invocation, int] = {}
        self._instance = runner.description.new_instance()
        self._copies = [(0, runner.save(self._instance))]
        """(position, the state before it), ascending."""
        self._cursors = [self._with_queries(_Cursor(), self._instance)]
        """Before each step, and after the last."""
        self.dead_end: DeadEnd | None = None

    def search(self, work_per_repair: int, until: int = NEVER) -> bool:
        """Continue until the order is complete, or until one dead end has cost this much ``Runner.work``.

        A dead end at or after the time ``until`` is not repaired.
        """
        while True:
            if self._instance is None:
                self._instance = self._state_at(len(self.steps))
            attempt = self._run(len(self.steps), [], self._instance, goal=NEVER - 1)
            self._keep(attempt)
            self.dead_end = attempt.dead_end
            if attempt.dead_end is None:
                return True
            self._instance = None  # the illegal call may have changed it
            if attempt.dead_end.deadline >= until:
                return False
            repaired = self._repair(attempt.dead_end, self._runner.work + work_per_repair)
            if repaired is None:
                return False
            self._keep(repaired)

    @property
    def progress(self) -> tuple[int, float]:
        """Greater for a search that got further, or whose dead end has a smaller mismatch."""
        if self.dead_end is None:
            return NEVER, 0
        return self.dead_end.deadline, -NEVER if self.dead_end.size is None else -self.dead_end.size

    def order(self) -> Iterator[Step]:
        """The calls that are placed, including the queries."""
        for position, cursor in enumerate(self._cursors):
            yield from map(Step, cursor.queries)
            yield from self.steps[position : position + 1]

    def _keep(self, attempt: _Attempt) -> None:
        start = attempt.start
        for step in self.steps[start:]:
            del self._positions[step.invocation]
        self._positions.update((step.invocation, at) for at, step in enumerate(attempt.steps, start))
        self.steps[start:] = attempt.steps
        self._cursors[start + 1 :] = attempt.cursors
        while self._copies[-1][0] > start:
            self._copies.pop()
        self._instance = attempt.instance

    def _state_at(self, position: int) -> Any:
        """A new instance after this many of the kept steps. A long replay leaves a copy near its end."""
        runner = self._runner
        index = bisect_right(self._copies, position, key=lambda copy: copy[0]) - 1
        copied_at, saved = self._copies[index]
        instance = runner.load(saved)
        spacing = max(MIN_STEPS_BETWEEN_COPIES, len(saved) // runner.BYTES_PER_UNIT // 4)
        for at in range(copied_at, position):
            if at - copied_at >= spacing and position - at <= spacing:
                copied_at = at
                index += 1
                self._copies.insert(index, (at, runner.save(instance)))
            step = self.steps[at]
            runner.apply(instance, step.invocation, step.chosen, checks=False)
        return instance

    def _restore(self, position: int, starts: dict[int, bytes]) -> Any:
        """Like ``_state_at``, with a cache for the few positions from which most attempts of one repair start."""
        if position in starts:
            return self._runner.load(starts[position])
        instance = self._state_at(position)
        if len(starts) < MAX_CACHED_STARTS:
            starts[position] = self._runner.save(instance)
        return instance

    def _deadline(self, cursor: _Cursor) -> int:
        deadline = self._deadlines[cursor.next_change]
        return min(deadline, *(query.ret for query in cursor.waiting)) if cursor.waiting else deadline

    def _with_queries(self, cursor: _Cursor, instance: Any) -> _Cursor:
        """Place every query that fits here."""
        placed: list[Invocation] = []
        untried = list(cursor.waiting)
        cursor.waiting = ()
        while True:
            for query in untried:
                if self._runner.apply(instance, query).is_legal:
                    placed.append(query)
                else:
                    cursor.waiting += (query,)
            if cursor.next_query == len(self._queries) or self._queries[cursor.next_query].call > self._deadline(
                cursor
            ):
                cursor.queries = tuple(placed)
                return cursor
            untried = [self._queries[cursor.next_query]]
            cursor.next_query += 1

    def _after(self, cursor: _Cursor, change: Invocation) -> _Cursor:
        next_change = cursor.next_change
        ahead = cursor.placed_ahead
        if change in self._planned:
            ahead |= {change}
            while next_change < len(self._changes) and self._changes[next_change] in ahead:
                ahead -= {self._changes[next_change]}
                next_change += 1
        return _Cursor(next_change, ahead, cursor.next_query, cursor.waiting)

    def _run(self, start: int, wanted: Sequence[Step], instance: Any, goal: int) -> _Attempt:
        """Apply the wanted steps, and then the remaining changes, until the deadline is later than ``goal``."""
        attempt = _Attempt(start, instance=instance)
        cursor = self._cursors[start]
        while (deadline := self._deadline(cursor)) <= goal:
            done = len(attempt.steps)
            step = wanted[done] if done < len(wanted) else self._next_planned(cursor)
            if step is None or step.invocation.call > deadline:
                attempt.dead_end = self._blocked(cursor, instance, deadline, start + done)
            else:
                applied = self._runner.apply(instance, step.invocation, step.given)
                if not applied.is_legal:
                    attempt.dead_end = self._mismatch(step.invocation, applied, deadline, start + done)
            if attempt.dead_end is not None:
                attempt.rest = list(wanted[done:])
                break
            assert step is not None
            attempt.steps.append(Step(step.invocation, step.given, applied.chosen, applied._replace(expected=None)))
            cursor = self._with_queries(self._after(cursor, step.invocation), instance)
            attempt.cursors.append(cursor)
        return attempt

    def _next_planned(self, cursor: _Cursor) -> Step | None:
        return Step(self._changes[cursor.next_change]) if cursor.next_change < len(self._changes) else None

    def _blocked(self, cursor: _Cursor, instance: Any, deadline: int, position: int) -> DeadEnd:
        """The dead end at this deadline: a query that does not fit, or a change that an edit has put too late."""
        query = next((query for query in cursor.waiting if query.ret == deadline), None)
        if query is None:
            return DeadEnd(self._changes[cursor.next_change], None, deadline, position, size=None)
        return self._mismatch(query, self._runner.apply(instance, query), deadline, position)

    def _mismatch(self, invocation: Invocation, applied: Applied, deadline: int, position: int) -> DeadEnd:
        expected = plain_result(invocation.operation, applied.expected)
        size, hints = difference(expected, invocation.result, is_ordered=not isinstance(applied.expected, Set))
        self._runner.work += len(expected) // 4 if type(expected) in (list, dict) else 0
        return DeadEnd(invocation, expected, deadline, position, size, hints, applied._replace(expected=None))

    def _repair(self, dead_end: DeadEnd, work_limit: int) -> _Attempt | None:
        """A best-first search over edits, for an order that passes this dead end."""
        queue: list[tuple[float, int, float, _Attempt, Edit | None, Iterator[Edit]]] = []
        serials = count()
        tried: set[tuple[int, tuple[tuple[Invocation, Any], ...]]] = set()

        outcomes = {_outcome(dead_end)}
        starts: dict[int, bytes] = {}

        def offer(base_cost: float, parent: _Attempt, edits: Iterator[Edit], edit: Edit | None = None) -> None:
            """Queue an attempt. Without ``edit``, its first edit is computed only when the search reaches ``base_cost``."""
            cost = base_cost + (edit.cost if edit else 0)
            heapq.heappush(queue, (cost, next(serials), base_cost, parent, edit, edits))

        root = _Attempt(len(self.steps), dead_end=dead_end)
        offer(0.0, root, self._edits(root, dead_end.deadline))
        while queue and self._runner.work < work_limit:
            _, _, base_cost, parent, edit, edits = heapq.heappop(queue)
            if (following := next(edits, None)) is not None:
                offer(base_cost, parent, edits, following)
            if edit is None:
                continue
            start, wanted = self._edited(parent, edit)
            self._runner.work += 1 + len(wanted) // 20
            signature = (start, tuple((step.invocation, step.given) for step in wanted))
            if signature in tried:
                continue
            tried.add(signature)
            attempt = self._run(start, wanted, self._restore(start, starts), goal=dead_end.deadline)
            if attempt.dead_end is None:
                return attempt
            attempt.instance = None
            if attempt.dead_end.size is not None:
                assert parent.dead_end is not None
                cost = base_cost + _inherited_cost(edit, parent.dead_end, attempt.dead_end)
                if _outcome(attempt.dead_end) in outcomes:
                    cost += COST_OF_REPEAT
                outcomes.add(_outcome(attempt.dead_end))
                offer(cost, attempt, self._edits(attempt, dead_end.deadline))
        return None

    def _edits(self, attempt: _Attempt, goal: int) -> Iterator[Edit]:
        """A generator, so that nothing is computed for the many attempts that are never extended."""
        assert attempt.dead_end is not None
        cursor = attempt.cursors[-1] if attempt.cursors else self._cursors[attempt.start]
        placed = cursor.placed_ahead | {step.invocation for step in attempt.rest}
        attempt.rest += [Step(one) for one in self._repairs.in_flight(cursor.next_change, goal) if one not in placed]
        self._runner.work += 30
        order = _Order(self.steps, self._positions, attempt)
        yield from self._repairs.edits(order, attempt.dead_end, goal)

    def _edited(self, attempt: _Attempt, edit: Edit) -> tuple[int, list[Step]]:
        """Where the edited order starts to differ from the kept one, and its steps from there."""
        start = min(attempt.start, edit.first_position)
        steps = edit.applied_to([*self.steps[start : attempt.start], *attempt.steps, *attempt.rest], start)
        shared = 0
        while start + shared < len(self.steps) and shared < len(steps) and steps[shared] is self.steps[start + shared]:
            shared += 1
        return start + shared, steps[shared:]


def _inherited_cost(edit: Edit, before: DeadEnd, after: DeadEnd) -> float:
    assert before.size is not None
    assert after.size is not None
    if after.deadline < before.deadline:
        return edit.cost + 2 * COST_OF_LOSS
    if after.invocation is not before.invocation:
        return edit.cost + COST_OF_LOSS / 2
    if after.size > before.size:
        return edit.cost + COST_OF_LOSS
    return edit.cost * (SHARE_AFTER_GAIN if after.size < before.size else SHARE_AFTER_CHANGE)


def _outcome(dead_end: DeadEnd) -> tuple[Invocation, str]:
    return dead_end.invocation, repr(dead_end.expected)


class _Order(Sequence[Step]):
    """The whole order of an attempt, including the steps that it did not reach, without a copy of the kept ones."""

    def __init__(self, kept: list[Step], positions: dict[Invocation, int], attempt: _Attempt) -> None:
        self._kept = kept
        self._kept_positions = positions
        self._start = attempt.start
        self._own = [*attempt.steps, *attempt.rest]
        self._own_positions = {step.invocation: at for at, step in enumerate(self._own, attempt.start)}

    def __len__(self) -> int:
        return self._start + len(self._own)

    def __getitem__(self, position: Any) -> Any:
        return self._kept[position] if position < self._start else self._own[position - self._start]

    def position_of(self, invocation: Invocation) -> int | None:
        kept_at = self._kept_positions.get(invocation, self._start)
        return kept_at if kept_at < self._start else self._own_positions.get(invocation)
