"""The search engine: just-in-time linearization (Lowe 2017) for any sequential model.

It processes events in order and keeps every configuration that they allow (``frontier``). If none is left, the history is not
linearizable, and that event shows why.

* Only the ``WIDTH`` configurations with the fewest debts advance. The others are tried if those fail (``backtracking``).
* Before backtracking far, it checks whether the history is illegal from a completed write onward (``windows``). Most
  violations are local, so this is cheap and gives a short explanation.

Steps and configurations are limited by a budget. Beyond it the result is unknown, never a guess.
"""

from __future__ import annotations

from typing import Any

import msgspec

from harness.checkers.linearizability.backtracking import Alternatives
from harness.checkers.linearizability.configurations import Configs
from harness.checkers.linearizability.frontier import Exhausted, Frontier, Structure
from harness.checkers.linearizability.history import Op
from harness.checkers.linearizability.sequential import Illegal, Model
from harness.checkers.linearizability.windows import ending_at

DEFAULT_STEPS = 20_000_000
DEFAULT_CONFIGURATIONS = 1_000_000
WIDTH = 128
WINDOW_STEPS = 100_000
"""Windows are tried after this many backtracking steps, and again after each doubling."""
FORGET_STATES = 10_000
"""The state table is freed above this size when nothing is in flight, or a growing list would fill the memory."""


class SearchResult(msgspec.Struct):
    """What the search found. ``legal`` is None if the budget was spent."""

    legal: bool | None
    steps: int
    most_configurations: int
    op: Op | None = None
    """Illegal: the operation whose return no configuration survived. Unknown: where the budget was spent."""
    states: tuple[Any, ...] = ()
    """Illegal: the states that were possible just before (at most ten)."""
    reasons: tuple[str, ...] = ()
    """Illegal: why the operation cannot take effect in them."""
    in_flight: tuple[Op, ...] = ()
    """Illegal: what else was in flight then."""
    used_pending: int = 0
    """Pending operations that had to be assumed in some configuration before."""


def _by_window(
    ops: list[Op], model: Model, time: int, steps: int, configurations: int
) -> tuple[SearchResult | None, int]:
    """(violation or None, steps used) from checking the suffixes that end at this time."""
    left = steps
    for part in ending_at(time, ops, model):
        if len(part) == len(ops):
            break
        found = search(part, model, steps=left, configurations=configurations, windows=False)
        left -= found.steps
        if found.legal is False:
            originals = {op.index: op for op in ops}
            assert found.op is not None
            found.op = originals[found.op.index]
            found.in_flight = tuple(originals[op.index] for op in found.in_flight)
            return found, steps - left
        if found.legal is None or left <= 0:
            break
    return None, steps - left


def search(
    ops: list[Op],
    model: Model,
    *,
    steps: int = DEFAULT_STEPS,
    configurations: int = DEFAULT_CONFIGURATIONS,
    windows: bool = True,
) -> SearchResult:
    """Is there an order of ``ops`` (of one object) that the model allows and real time permits?"""
    events = [(op.call, 0, position) for position, op in enumerate(ops)]
    events += [(op.ret, 1, position) for position, op in enumerate(ops) if not op.pending]
    events.sort()
    run = Frontier(ops, model, steps)
    others = Alternatives(configurations, WIDTH)
    farthest = -1
    dead_end: tuple[Structure, Configs] | None = None
    at = 0
    resumed: Configs | None = None
    last = len(events) - 1
    tried_at, try_from, patience = -1, 0, WINDOW_STEPS
    try:
        while at <= last:
            _, is_return, position = events[at]
            if not is_return:
                if run.is_quiet and not others and at < last and events[at + 1][2] == position:
                    farthest, dead_end = -1, None
                    if len(run.transitions.states) > FORGET_STATES:
                        run.forget_states()
                    if run.alone(position):
                        at += 2
                        continue
                run.call(position)
                at += 1
                continue
            before, structure = run.configs, run.structure()
            seen = {} if resumed is None else resumed
            run.room = configurations - others.stored
            later = run.ret(position, seen, WIDTH, resumed=resumed is not None)
            resumed = None
            if later:
                others.wait(at, structure, later, seen)
            if later is not None and others:
                run.configs = others.only_new(at, run.configs)
            if later is not None and run.configs:
                at += 1
                others.keep_best(run, at)
                continue
            if later is None and at > farthest:
                farthest, dead_end = at, (structure, before)
                try_from = run.steps + patience
            if not others:
                assert dead_end is not None
                run.restore(dead_end[0])
                return _illegal(run, events[farthest][2], dead_end[1])
            if windows and run.steps > try_from and farthest > tried_at:
                tried_at = farthest
                allowed = min(patience, steps - run.steps)
                found, taken = _by_window(ops, model, events[farthest][0], allowed, configurations)
                run.spend(taken)
                if found is not None:
                    found.steps = run.steps
                    found.most_configurations = max(found.most_configurations, run.peak)
                    return found
                patience *= 2
            at, resumed = others.come_back(run)
    except Exhausted:
        return SearchResult(None, steps, run.peak, ops[events[min(at, last)][2]])
    return SearchResult(True, run.steps, run.peak)


def _illegal(run: Frontier, position: int, before: Configs) -> SearchResult:
    op = run.ops[position]
    states: list[Any] = []
    reasons: list[str] = []
    for state, _ in before:
        value = run.transitions.states[state]
        if value in states:
            continue
        states.append(value)
        answer = run.model.step(value, op)
        reasons.append(
            answer.why if isinstance(answer, Illegal) else "placing it here would make a concurrent operation illegal"
        )
        if len(states) == 10:
            break
    others = tuple(run.ops[other.position] for other in run.in_flight() if other.position != position)
    pending = sum(bit for bits in run.pending.values() for bit in bits)
    used = max(((debts & pending).bit_count() for every in before.values() for debts in every), default=0)
    return SearchResult(False, run.steps, run.peak, op, tuple(states), tuple(reasons), others, used)
