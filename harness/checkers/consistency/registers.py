"""One register at a weak consistency level.

Every read has a *source*: the write whose value it returned. A compare-and-set is a read and, if it succeeded, a write;
only `sequential` makes the two atomic. A write with an unknown outcome counts only if it is the source of a read. Given
the sources, each level is checked in polynomial time. Where equal values leave a choice of sources, a backtracking
search tries them.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator
from graphlib import CycleError, TopologicalSorter
from itertools import accumulate, chain, islice, pairwise
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN, Op, show
from harness.checkers.linearizability.models.invariant import RuleViolation
from harness.checkers.linearizability.registers import Not, tombstone

INITIAL = -1
"""The source of reads of the initial value."""
Sources = dict[int, int]
"""The position of a read -> the position of its source."""


class OutOfSteps(Exception):
    pass


class _Rank(NamedTuple):
    """A write's place in its chain of compare-and-sets."""

    head: int
    """The write that begins the chain."""
    depth: int


class RegisterHistory:
    """``ops`` are in call order, and each session lists indexes into ``ops``.

    Checks raise RuleViolation or OutOfSteps.
    """

    def __init__(self, ops: list[Op], sessions: list[list[int]], init: Any, steps: int) -> None:
        self.ops = ops
        self.sessions = sessions
        self.init = init
        self.steps = steps
        self.wrote: dict[int, Any] = {INITIAL: init}
        self.read: dict[int, Any] = {}
        """Position -> the value read.

        It is ``Not`` for a failed compare-and-set that did not return the value that it found.
        """
        for position, op in enumerate(ops):
            if op.f == "cas":
                expected, new = op.value
                applied, found = (True, None) if op.result is UNKNOWN else op.result
                if applied:
                    self.read[position] = expected
                    self.wrote[position] = new
                else:
                    self.read[position] = Not(frozenset({expected})) if found is UNKNOWN else found
                if not applied and found == expected:
                    raise RuleViolation("garbage-read", f"{show(op)} failed although it found the expected value", op)
            elif op.f != "read":
                self.wrote[position] = op.value if op.f == "write" else tombstone(op.value)
            elif op.result is not UNKNOWN:
                self.read[position] = op.result
        self._writes = list(self.wrote)
        """The positions of all writes. The first is ``INITIAL``."""
        self._calls = [op.call for op in ops]
        self._writers: dict[Any, list[int]] = {}
        for position, value in self.wrote.items():
            self._writers.setdefault(value, []).append(position)
        for position, value in self.read.items():
            if value == () and () not in self._writers:
                self.read[position] = None  # as the linearizable model reads an empty list

    def sources(self, read: int) -> Iterator[int]:
        """The writes that match the read: those that began before it ended, latest first, and then the others."""
        value = self.read[read]
        writes = self._writes if isinstance(value, Not) else self._writers.get(value, [])
        split = bisect_left(writes, bisect_right(self._calls, self.ops[read].ret))
        for position in chain(reversed(range(split)), range(split, len(writes))):
            write = writes[position]
            is_excluded = isinstance(value, Not) and self.wrote[write] in value.values
            if write != read and not is_excluded:
                yield write

    def is_ambiguous(self) -> bool:
        return any(len(list(islice(self.sources(read), 2))) > 1 for read in self.read)

    def _spend(self, steps: int) -> None:
        self.steps -= steps
        if self.steps < 0:
            raise OutOfSteps

    def _garbage(self, read: int) -> RuleViolation:
        return RuleViolation("garbage-read", f"no write explains {show(self.ops[read])}", self.ops[read])

    def check_reads(self, *, fresh: bool) -> None:
        """Check that every read has a source.

        With ``fresh``, the source must have begun before the read ended, and not have been replaced when the read
        began.
        """
        ops = self.ops
        done = sorted((ops[write] for write in self._writes[1:] if not ops[write].pending), key=lambda op: op.ret)
        returns = [op.ret for op in done]
        # newest[n]: the (call, position) of the write that began last among done[0] to done[n]
        newest = list(accumulate(((op.call, position) for position, op in enumerate(done)), max))
        impossible: set[int] = set()  # pending compare-and-sets that cannot have found the expected value

        def missed(read: int) -> Op | None:
            """The last write to begin, among those that ended before the read began."""
            ended = bisect_left(returns, ops[read].call)
            if not fresh or not ended:
                return None
            _, position = newest[ended - 1]
            return done[position]

        def fits(read: int, write: int) -> bool:
            newer = missed(read)
            if write == INITIAL:
                return newer is None
            if write in impossible:
                return False
            began_in_time = not fresh or ops[write].call <= ops[read].ret
            was_replaced = newer is not None and ops[write].ret < newer.call
            return began_in_time and not was_replaced

        def has_source(read: int) -> bool:
            return any(fits(read, write) for write in self.sources(read))

        unknown = [read for read in self.read if ops[read].pending]
        while more := {read for read in unknown if not has_source(read)} - impossible:
            impossible |= more
        for read in self.read:
            if not ops[read].pending and not has_source(read):
                raise self._unexplained(read, impossible, missed(read))

    def _unexplained(self, read: int, impossible: set[int], newer: Op | None) -> RuleViolation:
        """The violation for a read without a source. ``newer`` is the write that it should have seen."""
        op = self.ops[read]
        write = next((candidate for candidate in self.sources(read) if candidate not in impossible), None)
        if write is None:
            return self._garbage(read)
        if newer is None or (write != INITIAL and self.ops[write].call > op.ret):
            source = self.ops[write]
            return RuleViolation("future-read", f"{show(op)} ended before {show(source)} began", op, source)
        why = f"{show(op)} began after {show(newer)} had ended, but returned an older value"
        older = [] if write == INITIAL else [self.ops[write]]
        return RuleViolation("stale-read", why, *older, newer, op)

    def search(self, test: Callable[[Sources], None]) -> None:
        """Find a source for every read such that ``test`` passes.

        ``test`` must accept every subset of a valid assignment.
        """
        choices: list[Iterator[Sources]] = [iter([{}])]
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
                if len(choices) == 1:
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
        """Assign a source to each read that matches only one write. Returns the reads that still need a source."""
        waiting = [read for read in self.read if not self.ops[read].pending]
        waiting += sources.values()
        undecided = []
        while waiting:
            read = waiting.pop()
            if read in self.read and read not in sources:
                match list(islice(self.sources(read), 2)):
                    case []:
                        raise self._garbage(read)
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
        seen = (position if position in self.wrote else sources.get(position) for position in reversed(earlier))
        last_seen = next((write for write in seen if write is not None), INITIAL)
        candidates = sorted(self.sources(read), key=lambda write: write != last_seen)
        return (sources | {read: write} for write in candidates)

    def _sessions(self, sources: Sources) -> list[list[int]]:
        """The sessions without the reads that have no source yet.

        Writes that need not have happened are left out too.
        """
        writes = {write for write in self._writes[1:] if not self.ops[write].pending}
        kept = writes.union(sources, sources.values())
        return [[position for position in session if position in kept] for session in self.sessions]

    def _regression(self, earlier: int, later: int) -> RuleViolation:
        first = self.ops[earlier]
        second = self.ops[later]
        rule = "read-your-writes" if earlier in self.wrote else "monotonic-reads"
        if later in self.wrote and later not in self.read:
            return RuleViolation("future-read", f"{show(first)} depends on the later {show(second)}", first, second)
        return RuleViolation(rule, f"{show(second)} saw an older value than the earlier {show(first)}", first, second)

    def _ranks(self, sources: Sources) -> dict[int, _Rank]:
        """Link the writes into chains. Raises RuleViolation if a chain forks or forms a circle."""
        successor: dict[int, int] = {}
        for swap, write in sources.items():
            if swap not in self.wrote:
                continue
            other = successor.setdefault(write, swap)
            if other != swap:
                first = self.ops[min(other, swap)]
                second = self.ops[max(other, swap)]
                why = f"{show(first)} and {show(second)} replaced the same write"
                raise RuleViolation("lost-update", why, first, second)
        rank: dict[int, _Rank] = {}
        heads = [write for write in self._writes if write not in sources]
        for head in heads:
            link = head
            depth = 0
            while link not in rank:
                rank[link] = _Rank(head, depth)
                link = successor.get(link, link)
                depth += 1
        circle = [self.ops[swap] for swap in successor.values() if swap not in rank][:6]
        if circle:
            why = f"{show(circle[0])} depends on compare-and-sets that depend on each other"
            raise RuleViolation("no-order", why, *circle)
        return rank

    def check_sequential(self, sources: Sources) -> None:
        """Check sequential consistency.

        Compare-and-sets link writes into chains, which all sessions must see in one order.
        """
        rank = self._ranks(sources)
        # before[b][a]: two consecutive operations of a session that put chain a before chain b
        before: dict[int, dict[int, tuple[int, int]]] = {}
        for earlier, later in chain.from_iterable(map(pairwise, self._sessions(sources))):
            old = rank[earlier if earlier in self.wrote else sources[earlier]]
            new = rank[sources.get(later, later)]
            changes_chain = old.head != new.head
            if changes_chain and new.head != INITIAL:
                before.setdefault(new.head, {})[old.head] = (earlier, later)
            elif changes_chain or old.depth > new.depth or later not in sources:
                raise self._regression(earlier, later)
        cycle = _cycle(before)
        if cycle:
            proofs = [before[next_head][head] for head, next_head in pairwise(cycle)]
            pairs = [(self.ops[earlier], self.ops[later]) for earlier, later in proofs[:3]]
            orders = "; ".join(f"{show(first)} came before {show(second)}" for first, second in pairs)
            raise RuleViolation("no-order", f"no single order of the writes fits all clients: {orders}", *chain(*pairs))

    def check_sessions(self, sources: Sources) -> None:
        """Check the session guarantees.

        Each session orders the writes itself: each as late as possible, after its causes.
        """
        sessions = self._sessions(sources)
        causes = {read: {write} for read, write in sources.items()}
        for earlier, later in chain.from_iterable(map(pairwise, sessions)):
            causes.setdefault(later, set()).add(earlier)
        cycle = [self.ops[position] for position in _cycle(causes)[1:7]]
        if cycle:
            raise RuleViolation("future-read", f"{show(cycle[0])} depends on itself through {show(cycle[-1])}", *cycle)
        for session in sessions:
            past = {INITIAL}  # the session's operations so far, and all their causes
            current = INITIAL  # the write whose value the session saw or wrote last
            previous = INITIAL
            for position in session:
                write = sources.get(position, current)
                if write != current and write in past:
                    raise self._regression(previous, position)
                waiting = {write} - past
                while waiting:
                    cause = waiting.pop()
                    past.add(cause)
                    waiting |= causes.get(cause, set()) - past
                past.add(position)
                current = position if position in self.wrote else write
                previous = position
            self._spend(len(past) // 8)

    def check_converged(self, final: list[Op]) -> None:
        """Check that the final reads agree, and that none returns the initial value after an acknowledged write.

        A write that was still in flight may take effect between them.
        """
        writes = [self.ops[write] for write in self._writes[1:]]
        began = min(read.call for read in final)
        open_values = {self.wrote[write] for write in self._writes[1:] if self.ops[write].ret >= began}
        reads = {self.read[self.ops.index(read)]: read for read in final}
        done = [write for write in writes if write.ret < began]
        if done and self.init in reads and self._writers[self.init] == [INITIAL]:
            write = done[-1]
            read = reads[self.init]
            raise RuleViolation("lost-write", f"{show(write)} is missing from the final {show(read)}", write, read)
        differing = [read for value, read in reads.items() if value not in open_values]
        if len(differing) > 1:
            why = f"the final reads disagree: {show(differing[0])}, but {show(differing[1])}"
            raise RuleViolation("not-converged", why, *differing[:2])


def _cycle(predecessors: dict[int, Any]) -> list[int]:
    """A cycle in which each element precedes the next and the last repeats the first; empty if there is none."""
    try:
        TopologicalSorter(predecessors).prepare()
    except CycleError as error:
        return list(error.args[1])
    return []
