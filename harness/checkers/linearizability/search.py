"""The search engine: just-in-time linearization (Lowe 2017) for any sequential model.

It processes events in order and keeps every configuration that they allow (``frontier``). If none is left, the history
is not linearizable, and that event shows why.

* Only the ``WIDTH`` configurations with the fewest constraints advance.
  The others are tried if those fail (``backtracking``).
* Before backtracking far, it checks whether a short window that starts at a completed write is illegal (``windows``).
  Most violations are local, so this is cheap and gives a short explanation.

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
"""Above this size, the state table is freed once nothing is in flight.

The states of a growing list would exhaust memory.
"""


class SearchResult(msgspec.Struct):
    """The outcome of a search. ``legal`` is None if the budget was spent."""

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
        result = search(part, model, steps=steps_left, configurations=configurations, windows=False)
        steps_left -= result.steps
        if result.legal is False:
            originals = {op.index: op for op in ops}
            assert result.op is not None
            result.op = originals[result.op.index]
            result.in_flight = tuple(originals[op.index] for op in result.in_flight)
            return result, steps - steps_left
        if result.legal is None or steps_left <= 0:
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
    return _Search(ops, model, steps, configurations, windows).run()


class _DeadEnd(msgspec.Struct):
    """A return that no configuration survived, and the frontier just before it."""

    event: int
    snapshot: Snapshot
    configs: Configs


class _Search:
    def __init__(self, ops: list[Op], model: Model, steps: int, configurations: int, windows: bool) -> None:
        calls = [(op.call, False, position) for position, op in enumerate(ops)]
        returns = [(op.ret, True, position) for position, op in enumerate(ops) if not op.pending]
        self.events = sorted(calls + returns)
        """(time, whether it is a return, the operation's position in ``ops``)."""
        self.at = 0
        """The index of the next event."""
        self.frontier = Frontier(ops, model, steps)
        self.max_configurations = configurations
        self.postponed = Alternatives(configurations, WIDTH)
        self.resumed: Configs | None = None
        """After backtracking to a return: the paths that were already seen there."""
        self.farthest: _DeadEnd | None = None
        self.uses_windows = windows
        self.window_steps = WINDOW_STEPS
        self.windows_due_at_step = 0
        self.windows_tried_at_event = -1

    def run(self) -> SearchResult:
        frontier = self.frontier
        try:
            while self.at < len(self.events):
                _, is_return, position = self.events[self.at]
                if not is_return:
                    self._pass_call(position)
                elif not self._pass_return(position):
                    if violation := self._violation():
                        return violation
                    self.at, self.resumed = self.postponed.backtrack(frontier)
        except Exhausted:
            _, _, position = self.events[min(self.at, len(self.events) - 1)]
            return SearchResult(None, frontier.steps_total, frontier.peak, frontier.ops[position])
        return SearchResult(True, frontier.steps, frontier.peak)

    def _pass_call(self, position: int) -> None:
        """Advance past a call, and also past its return if nothing is concurrent with it."""
        frontier = self.frontier
        if frontier.is_idle and not self.postponed and self._returns_next(position):
            self.farthest = None
            if len(frontier.transitions.states) > MAX_CACHED_STATES:
                frontier.forget_states()
            if frontier.apply_isolated(position):
                self.at += 2
                return
        frontier.call(position)
        self.at += 1

    def _returns_next(self, position: int) -> bool:
        if self.at + 1 == len(self.events):
            return False
        _, _, following = self.events[self.at + 1]
        return following == position

    def _pass_return(self, position: int) -> bool:
        """Advance past a return. Returns False if no new configuration survives it."""
        frontier = self.frontier
        postponed = self.postponed
        before = frontier.configs
        snapshot = frontier.snapshot()
        seen = {} if self.resumed is None else self.resumed
        frontier.max_configurations = self.max_configurations - postponed.stored
        later = frontier.ret(position, seen, WIDTH, resumed=self.resumed is not None)
        self.resumed = None
        if later is None:
            if self.farthest is None or self.at > self.farthest.event:
                self.farthest = _DeadEnd(self.at, snapshot, before)
                self.windows_due_at_step = frontier.steps + self.window_steps
            return False
        if later:
            postponed.postpone(self.at, snapshot, later, seen)
        if postponed:
            frontier.configs = postponed.only_new(self.at, frontier.configs)
        if not frontier.configs:
            return False
        self.at += 1
        postponed.keep_best(frontier, self.at)
        return True

    def _violation(self) -> SearchResult | None:
        """The result if no alternative is left or a window is illegal. None means that the search must backtrack."""
        farthest = self.farthest
        if not self.postponed:
            assert farthest is not None
            self.frontier.restore(farthest.snapshot)
            _, _, position = self.events[farthest.event]
            return _illegal(self.frontier, position, farthest.configs)
        windows_are_due = self.uses_windows and self.frontier.steps > self.windows_due_at_step
        if windows_are_due and farthest is not None and farthest.event > self.windows_tried_at_event:
            return self._try_windows(farthest.event)
        return None

    def _try_windows(self, event: int) -> SearchResult | None:
        frontier = self.frontier
        self.windows_tried_at_event = event
        time, _, _ = self.events[event]
        allowed = min(self.window_steps, frontier.steps_total - frontier.steps)
        result, spent = _by_window(list(frontier.ops), frontier.model, time, allowed, self.max_configurations)
        frontier.spend(spent)
        self.window_steps *= 2
        if result is not None:
            result.steps = frontier.steps
            result.most_configurations = max(result.most_configurations, frontier.peak)
        return result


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
