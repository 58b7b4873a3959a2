"""The search engine: just-in-time linearization (Lowe 2017) for any sequential model.

An *event* is the call or the return of an operation. A *configuration* is one way to explain the events so far: a
state of the model, and which of the operations in flight have taken effect. The search moves a set of configurations,
the *frontier* (``frontier.py``), through the events in time order. At a return, a configuration survives only if it can
be extended so that the operation has taken effect. The history is legal if one survives the last event.

1. Only the ``WIDTH`` most promising configurations advance, and the others are *postponed* (``backtracking.py``).
2. A return that none survives is a *dead end*. The search goes back to the configurations that it postponed last.
3. If none are postponed, the history is illegal, and the farthest dead end shows why.
4. Trying them all can take exponential time, but most violations are local. So a search that is stuck at a dead end
   also checks *windows*: short parts of the history that end there, and are illegal only if it is (``windows.py``).

Steps and configurations are limited by a budget. Beyond it the result is unknown, never a guess.
"""

from operator import attrgetter
from typing import Any

import msgspec
from msgspec.structs import replace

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
"""The first budget of ``_WindowSchedule``."""
MAX_STATES_SHOWN = 10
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
    """If illegal, some of the states that were possible just before."""
    reasons: tuple[str, ...] = ()
    """If illegal, why the operation cannot take effect in each of those states."""
    in_flight: tuple[Op, ...] = ()
    """If illegal, the other operations that were in flight."""
    used_pending: int = 0
    """The most pending operations that any of those configurations assumed to have taken effect."""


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


class _Event(msgspec.Struct, gc=False):
    time: int
    is_return: bool
    position: int
    """The operation's index in ``ops``."""


class _DeadEnd(msgspec.Struct):
    """A return that no configuration survived, and the frontier just before it."""

    event_index: int
    found_at_step: int
    in_flight: Snapshot
    configs: Configs


class _WindowSchedule:
    """When to check windows: at most once for each new farthest dead end, after ``budget`` steps failed to pass it.

    The check may take ``budget`` steps too, so windows at most double the work. A check that finds nothing doubles the
    budget for later dead ends.
    """

    def __init__(self) -> None:
        self.budget = WINDOW_STEPS
        self._first_unchecked_event = 0

    def is_due(self, dead_end: _DeadEnd, step: int) -> bool:
        is_unchecked = dead_end.event_index >= self._first_unchecked_event
        return is_unchecked and step - dead_end.found_at_step > self.budget

    def note_checked(self, dead_end: _DeadEnd) -> None:
        self._first_unchecked_event = dead_end.event_index + 1
        self.budget *= 2


class _Search:
    """One search. Two invariants make its verdict exact:

    * Every configuration in the frontier explains all events before ``next_event``.
    * If the history has a legal order, some configuration in the frontier or in ``postponed`` leads to one.
    """

    def __init__(self, ops: list[Op], model: Model, steps: int, configurations: int, windows: bool) -> None:
        calls = [_Event(op.call, is_return=False, position=at) for at, op in enumerate(ops)]
        returns = [_Event(op.ret, is_return=True, position=at) for at, op in enumerate(ops) if not op.pending]
        # The sort is stable: a call precedes a return of the same time, which makes the two operations concurrent.
        self.events = sorted(calls + returns, key=attrgetter("time"))
        self.next_event = 0
        self.frontier = Frontier(ops, model, steps)
        self.postponed = Alternatives(configurations, WIDTH)
        self.max_configurations = configurations
        """The limit for the frontier and ``postponed`` together."""
        self.farthest: _DeadEnd | None = None
        self.uses_windows = windows
        self.windows = _WindowSchedule()

    def run(self) -> SearchResult:
        frontier = self.frontier
        try:
            reached_end = self._advance()
            while not reached_end:
                assert self.farthest is not None  # the first failure is always a dead end
                if not self.postponed:
                    return self._explain(self.farthest)
                if violation := self._check_windows_if_due(self.farthest):
                    return violation
                reached_end = self._backtrack()
        except Exhausted:
            event = self.events[min(self.next_event, len(self.events) - 1)]
            return SearchResult(None, frontier.steps_total, frontier.peak, frontier.ops[event.position])
        return SearchResult(True, frontier.steps, frontier.peak)

    def _advance(self) -> bool:
        """Process events for as long as a configuration survives. Returns whether that reached the history's end."""
        while self.next_event < len(self.events):
            event = self.events[self.next_event]
            if not event.is_return:
                self._process_call(event.position)
            elif not self._process_return(seen={}, resumed=False):
                return False
        return True

    def _backtrack(self) -> bool:
        """Like ``_advance``, but from the configurations that were postponed last."""
        self.next_event, seen = self.postponed.backtrack(self.frontier)
        if seen is None:  # they were postponed between two events, and not in the middle of a return
            return self._advance()
        return self._process_return(seen, resumed=True) and self._advance()

    def _process_call(self, position: int) -> None:
        """Advance past a call. As a shortcut, also advance past its return if nothing is concurrent with it."""
        frontier = self.frontier
        if frontier.is_idle and not self.postponed and self._returns_at_once(position):
            # The search can never go back before this point. Without the dead end, nothing refers to old states.
            self.farthest = None
            if len(frontier.transitions.states) > MAX_CACHED_STATES:
                frontier.forget_states()
            if frontier.apply_isolated(position):  # if it fails, the usual path below finds the dead end
                self.next_event += 2
                return
        frontier.call(position)
        self.next_event += 1

    def _returns_at_once(self, position: int) -> bool:
        following = self.next_event + 1
        return following < len(self.events) and self.events[following].position == position

    def _process_return(self, seen: Configs, *, resumed: bool) -> bool:
        """Advance past a return. Returns False if nothing is left to continue with."""
        frontier = self.frontier
        if not self._find_survivors(seen, resumed=resumed):
            return False
        if self.postponed:
            # Backtracking may pass this return many times. Earlier survivors have failed or are postponed already.
            frontier.configs = self.postponed.only_new(self.next_event, frontier.configs)
            if not frontier.configs:
                return False
        self.next_event += 1
        self.postponed.keep_best(frontier, self.next_event)
        return True

    def _find_survivors(self, seen: Configs, *, resumed: bool) -> bool:
        """Replace the frontier by configurations that survive the next event, a return. Returns False at a dead end.

        The frontier stops extending configurations once ``WIDTH`` have survived. The unfinished ones are postponed
        with ``seen``, which collects the extensions made so far, so that none is repeated when they are ``resumed``.
        """
        frontier = self.frontier
        in_flight = frontier.snapshot()
        frontier.max_configurations = self.max_configurations - self.postponed.stored
        unfinished = frontier.ret(self.events[self.next_event].position, seen, WIDTH, resumed=resumed)
        if unfinished is None:  # nothing survived, and the frontier is unchanged
            self._note_dead_end(in_flight)
            return False
        if unfinished:
            self.postponed.postpone(self.next_event, in_flight, unfinished, seen)
        return True

    def _note_dead_end(self, in_flight: Snapshot) -> None:
        if self.farthest is None or self.next_event > self.farthest.event_index:
            self.farthest = _DeadEnd(self.next_event, self.frontier.steps, in_flight, self.frontier.configs)

    def _check_windows_if_due(self, dead_end: _DeadEnd) -> SearchResult | None:
        """A violation in a window that ends at the dead end. None proves nothing."""
        frontier = self.frontier
        if not self.uses_windows or not self.windows.is_due(dead_end, frontier.steps):
            return None
        end_time = self.events[dead_end.event_index].time
        budget = min(self.windows.budget, frontier.steps_total - frontier.steps)
        violation, spent = _search_windows(
            list(frontier.ops), frontier.model, end_time, budget, self.max_configurations
        )
        frontier.spend(spent)
        self.windows.note_checked(dead_end)
        if violation is None:
            return None
        peak = max(violation.most_configurations, frontier.peak)
        return replace(violation, steps=frontier.steps, most_configurations=peak)

    def _explain(self, dead_end: _DeadEnd) -> SearchResult:
        """Rewind the frontier to the dead end, and report why its operation fits none of the states there."""
        frontier = self.frontier
        frontier.restore(dead_end.in_flight)
        position = self.events[dead_end.event_index].position
        op = frontier.ops[position]
        distinct_states = dict.fromkeys(frontier.transitions.states[state] for state, _ in dead_end.configs)
        states = tuple(distinct_states)[:MAX_STATES_SHOWN]
        concurrent = [other.position for other in frontier.in_flight() if other.position != position]
        return SearchResult(
            legal=False,
            steps=frontier.steps,
            most_configurations=frontier.peak,
            op=op,
            states=states,
            reasons=tuple(_why_illegal(frontier.model, state, op) for state in states),
            in_flight=tuple(frontier.ops[other] for other in concurrent),
            used_pending=frontier.most_pending_applied(dead_end.configs),
        )


def _why_illegal(model: Model, state: Any, op: Op) -> str:
    outcome = model.step(state, op)
    return outcome.why if isinstance(outcome, Illegal) else "placing it here would make a concurrent operation illegal"


def _search_windows(
    ops: list[Op], model: Model, end_time: int, steps: int, configurations: int
) -> tuple[SearchResult | None, int]:
    """Search ever longer windows that end at ``end_time``. Returns the first violation, if any, and the steps used."""
    spent = 0
    for window in ending_at(end_time, ops, model):
        if len(window) == len(ops):  # no cheaper than the main search
            break
        result = search(window, model, steps=steps - spent, configurations=configurations, windows=False)
        spent += result.steps
        if result.legal is False:
            return _with_original_ops(result, ops), spent
        if result.legal is None or spent >= steps:
            break
    return None, spent


def _with_original_ops(violation: SearchResult, ops: list[Op]) -> SearchResult:
    """A window hides the results of the operations at its edges, but a report must show what was recorded."""
    assert violation.op is not None
    originals = {op.index: op for op in ops}
    in_flight = tuple(originals[op.index] for op in violation.in_flight)
    return replace(violation, op=originals[violation.op.index], in_flight=in_flight)
