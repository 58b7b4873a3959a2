"""The frontier of the search: all configurations that the events so far allow, advanced one event at a time.

An operation must take effect before it returns. At each return, every configuration that has not linearized it yet is
extended with in-flight operations until it has. The extension stops there, because the others can still take effect
later.

A *query* only reads, an *overwrite* sets the state whatever it was, and any other operation is a *change*. A *pending*
operation never returns, and may take effect or not. Operations of one *kind* have the same request and result.

A configuration, or *path*, is ``(state, done, debts)``: the number of a model state, and two bit sets. It is a plain
tuple, because the search makes millions. Each operation in flight owns a bit, which means:

    operation   bit is in   if the operation
    change      done        has taken effect
    query       debts       has yet to take effect
    overwrite   debts       has yet to take effect; its ``visible_bit``: has taken effect visibly, so cannot again
    pending     debts       has taken effect, so cannot again

For example, a register holds 0 when ``write 1`` and a read of 1 are called. Both become debts. At the read's return,
the write is applied, which pays both debts and sets its ``visible_bit``. The write's return only clears that bit.

These prunings never lose a solution:
1. *Queries* in flight take effect as soon as they fit.
2. *Hidden overwrites*: an overwrite in flight can always be linearized unobserved: just before the next overwrite, or
   while its value is already current. After that it may still take effect visibly, but need not.
3. *Demand*: an overwrite (or pending operation) takes effect visibly only at its own return, or if another operation in
   flight fits after it. That holds even if the state stays the same, since it lets other overwrites take effect
   unobserved.
4. *Symmetry*: of operations with the same request and result, the one that must return first takes effect first.
5. *Dominance*: a configuration is dropped if another can do everything it can (see ``configurations``).
"""

import bisect
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from harness.checkers.linearizability.configurations import Configs, Path, add, from_paths, paths
from harness.checkers.linearizability.history import UNKNOWN, Op
from harness.checkers.linearizability.sequential import Model
from harness.checkers.linearizability.transitions import ILLEGAL, Transitions


class Exhausted(Exception):
    """The budget is spent."""


class InFlight(msgspec.Struct):
    """An operation between its call and its return, or a pending one."""

    position: int
    kind: int
    bit: int
    """The operation's bit in ``debts`` or, for a change, in ``done``."""
    visible_bit: int = 0
    """The next higher bit. In ``debts``, it says that an overwrite has taken effect visibly."""


class Snapshot(msgspec.Struct, frozen=True):
    """The operations that are in flight or pending at one event, kept for backtracking."""

    queries: tuple[InFlight, ...]
    overwrites: tuple[InFlight, ...]
    changes: tuple[InFlight, ...]
    pending: tuple[tuple[int, tuple[int, ...]], ...]
    free_bits: tuple[int, ...]
    next_bit: int


class _Enabled(msgspec.Struct):
    """Which operations in flight fit a state, as bits."""

    fitting_queries: int
    hidden_overwrites: int
    """Overwrites that would not change the state."""
    fitting_changes: int
    always_useful: bool
    """Whether a pending change can alter the state, or a query may reveal an unknown one, on whichever path."""


class _Return(msgspec.Struct):
    """The return of one operation, and the paths that are found for it."""

    target: InFlight
    is_overwrite: bool
    is_change: bool
    seen: Configs
    """The paths that have been queued for extension."""
    survivors: Configs = {}

    def keep_or_queue(self, current: list[Path]) -> list[Path]:
        """Keep the paths on which the target has taken effect. Returns those that must be extended."""
        todo = []
        for state, done, debts in current:
            if self.is_complete(done, debts):
                self.keep(state, done, debts)
                continue
            is_hidden = self.is_overwrite and not debts & self.target.bit
            if is_hidden:
                self.keep(state, done, debts)
            if add(self.seen, state, done, debts):
                todo.append((state, done, debts))
        return todo

    def is_complete(self, done: int, debts: int) -> bool:
        """Whether a path needs no extension. An overwrite that is only hidden may still take effect visibly."""
        if self.is_overwrite:
            return bool(debts & self.target.visible_bit)
        if self.is_change:
            return bool(done & self.target.bit)
        return not debts & self.target.bit

    def keep(self, state: int, done: int, debts: int) -> None:
        """Add a survivor. The target's bits are cleared, because another operation will reuse them."""
        target = self.target
        if self.is_change:
            add(self.survivors, state, done & ~target.bit, debts)
        else:
            add(self.survivors, state, done, debts & ~(target.bit | target.visible_bit))


class _Candidates(msgspec.Struct):
    """The operations with which paths can be extended, computed once for each return."""

    target: InFlight
    overwrite_bits: int
    """The bits of the overwrites in flight. The next overwrite hides them all."""
    overwrites: list[tuple[InFlight, int]]
    """Each with the state that it leaves."""
    pending: list[tuple[int, list[int], bool]]
    """Each kind of pending operation, with its bits and whether it is an overwrite."""


def _idle_configs(states: Iterable[int]) -> Configs:
    """The configurations for these states while nothing is in flight."""
    done = debts = 0
    return {(state, done): [debts] for state in states}


class Frontier:
    """``search`` calls ``call`` and ``ret`` in time order, with positions in ``ops``. ``steps`` is the budget."""

    def __init__(self, ops: Sequence[Op], model: Model, steps: int) -> None:
        self.ops = ops
        self.model = model
        self.transitions = Transitions(model, ops)
        self.steps_total = steps
        self.moves = 0
        self.max_configurations = 0
        """How many configurations one return may hold. The search sets it before each ``ret``."""
        self.peak = 1
        """The most configurations that have survived one return."""
        self.queries: list[InFlight] = []
        self.overwrites: list[InFlight] = []
        self.changes: list[InFlight] = []
        """The operations in flight, each list in order of return."""
        self.pending: dict[int, list[int]] = {}
        """Kind -> bits of its pending operations."""
        self.free_bits: list[int] = []
        self.next_bit = 0
        self.init_unknown = model.init is UNKNOWN
        """Whether the initial state is unknown. A query may then reveal it, and so change the model's state."""
        self.configs: Configs = _idle_configs([self.transitions.state(model.init)])
        self._enabled: dict[int, _Enabled] = {}
        """A cache by state. It is cleared whenever the operations in flight change."""

    @property
    def steps(self) -> int:
        return self.moves + self.transitions.model_calls

    def spend(self, moves: int) -> None:
        self.moves += moves
        if self.steps > self.steps_total:
            raise Exhausted

    @property
    def is_idle(self) -> bool:
        return not (self.queries or self.overwrites or self.changes or self.pending)

    def in_flight(self) -> Iterator[InFlight]:
        return iter(self.queries + self.overwrites + self.changes)

    def most_pending_applied(self, configs: Configs) -> int:
        """The most pending operations that have taken effect in any one of these configurations."""
        pending_bits = sum(bit for bits in self.pending.values() for bit in bits)
        return max(((debts & pending_bits).bit_count() for _, _, debts in paths(configs)), default=0)

    def snapshot(self) -> Snapshot:
        return Snapshot(
            queries=tuple(self.queries),
            overwrites=tuple(self.overwrites),
            changes=tuple(self.changes),
            pending=tuple((kind, tuple(bits)) for kind, bits in self.pending.items()),
            free_bits=tuple(self.free_bits),
            next_bit=self.next_bit,
        )

    def restore(self, then: Snapshot) -> None:
        """Restore the operations that were in flight and pending at the snapshot."""
        self.queries = list(then.queries)
        self.overwrites = list(then.overwrites)
        self.changes = list(then.changes)
        self.pending = {kind: list(bits) for kind, bits in then.pending}
        self.free_bits = list(then.free_bits)
        self.next_bit = then.next_bit
        self._enabled.clear()

    def take(self, chosen: list[Path]) -> None:
        self.configs = from_paths(chosen)

    def apply_isolated(self, position: int) -> bool:
        """Process an operation that overlaps no other.

        Returns False, and changes nothing, if no configuration survives.
        """
        after = {self.transitions.take(self.ops[position], state) for state, _ in self.configs} - {ILLEGAL}
        self.spend(moves=0)  # the calls of the model count too
        if after:
            self.configs = _idle_configs(after)
        return bool(after)

    def forget_states(self) -> None:
        """Free the state table, which the states of a growing list would make huge. Nothing may be in flight."""
        states = self.transitions.forget([state for state, _ in self.configs])
        self.configs = _idle_configs(states)
        self._enabled.clear()

    def call(self, position: int) -> None:
        """Advance past an operation's call. A query or overwrite becomes a debt unless it fits the state at once."""
        op = self.ops[position]
        query = self.model.is_query(op)
        if op.pending and query:
            return
        kind = self.transitions.kind(op)
        if self.free_bits:
            bit = self.free_bits.pop()
        else:
            bit = 1 << self.next_bit
            self.next_bit += 2  # room for ``visible_bit``
        self._enabled.clear()
        if op.pending:
            self.pending.setdefault(kind, []).append(bit)
            return
        called = InFlight(position, kind, bit, bit << 1)
        overwrite = not query and op.f in self.model.overwrites
        if query:
            group = self.queries
        elif overwrite:
            group = self.overwrites
        else:
            group = self.changes
        bisect.insort(group, called, key=lambda other: self.ops[other.position].ret)
        if query or overwrite:
            after = self.transitions.after
            changed: Configs = {}
            for (state, done), debt_sets in self.configs.items():
                new_debts = 0 if after(kind, state) == state else bit
                changed[state, done] = [debts | new_debts for debts in debt_sets]
            self.configs = changed
        if self.transitions.prunes_hopeless:
            hopeful = [path for path in paths(self.configs) if not self._is_dead_end(*path)]
            if hopeful:  # if none is left, the operation's return reports it
                self.configs = from_paths(hopeful)

    def ret(self, position: int, seen: Configs, width: int, *, resumed: bool) -> list[Path] | None:
        """Advance past an operation's return.

        Returns the paths that were postponed because ``width`` others survived, or None (changing nothing) if no path
        survives. ``seen`` collects the paths found. ``resumed``: the configurations are postponed paths, and already
        in ``seen``.
        """
        group, target = self._find(position)
        event = _Return(target, is_overwrite=group is self.overwrites, is_change=group is self.changes, seen=seen)
        todo = paths(self.configs) if resumed else event.keep_or_queue(paths(self.configs))
        postponed = self._extend(todo, event, width) if todo else []
        self.spend(1)
        if not event.survivors:
            return None
        self.configs = event.survivors
        group.remove(target)
        self.free_bits.append(target.bit)
        self._enabled.clear()
        self.peak = max(self.peak, len(event.survivors))
        return postponed

    def _find(self, position: int) -> tuple[list[InFlight], InFlight]:
        for group in (self.queries, self.overwrites, self.changes):
            for op in group:
                if op.position == position:
                    return group, op
        raise AssertionError("an operation returned that was not in flight")

    def _extend(self, todo: list[Path], event: _Return, width: int) -> list[Path]:
        """Apply operations, breadth first, until the target has taken effect.

        Stops once there are ``width`` survivors, and returns the paths that are still to be extended.
        """
        any_state, _, _ = todo[0]  # the result of an overwrite does not depend on it
        kinds = self.transitions.kinds
        candidates = _Candidates(
            event.target,
            overwrite_bits=sum(overwrite.bit for overwrite in self.overwrites),
            overwrites=[(write, self.transitions.after(write.kind, any_state)) for write in self.overwrites],
            pending=[(kind, bits, kinds[kind].f in self.model.overwrites) for kind, bits in self.pending.items()],
        )
        while todo and len(event.survivors) < width:
            if len(event.survivors) + len(event.seen) > self.max_configurations:
                raise Exhausted
            todo = self._extend_by_one(todo, event, candidates)
        return todo

    def _extend_by_one(self, todo: list[Path], event: _Return, candidates: _Candidates) -> list[Path]:
        """Extend each path by one operation, in every way. Keeps the complete paths, and returns the other new ones."""
        incomplete: list[Path] = []
        for state, done, debts in todo:
            moves = self._in_flight_moves(state, done, debts, candidates)
            if candidates.pending:
                moves += self._pending_moves(state, done, debts, candidates)
            self.spend(len(moves) + 1)
            for new_state, new_done, new_debts in moves:
                enabled = self._enabled_in(new_state)
                debts_left = new_debts & ~(enabled.fitting_queries | enabled.hidden_overwrites)  # prunings 1 and 2
                if self.transitions.prunes_hopeless and self._is_dead_end(new_state, new_done, debts_left):
                    continue
                if event.is_complete(new_done, debts_left):
                    event.keep(new_state, new_done, debts_left)
                elif add(event.seen, new_state, new_done, debts_left):
                    incomplete.append((new_state, new_done, debts_left))
        return incomplete

    def _in_flight_moves(self, state: int, done: int, debts: int, candidates: _Candidates) -> list[Path]:
        """The paths that result if one more operation in flight takes effect."""
        after = self.transitions.after
        moves: list[Path] = []
        tried: set[int] = set()  # symmetry: only the first operation of each kind
        for overwrite, new_state in candidates.overwrites:
            visible_bit = overwrite.visible_bit
            if debts & visible_bit or overwrite.kind in tried:
                continue
            tried.add(overwrite.kind)
            if overwrite.kind == candidates.target.kind or self._is_useful(new_state, done, debts):
                moves.append((new_state, done, (debts & ~candidates.overwrite_bits) | visible_bit))
        for change in self.changes:
            if done & change.bit or change.kind in tried:
                continue
            tried.add(change.kind)
            new_state = after(change.kind, state)
            if new_state != ILLEGAL:
                moves.append((new_state, done | change.bit, debts))
        if self.init_unknown:
            for query in self.queries:
                new_state = after(query.kind, state)
                if debts & query.bit and new_state not in (ILLEGAL, state):
                    moves.append((new_state, done, debts & ~query.bit))
        return moves

    def _pending_moves(self, state: int, done: int, debts: int, candidates: _Candidates) -> list[Path]:
        """The paths that result if one more pending operation takes effect."""
        after = self.transitions.after
        moves: list[Path] = []
        for kind, bits, is_overwrite in candidates.pending:
            new_state = after(kind, state)
            hidden = debts & candidates.overwrite_bits if is_overwrite else 0
            has_effect = new_state != ILLEGAL and (new_state != state or hidden)
            if not has_effect or not self._is_useful(new_state, done, debts):
                continue
            unused_bit = next((bit for bit in bits if not debts & bit), 0)
            if unused_bit:
                moves.append((new_state, done, (debts & ~hidden) | unused_bit))
        return moves

    def _is_useful(self, state: int, done: int, debts: int) -> bool:
        """Whether any operation in flight or pending could be linearized next in this state (pruning 3)."""
        enabled = self._enabled_in(state)
        return enabled.always_useful or bool(enabled.fitting_queries & debts or enabled.fitting_changes & ~done)

    def _enabled_in(self, state: int) -> _Enabled:
        enabled = self._enabled.get(state)
        if enabled is not None:
            return enabled
        after = self.transitions.after
        fitting_queries = hidden_overwrites = fitting_changes = 0
        for query in self.queries:
            if after(query.kind, state) == state:
                fitting_queries |= query.bit
        for overwrite in self.overwrites:
            if after(overwrite.kind, state) == state:
                hidden_overwrites |= overwrite.bit
        for change in self.changes:
            if after(change.kind, state) != ILLEGAL:
                fitting_changes |= change.bit
        pending_changes = (kind for kind in self.pending if self.transitions.kinds[kind].f not in self.model.overwrites)
        may_reveal = self.init_unknown and any(after(query.kind, state) != ILLEGAL for query in self.queries)
        always_useful = may_reveal or any(after(kind, state) not in (ILLEGAL, state) for kind in pending_changes)
        enabled = self._enabled[state] = _Enabled(fitting_queries, hidden_overwrites, fitting_changes, always_useful)
        return enabled

    def _is_dead_end(self, state: int, done: int, debts: int) -> bool:
        """Whether some operation in flight has not taken effect yet, and can no longer do so from this state."""
        is_hopeless = self.transitions.is_hopeless
        if any(not done & change.bit and is_hopeless(change.kind, state) for change in self.changes):
            return True
        return any(debts & query.bit and is_hopeless(query.kind, state) for query in self.queries)
