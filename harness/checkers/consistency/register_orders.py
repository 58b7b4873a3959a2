"""The levels `sequential` and `session` for one register: can the writes be ordered so that no client goes back?

Operations are identified by their positions in the history (``registers.py``). A *session* is the list of one client's
operations, and a read's *source* is the write whose value it returned. Given the sources, each level is tested in
polynomial time. Where equal values leave a choice of sources, a backtracking search tries them.
"""

from collections.abc import Callable, Iterator
from graphlib import CycleError, TopologicalSorter
from itertools import chain, islice, pairwise
from typing import Any, NamedTuple

from harness.checkers.consistency.registers import INITIAL, RegisterHistory
from harness.checkers.linearizability.history import show
from harness.checkers.linearizability.models.invariant import RuleViolation

Sources = dict[int, int]
"""The position of a read -> the position of its source."""
MAX_CITED = 6
"""The most operations that a violation names."""
_VISITS_PER_STEP = 8
"""Visiting an operation costs only a fraction of a step of the budget."""


class OutOfSteps(Exception):
    pass


class _Rank(NamedTuple):
    """A write's place in its chain of compare-and-sets."""

    head: int
    """The write that begins the chain."""
    depth: int


class RegisterOrders:
    """Checks raise RuleViolation, or OutOfSteps once they have used up ``steps``."""

    def __init__(self, register: RegisterHistory, sessions: list[list[int]], steps: int) -> None:
        self.register = register
        self.ops = register.ops
        self.sessions = sessions
        self.steps_left = steps

    def check_sequential(self) -> None:
        self._search(self._test_sequential)

    def check_sessions(self) -> None:
        self._search(self._test_sessions)

    def _spend(self, steps: int) -> None:
        self.steps_left -= steps
        if self.steps_left < 0:
            raise OutOfSteps

    def _search(self, test: Callable[[Sources], None]) -> None:
        """Find a source for every read such that ``test`` passes, depth first.

        ``test`` also gets partial assignments, to prune early. So it must accept every subset of a valid one.
        """
        choices: list[Iterator[Sources]] = [iter([{}])]  # the untried assignments at each depth; the root is empty
        first: RuleViolation | None = None
        while choices:
            sources = next(choices[-1], None)
            if sources is None:
                choices.pop()
                continue
            try:
                undecided = self._add_forced(sources)
                test(sources)
            except RuleViolation as violation:
                if len(choices) == 1:  # nothing was guessed, so the violation is certain
                    raise
                first = first or violation
            else:
                if not undecided:
                    return
                choices.append(self._choices(sources, min(undecided)))
            self._spend(len(self.ops))
        assert first is not None
        why = f"every way to match the reads with writes fails; for example, {first.why}"
        raise RuleViolation("no-order", why, *first.ops)

    def _add_forced(self, sources: Sources) -> list[int]:
        """Add to ``sources`` each read that matches only one write. Returns the reads that still need a source.

        A pending compare-and-set needs a source only once it is the source of another read.
        """
        waiting = [read for read in self.register.read if not self.ops[read].pending]
        waiting += sources.values()
        undecided = []
        while waiting:
            read = waiting.pop()
            if read in self.register.read and read not in sources:
                match list(islice(self.register.possible_sources(read), 2)):
                    case []:
                        raise self.register.garbage_read(read)
                    case [write]:
                        sources[read] = write
                        waiting.append(write)
                    case _:
                        undecided.append(read)
        return undecided

    def _choices(self, sources: Sources, read: int) -> Iterator[Sources]:
        """Extend ``sources`` by each candidate write for this read.

        Start with the one its client last saw or wrote.
        """
        session = next(session for session in self.sessions if read in session)
        earlier = session[: session.index(read)]
        seen = (
            position if position in self.register.wrote else sources.get(position) for position in reversed(earlier)
        )
        last_seen = next((write for write in seen if write is not None), INITIAL)
        candidates = sorted(self.register.possible_sources(read), key=lambda write: write != last_seen)
        return (sources | {read: write} for write in candidates)

    def _settled_sessions(self, sources: Sources) -> list[list[int]]:
        """The sessions without the reads that have no source yet.

        Writes that need not have happened are left out too.
        """
        writes = {write for write in self.register.client_writes if not self.ops[write].pending}
        kept = writes.union(sources, sources.values())
        return [[position for position in session if position in kept] for session in self.sessions]

    def _regression(self, earlier: int, later: int) -> RuleViolation:
        """The violation for two operations of a session, of which the later one found an older state."""
        first = self.ops[earlier]
        second = self.ops[later]
        rule = "read-your-writes" if earlier in self.register.wrote else "monotonic-reads"
        if later in self.register.wrote and later not in self.register.read:
            return RuleViolation("future-read", f"{show(first)} depends on the later {show(second)}", first, second)
        return RuleViolation(rule, f"{show(second)} saw an older value than the earlier {show(first)}", first, second)

    def _ranks(self, sources: Sources) -> dict[int, _Rank]:
        """Link the writes into chains. Raises RuleViolation if a chain forks or forms a circle."""
        successor: dict[int, int] = {}
        for swap, write in sources.items():
            if swap not in self.register.wrote:
                continue
            other = successor.setdefault(write, swap)
            if other != swap:
                first = self.ops[min(other, swap)]
                second = self.ops[max(other, swap)]
                why = f"{show(first)} and {show(second)} replaced the same write"
                raise RuleViolation("lost-update", why, first, second)
        rank: dict[int, _Rank] = {}
        heads = [write for write in self.register.wrote if write not in sources]
        for head in heads:
            rank[head] = _Rank(head, depth=0)
            link = head
            while link in successor:
                rank[successor[link]] = _Rank(head, rank[link].depth + 1)
                link = successor[link]
        circle = [self.ops[swap] for swap in successor.values() if swap not in rank][:MAX_CITED]
        if circle:
            why = f"{show(circle[0])} depends on compare-and-sets that depend on each other"
            raise RuleViolation("no-order", why, *circle)
        return rank

    def _test_sequential(self, sources: Sources) -> None:
        """Test whether one order of the writes fits all sessions.

        A compare-and-set directly follows its source, so the writes form *chains* that no other write can interrupt.
        Sessions must move forward within a chain, and all must visit the chains in one order, the initial one first.
        """
        rank = self._ranks(sources)
        # before[b][a]: two consecutive operations of a session that put chain a before chain b
        before: dict[int, dict[int, tuple[int, int]]] = {}
        for earlier, later in chain.from_iterable(map(pairwise, self._settled_sessions(sources))):
            is_plain_write = later not in sources
            left_at = rank[earlier if earlier in self.register.wrote else sources[earlier]]
            arrives_at = rank[later if is_plain_write else sources[later]]
            if left_at.head == arrives_at.head:
                # A plain write begins its chain, so the session cannot have been in that chain before.
                if is_plain_write or arrives_at.depth < left_at.depth:
                    raise self._regression(earlier, later)
            elif arrives_at.head == INITIAL:
                raise self._regression(earlier, later)
            else:
                before.setdefault(arrives_at.head, {})[left_at.head] = (earlier, later)
        cycle = _cycle(before)
        if cycle:
            proofs = [before[next_head][head] for head, next_head in pairwise(cycle)]
            pairs = [(self.ops[earlier], self.ops[later]) for earlier, later in proofs[: MAX_CITED // 2]]
            orders = "; ".join(f"{show(first)} came before {show(second)}" for first, second in pairs)
            raise RuleViolation("no-order", f"no single order of the writes fits all clients: {orders}", *chain(*pairs))

    def _test_sessions(self, sources: Sources) -> None:
        """Test whether each session has an order of its own in which every operation follows its *causes*.

        The causes of an operation are its source and its predecessor in its session.
        """
        sessions = self._settled_sessions(sources)
        causes = {read: {write} for read, write in sources.items()}
        for earlier, later in chain.from_iterable(map(pairwise, sessions)):
            causes.setdefault(later, set()).add(earlier)
        cycle = [self.ops[position] for position in _cycle(causes)[1 : 1 + MAX_CITED]]
        if cycle:
            raise RuleViolation("future-read", f"{show(cycle[0])} depends on itself through {show(cycle[-1])}", *cycle)
        for session in sessions:
            self._replay_session(session, sources, causes)

    def _replay_session(self, session: list[int], sources: Sources, causes: dict[int, set[int]]) -> None:
        """Apply other clients' writes only when a read needs them, which leaves the most for later reads.

        A write that was applied and is no longer current has been overwritten, and must not be read again.
        """
        applied = {INITIAL}  # the session's operations so far, and all their causes
        current = INITIAL  # the write whose value the session saw or wrote last
        previous = INITIAL
        for position in session:
            found = sources.get(position, current)
            if found != current and found in applied:
                raise self._regression(previous, position)
            needed = {found} - applied
            while needed:
                cause = needed.pop()
                applied.add(cause)
                needed |= causes.get(cause, set()) - applied
            applied.add(position)
            current = position if position in self.register.wrote else found
            previous = position
        self._spend(len(applied) // _VISITS_PER_STEP)


def _cycle(predecessors: dict[int, Any]) -> list[int]:
    """A cycle in which each element precedes the next and the last repeats the first; empty if there is none."""
    try:
        TopologicalSorter(predecessors).prepare()
    except CycleError as error:
        return list(error.args[1])
    return []
