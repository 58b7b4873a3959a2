"""Proposes edits to an order of changes that has reached a dead end, the likeliest first.

A cost is roughly the negative logarithm of a probability. The suspects are the call that failed, the changes that mention
a value in which the two results differ, the changes near the dead end, and the latest unanswered ones.
"""

import heapq
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import accumulate, count, islice
from math import log2
from typing import Any, NamedTuple, Protocol

from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.runner import Applied, Choices
from harness.workloads.specified.values import atoms, error_of

NEAR_STEPS = 16
PENDING_SUSPECTS = 24
MAX_HINTS = 24
MENTIONS_PER_HINT = 6
MAX_POSITIONS = 8
"""How many positions are tried on each side of an anchor, and about how many more are spread over the whole range."""
MAX_OTHER_CHOICES = 24
MAX_ANCHORS = 8


class Step(NamedTuple):
    invocation: Invocation
    given: Choices = ()
    """The choices that an edit has fixed."""
    chosen: Choices = ()
    """All choices, once it has been applied."""
    applied: Applied | None = None


@dataclass(frozen=True)
class DeadEnd:
    invocation: Invocation
    expected: Any
    """The specification's plain result."""
    deadline: int
    position: int
    """How many changes were placed."""
    size: float | None
    """How much the results differ. None if the order contradicts real time instead."""
    hints: Sequence[str | int] = ()
    applied: Applied | None = None


class Order(Protocol):
    def __len__(self) -> int: ...

    def __getitem__(self, position: Any) -> Any: ...

    def position_of(self, invocation: Invocation) -> int | None: ...


class Edit(NamedTuple):
    """Remove the step at one position, and put ``step`` before the one at another. Either may be missing."""

    cost: float
    removed_at: int | None
    step: Step | None
    inserted_at: int | None

    @property
    def first_position(self) -> int:
        return min(position for position in (self.removed_at, self.inserted_at) if position is not None)

    def applied_to(self, steps: list[Step], start: int) -> list[Step]:
        """``steps``: the order from position ``start`` on."""
        edited: list[Step | None] = list(steps)
        if self.removed_at is not None:
            edited[self.removed_at - start] = None
        if self.inserted_at is not None:
            edited.insert(self.inserted_at - start, self.step)
        return [step for step in edited if step is not None]


class _Scene(NamedTuple):
    order: Order
    dead_end: DeadEnd
    anchors: list[int]
    """Positions at which a change is likely to belong."""
    unused: dict[Invocation, float]
    """The suspects that the order lacks, with their costs."""
    related: set[str]
    """Values that a choice is likely to have had."""


class Repairs:
    def __init__(self, changes: list[Invocation], pending: list[Invocation]) -> None:
        """``changes``: the initial order. ``pending``: the unanswered changes that it lacks."""
        self._changes = changes
        self._pending = sorted(pending, key=lambda one: one.call)

    @cached_property
    def _earliest_calls(self) -> list[int]:
        """For each change, the earliest call among it and the later ones."""
        return list(accumulate((one.call for one in reversed(self._changes)), min))[::-1]

    @cached_property
    def _mentions(self) -> dict[str, list[Invocation]]:
        """The changes that mention each value. Rejected ones are left out, because they have most likely left no trace."""
        mentions = defaultdict(list)
        accepted = [change for change in self._changes if not error_of(change.result)]
        for change in sorted([*accepted, *self._pending], key=lambda one: one.call):
            for text in _values_of(change):
                mentions[text].append(change)
        return mentions

    def in_flight(self, first: int, time: int) -> list[Invocation]:
        """The changes from index ``first`` on that were called by this time."""
        end = bisect_right(self._earliest_calls, time)
        return [change for change in self._changes[first:end] if change.call <= time]

    def edits(self, order: Order, dead_end: DeadEnd, time: int) -> Iterator[Edit]:
        """The cheapest first. ``time``: no change that was called after it can matter.

        Most repairs need only the first few, so the edits of a suspect are made when its cost is reached.
        """
        suspects = _discount_twins(order, self._suspects(order, dead_end, time))
        unused = {one: cost for one, cost in suspects.items() if order.position_of(one) is None}
        scene = _Scene(order, dead_end, self._anchors(order, dead_end, time), unused, self._related(dead_end, time))
        ready: list[tuple[float, int, Edit]] = []
        serials = count()
        for suspect, cost in sorted(suspects.items(), key=lambda pair: pair[1]):
            while ready and ready[0][0] <= cost:
                yield heapq.heappop(ready)[-1]
            for edit in _edits_of(scene, suspect, cost):
                heapq.heappush(ready, (edit.cost, next(serials), edit))
        yield from (edit for _, _, edit in sorted(ready))

    def _latest_mentions(self, text: str, time: int) -> tuple[list[Invocation], int]:
        """The latest changes that mention this value, and how many there are in all."""
        mentions = self._mentions.get(text, [])
        end = bisect_right(mentions, time, key=lambda one: one.call)
        return mentions[max(0, end - MENTIONS_PER_HINT) : end], end

    def _overlapping_mentions(self, hints: list[str], time: int) -> list[Invocation]:
        """Concurrent changes that mention different values of the mismatch. They are probably in the wrong order."""
        mentions = [(text, one) for text in hints for one in self._latest_mentions(text, time)[0] if not one.is_pending]
        return [
            one
            for text, one in mentions
            if any(
                other_text != text and other is not one and other.call <= one.ret and one.call <= other.ret
                for other_text, other in mentions
            )
        ]

    def _related(self, dead_end: DeadEnd, time: int) -> set[str]:
        """The values of the mismatch, and those that go with them: a call may return the title of the id that it chose."""
        related = {*map(str, dead_end.hints), *_values_of(dead_end.invocation)}
        for text in _hints(dead_end):
            mentions, _ = self._latest_mentions(text, time)
            related.update(value for change in mentions for value in _values_of(change))
        return related

    def _anchors(self, order: Order, dead_end: DeadEnd, time: int) -> list[int]:
        """The positions next to the changes that mention a value in which the results differ.

        If a queue gave ``b`` instead of ``a``, the change that added ``b`` belongs just before the one that added ``a``.
        """
        positions = []
        for text in _hints(dead_end):
            mentions, total = self._latest_mentions(text, time)
            if total <= MENTIONS_PER_HINT:
                positions += [at for at in map(order.position_of, mentions) if at is not None]
        return [at + side for at in positions[:MAX_ANCHORS] for side in (0, 1)]

    def _suspects(self, order: Order, dead_end: DeadEnd, time: int) -> dict[Invocation, float]:
        costs: dict[Invocation, float] = {}

        def suspect(invocation: Invocation, cost: float) -> None:
            costs[invocation] = min(cost, costs.get(invocation, cost))

        failed = dead_end.invocation
        if order.position_of(failed) is not None:
            suspect(failed, 0.0)
        for position in range(max(0, dead_end.position - NEAR_STEPS), len(order)):
            suspect(order[position].invocation, 1 + log2(1 + abs(position - dead_end.position)))
        called = self._pending[: bisect_right(self._pending, time, key=lambda one: one.call)]
        for rank, invocation in enumerate(reversed(called[-PENDING_SUSPECTS:])):
            suspect(invocation, 2 + log2(1 + rank))
        hints = _hints(dead_end)
        own = list(map(str, islice(atoms(list(failed.arguments.values())), MAX_HINTS)))
        for text in (*hints, *own):
            mentions, total = self._latest_mentions(text, time)
            vagueness = log2(1 + len(hints)) / 2 + min(log2(1 + total) / 2, 2)
            for rank, invocation in enumerate(reversed(mentions)):
                suspect(invocation, vagueness + log2(1 + rank) / 2)
        for invocation in self._overlapping_mentions(hints, time):
            suspect(invocation, 0.0)
        for rank, position in enumerate(_used_positions(order, dead_end, called)):
            step = order[position]
            has_guessed = step.applied is not None and step.applied.candidates
            suspect(step.invocation, (0.5 if has_guessed else 3) + log2(1 + rank))
        return costs


def _values_of(invocation: Invocation) -> list[str]:
    values = [*invocation.arguments.values(), invocation.result]
    return list(dict.fromkeys(map(str, islice(atoms(values), MAX_HINTS))))


def _hints(dead_end: DeadEnd) -> list[str]:
    return list(dict.fromkeys(map(str, dead_end.hints)))[:MAX_HINTS]


def _discount_twins(order: Order, suspects: dict[Invocation, float]) -> dict[Invocation, float]:
    """Unanswered changes with equal arguments are interchangeable, so all but the first of each cost more."""
    twins: Counter[tuple[str, str]] = Counter()
    kept = {}
    for suspect, cost in sorted(suspects.items(), key=lambda pair: pair[1]):
        if suspect.is_pending and order.position_of(suspect) is None:
            kind = (suspect.operation.name, repr(suspect.arguments))
            twins[kind] += 1
            cost += 2 * (twins[kind] - 1)
        kept[suspect] = cost
    return kept


def _edits_of(scene: _Scene, suspect: Invocation, cost: float) -> Iterator[Edit]:
    position = scene.order.position_of(suspect)
    if position is None:
        yield from _insertions(scene, suspect, cost)
        return
    yield from _moves(scene, position, cost)
    yield from _other_choices(scene, position, cost)
    if suspect.is_pending and position <= scene.dead_end.position:
        yield Edit(cost + 0.5, position, None, None)
        yield from _replacements(scene.order, position, cost, scene.unused)


def _used_positions(order: Order, dead_end: DeadEnd, pending: list[Invocation]) -> list[int]:
    """The latest unanswered changes that the order uses. One of them may have been the wrong guess, however long ago."""
    positions = (order.position_of(one) for one in reversed(pending))
    return list(islice((at for at in positions if at is not None and at < dead_end.position), PENDING_SUSPECTS))


def _earliest_position(order: Order, invocation: Invocation, start: int) -> int:
    """The first position, up to ``start``, at which no later step was answered before this call began."""
    position = start
    while position > 0 and order[position - 1].invocation.ret >= invocation.call:
        position -= 1
    return position


def _around(anchors: list[int], lowest: int, highest: int) -> Iterator[tuple[int, float]]:
    """Positions between two bounds, each with the cost of its distance from the nearest anchor."""
    near = {at for anchor in anchors for at in range(anchor - MAX_POSITIONS, anchor + MAX_POSITIONS + 1)}
    spread = range(lowest, highest + 1, max(1, (highest - lowest) // MAX_POSITIONS))
    for position in sorted(near.union(spread)):
        if lowest <= position <= highest:
            yield position, 2 * min(log2(1 + min(abs(position - anchor) for anchor in anchors)), 4.0)


def _insertions(scene: _Scene, pending: Invocation, cost: float) -> Iterator[Edit]:
    """An unanswered change usually takes effect at once. Otherwise, putting it last disturbs the fewest calls."""
    order = scene.order
    dead_end = scene.dead_end
    earliest = _earliest_position(order, pending, dead_end.position)
    for position, distance in _around([earliest, dead_end.position, *scene.anchors], earliest, dead_end.position):
        yield Edit(cost + 0.5 + distance, None, Step(pending), position)


def _moves(scene: _Scene, position: int, cost: float) -> Iterator[Edit]:
    order = scene.order
    dead_end = scene.dead_end
    step = order[position]
    earliest = _earliest_position(order, step.invocation, position)
    latest = position + 1
    while latest < len(order) and order[latest].invocation.call <= step.invocation.ret:
        latest += 1
    if position > dead_end.position:  # it was not reached, so only moving it before the dead end changes anything
        latest = dead_end.position
    for target, distance in _around(
        [min(position, dead_end.position), earliest, latest, *scene.anchors], earliest, latest
    ):
        if target not in (position, position + 1):
            nearness = min(log2(abs(target - position)) / 4, 1.0)
            yield Edit(cost + distance + nearness, position, step, target)


def _other_choices(scene: _Scene, position: int, cost: float) -> Iterator[Edit]:
    dead_end = scene.dead_end
    step = scene.order[position]
    has_failed = step.invocation is dead_end.invocation
    applied = dead_end.applied if has_failed else step.applied
    if step.given:
        yield Edit(cost + 2, position, Step(step.invocation), position)
    if applied is None or position > dead_end.position:
        return
    others = sorted(applied.other_choices(), key=lambda choices: str(choices[-1]) not in scene.related)
    for rank, choices in enumerate(others if has_failed else others[:MAX_OTHER_CHOICES]):
        is_likely = has_failed or str(choices[-1]) in scene.related
        choice_cost = log2(1 + rank) / 2 if is_likely else 3 + log2(1 + rank)
        yield Edit(cost + choice_cost, position, Step(step.invocation, choices), position)


def _replacements(order: Order, position: int, cost: float, unused: dict[Invocation, float]) -> Iterator[Edit]:
    """Another unanswered change of the same kind may have had the effect for which this one was added."""
    step = order[position]
    for other, other_cost in unused.items():
        is_alike = other.operation is step.invocation.operation and other.arguments != step.invocation.arguments
        if is_alike and _earliest_position(order, other, position) <= position:
            yield Edit((cost + other_cost) / 2 + 0.5, position, Step(other, step.given), position)
