"""The frontier of the search: all configurations that the events so far allow, advanced one event at a time.

An operation must take effect before it returns. At each return, every configuration that has not linearized it yet is
extended with in-flight operations until it has. The extension stops there, because the others can still take effect
later.

A *query* only reads, an *overwrite* sets the state whatever it was, and any other operation is a *change*. A *path* is
one configuration. ``configurations`` defines *debts*, and ``transitions`` the *kind* of an operation.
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
from collections.abc import Iterator, Sequence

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
    hides: int
    """Overwrites that would not change the state."""
    fitting_changes: int
    pending_can_change: bool


class _Candidates(msgspec.Struct):
    """The state that all paths share while they are extended for one return."""

    target: InFlight
    hiding: int
    """The bits of the overwrites in flight. The next overwrite hides them all."""
    overwrites: list[tuple[InFlight, int]]
    """Each with the state that it leaves."""
    pending: list[tuple[int, list[int], bool]]
    """Each kind of pending operation, with its bits and whether it is an overwrite."""


class Frontier:
    def __init__(self, ops: Sequence[Op], model: Model, steps: int) -> None:
        self.ops = ops
        self.model = model
        self.transitions = Transitions(model, ops)
        self.steps_total = steps
        self.moves = 0
        self.max_configurations = 0
        self.peak = 1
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
        self.configs: Configs = {(self.transitions.state(model.init), 0): [0]}
        self._enabled: dict[int, _Enabled] = {}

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
        Returns False, and changes nothing, if no configuration survives."""
        after = {self.transitions.take(self.ops[position], state) for state, _ in self.configs} - {ILLEGAL}
        self.spend(0)
        if after:
            self.configs = {(state, 0): [0] for state in after}
        return bool(after)

    def forget_states(self) -> None:
        """Free the state table, which the states of a growing list would make huge. Nothing may be in flight."""
        states = self.transitions.forget([state for state, _ in self.configs])
        self.configs = {(state, 0): [0] for state in states}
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
        Returns the postponed paths, or None (changing nothing) if no path survives.

        ``seen`` collects the paths found. ``resumed``: the configurations are postponed paths, and already in ``seen``.
        """
        group, target = self._find(position)
        kept: Configs = {}
        todo = paths(self.configs) if resumed else []
        unseen = [] if resumed else paths(self.configs)
        for path in unseen:
            if self._took_effect(path, target, group):
                self._keep(path, target, group, kept)
                _, _, debts = path
                if group is not self.overwrites or debts & target.visible_bit:
                    continue  # otherwise it is a hidden overwrite: also try to make it take effect visibly
            if add(seen, *path):
                todo.append(path)
        later = self._extend(todo, target, group, kept, seen, width) if todo else []
        self.spend(1)
        if not kept:
            return None
        self.configs = kept
        group.remove(target)
        self.free_bits.append(target.bit)
        self._enabled.clear()
        self.peak = max(self.peak, len(kept))
        return later

    def _find(self, position: int) -> tuple[list[InFlight], InFlight]:
        for group in (self.queries, self.overwrites, self.changes):
            for op in group:
                if op.position == position:
                    return group, op
        raise AssertionError("an operation returned that was not in flight")

    def _took_effect(self, path: Path, target: InFlight, group: list[InFlight]) -> bool:
        _, done, debts = path
        return bool(done & target.bit) if group is self.changes else not debts & target.bit

    def _keep(self, path: Path, target: InFlight, group: list[InFlight], kept: Configs) -> None:
        state, done, debts = path
        if group is self.changes:
            add(kept, state, done & ~target.bit, debts)
        else:
            add(kept, state, done, debts & ~(target.bit | target.visible_bit))

    def _extend(
        self, fresh: list[Path], target: InFlight, group: list[InFlight], kept: Configs, seen: Configs, width: int
    ) -> list[Path]:
        """Apply other operations until the target has taken effect.
        Returns the paths postponed because enough succeeded."""
        any_state, _, _ = fresh[0]
        kinds = self.transitions.kinds
        candidates = _Candidates(
            target,
            hiding=sum(overwrite.bit for overwrite in self.overwrites),
            overwrites=[(write, self.transitions.after(write.kind, any_state)) for write in self.overwrites],
            pending=[(kind, bits, kinds[kind].f in self.model.overwrites) for kind, bits in self.pending.items()],
        )
        visible_bit = target.visible_bit if group is self.overwrites else 0
        while fresh:
            if len(kept) >= width:
                return fresh
            if len(kept) + len(seen) > self.max_configurations:
                raise Exhausted
            following: list[Path] = []
            for state, done, debts in fresh:
                moves = self._in_flight_moves(state, done, debts, candidates)
                if candidates.pending:
                    moves += self._pending_moves(state, done, debts, candidates)
                self.spend(len(moves) + 1)
                for new_state, new_done, new_debts in moves:
                    enabled = self._enabled_in(new_state)
                    debts_left = new_debts & ~(enabled.fitting_queries | enabled.hides)
                    path = new_state, new_done, debts_left
                    if self.transitions.prunes_hopeless and self._is_dead_end(*path):
                        continue
                    # A returning overwrite must take effect visibly here: being hidden by another one does not end the
                    # path.
                    is_complete = debts_left & visible_bit if visible_bit else self._took_effect(path, target, group)
                    if is_complete:
                        self._keep(path, target, group, kept)
                    elif add(seen, *path):
                        following.append(path)
            fresh = following
        return []

    def _in_flight_moves(self, state: int, done: int, debts: int, candidates: _Candidates) -> list[Path]:
        """The paths that result if one more operation in flight takes effect."""
        after = self.transitions.after
        moves: list[Path] = []
        tried: set[int] = set()
        for overwrite, new_state in candidates.overwrites:
            visible_bit = overwrite.visible_bit
            if debts & visible_bit or overwrite.kind in tried:
                continue
            tried.add(overwrite.kind)
            if overwrite.kind == candidates.target.kind or self._is_useful(new_state, done, debts):
                moves.append((new_state, done, debts & ~candidates.hiding | visible_bit))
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
            hidden = debts & candidates.hiding if is_overwrite else 0
            has_effect = new_state != ILLEGAL and (new_state != state or hidden)
            if not has_effect or not self._is_useful(new_state, done, debts):
                continue
            unused_bit = next((bit for bit in bits if not debts & bit), 0)
            if unused_bit:
                moves.append((new_state, done, debts & ~hidden | unused_bit))
        return moves

    def _is_useful(self, state: int, done: int, debts: int) -> bool:
        """Whether any operation in flight or pending could be linearized next in this state."""
        enabled = self._enabled_in(state)
        return enabled.pending_can_change or bool(enabled.fitting_queries & debts or enabled.fitting_changes & ~done)

    def _enabled_in(self, state: int) -> _Enabled:
        enabled = self._enabled.get(state)
        if enabled is not None:
            return enabled
        after = self.transitions.after
        fitting_queries = hides = fitting_changes = 0
        for query in self.queries:
            if after(query.kind, state) == state:
                fitting_queries |= query.bit
        for overwrite in self.overwrites:
            if after(overwrite.kind, state) == state:
                hides |= overwrite.bit
        for change in self.changes:
            if after(change.kind, state) != ILLEGAL:
                fitting_changes |= change.bit
        chained = (kind for kind in self.pending if self.transitions.kinds[kind].f not in self.model.overwrites)
        revealed = self.init_unknown and any(after(query.kind, state) != ILLEGAL for query in self.queries)
        pending_can_change = revealed or any(after(kind, state) not in (ILLEGAL, state) for kind in chained)
        enabled = self._enabled[state] = _Enabled(fitting_queries, hides, fitting_changes, pending_can_change)
        return enabled

    def _is_dead_end(self, state: int, done: int, debts: int) -> bool:
        """Whether some operation in flight has not taken effect yet, and can no longer do so from this state."""
        is_hopeless = self.transitions.is_hopeless
        if any(not done & change.bit and is_hopeless(change.kind, state) for change in self.changes):
            return True
        return any(debts & query.bit and is_hopeless(query.kind, state) for query in self.queries)
