"""The search engine: just-in-time linearization (Lowe 2017) for any sequential model.

It processes events in order and keeps every configuration that they allow (``frontier``). If none is left, the history is not
linearizable, and that event shows why.

* Only the ``WIDTH`` configurations with the fewest constraints advance. The others are tried if those fail (``backtracking``).
* Before backtracking far, it checks whether a short window that starts at a completed write is illegal (``windows``). Most
  violations are local, so this is cheap and gives a short explanation.

Steps and configurations are limited by a budget. Beyond it the result is unknown, never a guess.
"""

from typing import Any

import msgspec

from harness.checkers.linearizability.backtracking import Alternatives
from harness.checkers.linearizability.configurations import Configs
from harness.checkers.linearizability.frontier import Exhausted, Frontier, Snapshot
from harness.checkers.linearizability.history import Op
from harness.checkers.linearizability.sequential import Illegal, Model
from harness.checkers.linearizability.windows import ending_at

DEFAULT_STEPS = 20_000_000
DEFAULT_CONFIGURATIONS = 1_000_000
WIDTH = 128
WINDOW_STEPS = 100_000
"""Windows are tried after this many backtracking steps, and again after each doubling."""
MAX_CACHED_STATES = 10_000
"""Above this size, the state table is freed once nothing is in flight. The states of a growing list would exhaust memory."""


class SearchResult(msgspec.Struct):
    """What the search found. ``legal`` is None if the budget was spent."""

    legal: bool | None
    steps: int
    most_configurations: int
    op: Op | None = None
    """If illegal, the operation whose return no configuration survived. If unknown, where the budget ran out."""
    states: tuple[Any, ...] = ()
    """If illegal, up to ten states that were possible just before."""
    reasons: tuple[str, ...] = ()
    """If illegal, why the operation cannot take effect in each of those states."""
    in_flight: tuple[Op, ...] = ()
    """If illegal, the other operations that were in flight."""
    used_pending: int = 0
    """The most pending operations that any of those configurations assumed to have taken effect."""


def _by_window(
    ops: list[Op], model: Model, time: int, steps: int, configurations: int
) -> tuple[SearchResult | None, int]:
    """(violation or None, steps used) from checking the windows of the history that end at ``time``."""
    steps_left = steps
    for part in ending_at(time, ops, model):
        if len(part) == len(ops):
            break
        found = search(part, model, steps=steps_left, configurations=configurations, windows=False)
        steps_left -= found.steps
        if found.legal is False:
            originals = {op.index: op for op in ops}
            assert found.op is not None
            found.op = originals[found.op.index]
            found.in_flight = tuple(originals[op.index] for op in found.in_flight)
            return found, steps - steps_left
        if found.legal is None or steps_left <= 0:
            break
    return None, steps - steps_left


def search(
    ops: list[Op],
    model: Model,
    *,
    steps: int = DEFAULT_STEPS,
    configurations: int = DEFAULT_CONFIGURATIONS,
    windows: bool = True,
) -> SearchResult:
    """Search for an order of one object's operations that both the model and real time allow."""
    events = [(op.call, 0, position) for position, op in enumerate(ops)]
    events += [(op.ret, 1, position) for position, op in enumerate(ops) if not op.pending]
    events.sort()
    frontier = Frontier(ops, model, steps)
    postponed = Alternatives(configurations, WIDTH)
    farthest = -1
    dead_end: tuple[Snapshot, Configs] | None = None
    at = 0
    resumed: Configs | None = None
    last = len(events) - 1
    tried_at = -1
    try_from = 0
    window_steps = WINDOW_STEPS
    try:
        while at <= last:
            _, is_return, position = events[at]
            if not is_return:
                if frontier.is_idle and not postponed and at < last and events[at + 1][2] == position:
                    farthest, dead_end = -1, None
                    if len(frontier.transitions.states) > MAX_CACHED_STATES:
                        frontier.forget_states()
                    if frontier.apply_isolated(position):
                        at += 2
                        continue
                frontier.call(position)
                at += 1
                continue
            before, snapshot = frontier.configs, frontier.snapshot()
            seen = {} if resumed is None else resumed
            frontier.max_configurations = configurations - postponed.stored
            later = frontier.ret(position, seen, WIDTH, resumed=resumed is not None)
            resumed = None
            if later:
                postponed.postpone(at, snapshot, later, seen)
            if later is not None and postponed:
                frontier.configs = postponed.only_new(at, frontier.configs)
            if later is not None and frontier.configs:
                at += 1
                postponed.keep_best(frontier, at)
                continue
            if later is None and at > farthest:
                farthest, dead_end = at, (snapshot, before)
                try_from = frontier.steps + window_steps
            if not postponed:
                assert dead_end is not None
                frontier.restore(dead_end[0])
                return _illegal(frontier, events[farthest][2], dead_end[1])
            if windows and frontier.steps > try_from and farthest > tried_at:
                tried_at = farthest
                allowed = min(window_steps, steps - frontier.steps)
                found, spent = _by_window(ops, model, events[farthest][0], allowed, configurations)
                frontier.spend(spent)
                if found is not None:
                    found.steps = frontier.steps
                    found.most_configurations = max(found.most_configurations, frontier.peak)
                    return found
                window_steps *= 2
            at, resumed = postponed.backtrack(frontier)
    except Exhausted:
        return SearchResult(None, steps, frontier.peak, ops[events[min(at, last)][2]])
    return SearchResult(True, frontier.steps, frontier.peak)


def _illegal(frontier: Frontier, position: int, before: Configs) -> SearchResult:
    op = frontier.ops[position]
    states = tuple(dict.fromkeys(frontier.transitions.states[state] for state, _ in before))[:10]
    answers = (frontier.model.step(state, op) for state in states)
    otherwise = "placing it here would make a concurrent operation illegal"
    reasons = tuple(answer.why if isinstance(answer, Illegal) else otherwise for answer in answers)
    others = tuple(frontier.ops[other.position] for other in frontier.in_flight() if other.position != position)
    pending = sum(bit for bits in frontier.pending.values() for bit in bits)
    used = max(((debts & pending).bit_count() for debt_sets in before.values() for debts in debt_sets), default=0)
    return SearchResult(False, frontier.steps, frontier.peak, op, states, reasons, others, used)
